import { describe, expect, test } from 'vitest';
import { sampleRestore } from '../../../test/support/manifests.ts';
import { soundList, soundLook, soundMember } from '../../../test/support/restored-members.ts';
import type { ListedMember, Stray } from '../../etcd/types.ts';
import type { Look, Seen } from './look.ts';
import { compareMembers } from './members.ts';

const record = sampleRestore();
const STRAY: Stray = {
  endpoint: 'https://10.0.0.2:2379',
  clusterId: BigInt(`0x${record.clusterId}`),
  memberId: 1n,
  version: '3.6.16',
  advertisedBy: 'm2',
  removed: false,
};

/** Returns the probe of a healthy cluster, with one member changed. */
function lookWith(index: number, change: (seen: Seen) => Seen): Look {
  const look = soundLook(record);
  return { ...look, seen: look.seen.map((seen, at) => (at === index ? change(seen) : seen)) };
}

function listedAs(change: (list: ListedMember[]) => readonly ListedMember[]): Look {
  return lookWith(1, (seen) => ({ ...seen, listed: change(soundList(record)) }));
}

describe('comparing the members of a restored cluster with the restore record', () => {
  test('finds no difference and no late member if the cluster matches the record', () => {
    expect(compareMembers(record, soundLook(record))).toMatchObject({ different: [], late: [] });
    expect([...compareMembers(record, soundLook(record)).present.keys()]).toEqual(record.members.map(({ id }) => id));
  });

  test('ignores the order in which etcd lists peer URLs', () => {
    const look = listedAs((list) => list.map((member) => ({ ...member, peerUrls: member.peerUrls.toReversed() })));
    expect(compareMembers(record, look).different).toEqual([]);
  });

  test('only notes a changed name or peer URL, because neither affects the data', () => {
    const look = listedAs((list) => [{ ...list[0]!, name: 'other', peerUrls: ['https://h:1'] }, ...list.slice(1)]);
    expect(compareMembers(record, look)).toMatchObject({
      different: [],
      late: [],
      renamed: [
        expect.stringMatching(/^m2 is now named other by its etcd --name flag/),
        'the peer URLs of m2 are now https://h:1; the restore set them to https://10.0.0.2:2380',
      ],
    });
  });

  test.each<[string, Look, RegExp]>([
    [
      'a different cluster at an endpoint',
      { ...soundLook(record), strays: [{ ...STRAY, clusterId: 0xabcn }] },
      /^https:\/\/10.0.0.2:2379 belongs to cluster abc, not to b0c4e1f2a3d4c5b6/,
    ],
    [
      'a responding member that is not in the member list',
      { ...soundLook(record), strays: [{ ...STRAY, memberId: 7n, removed: true }] },
      /is member 7, which is not in the member list/,
    ],
    ['a learner', lookWith(1, (seen) => ({ ...seen, status: { ...seen.status, role: 'learner' } })), /m1 is a learner/],
    [
      'an alarm',
      { ...soundLook(record), seen: [soundMember(record, 0, { alarms: [{ type: 'NOSPACE', memberId: 0x1fn }] })] },
      /the NOSPACE alarm is active for member m2/,
    ],
    [
      'an alarm without a member ID',
      { ...soundLook(record), seen: [soundMember(record, 0, { alarms: [{ type: 'CORRUPT', memberId: 0n }] })] },
      /^the CORRUPT alarm is active$/,
    ],
    [
      'an older revision',
      { ...soundLook(record), seen: [soundMember(record, 2, { revision: 41n })] },
      /m3 is at revision 41, below the restored revision 1000000041/,
    ],
    [
      'an extra member in the member list',
      listedAs((list) => [...list, { ...list[0]!, id: 9n, name: 'm9' }]),
      /m1 lists member m9, which is not in the restore record/,
    ],
    ['a member missing from the member list', listedAs((list) => list.slice(1)), /m1 does not list m2/],
    ['a member listed as a learner', listedAs((list) => [{ ...list[0]!, learner: true }, ...list.slice(1)]), /m2 is listed as a learner/],
  ])('immediately reports %s as a difference', (_what, look, sentence) => {
    expect(compareMembers(record, look).different).toEqual([expect.stringMatching(sentence)]);
  });

  test.each<[string, Look, RegExp]>([
    [
      'a member does not respond, and reports why',
      {
        ...soundLook(record),
        seen: soundLook(record).seen.slice(0, 2),
        silent: ['connection refused'],
      },
      /^m3 \(ffffffffffffffff\) did not respond: connection refused$/,
    ],
    [
      'no endpoint reaches a member',
      { ...soundLook(record), seen: soundLook(record).seen.slice(1) },
      /m2 \(1f\) did not respond: not reachable through any of the endpoints/,
    ],
    ['a member has no leader', lookWith(2, (seen) => ({ ...seen, status: { ...seen.status, leader: 0n } })), /^m3 has no leader$/],
    [
      'the members report two leaders',
      lookWith(2, (seen) => ({ ...seen, status: { ...seen.status, leader: 0x8e9e05c52164694dn } })),
      /the members report 2 different leaders/,
    ],
    ['a read fails', lookWith(2, (seen) => ({ ...seen, failures: ['etcdserver: no leader'] })), /^m3: etcdserver: no leader$/],
    [
      'client URLs are not published yet',
      listedAs((list) => [{ ...list[0]!, clientUrls: [] }, ...list.slice(1)]),
      /m2 has not published its client URLs to m1 yet/,
    ],
  ])('waits if %s', (_what, look, sentence) => {
    const { different, late } = compareMembers(record, look);
    expect(different).toEqual([]);
    expect(late).toEqual([expect.stringMatching(sentence)]);
  });

  test('reports a leader that is not in the restore record', () => {
    const look = { ...soundLook(record), seen: record.members.map((_, index) => soundMember(record, index, { leader: 7n })) };
    expect(compareMembers(record, look).late).toContain('m1 follows leader 7, which is not in the restore record');
  });

  test('lists a difference once if all members report it', () => {
    const alarms = [{ type: 'NOSPACE', memberId: 0x1fn }] as const;
    const look = { ...soundLook(record), seen: record.members.map((_, index) => soundMember(record, index, { alarms })) };
    expect(compareMembers(record, look).different).toEqual(['the NOSPACE alarm is active for member m2']);
  });
});
