import { describe, expect, test } from 'vitest';
import { sampleRestore } from '../../../test/support/backups/manifests.ts';
import { healthyMemberList, healthyProbe, healthyMember } from '../../../test/support/restore/restored-members.ts';
import type { ListedMember, Stray } from '../../etcd/types.ts';
import type { RestoredClusterProbe, ObservedMember } from './probe.ts';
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
function probeWith(index: number, change: (observed: ObservedMember) => ObservedMember): RestoredClusterProbe {
  const probe = healthyProbe(record);
  return { ...probe, observed: probe.observed.map((observed, at) => (at === index ? change(observed) : observed)) };
}

function listedAs(change: (list: ListedMember[]) => readonly ListedMember[]): RestoredClusterProbe {
  return probeWith(1, (observed) => ({ ...observed, listed: change(healthyMemberList(record)) }));
}

describe('comparing the members of a restored cluster with the restore record', () => {
  test('finds no difference and no late member if the cluster matches the record', () => {
    expect(compareMembers(record, healthyProbe(record))).toMatchObject({ different: [], late: [] });
    expect([...compareMembers(record, healthyProbe(record)).present.keys()]).toEqual(record.members.map(({ id }) => id));
  });

  test('ignores the order in which etcd lists peer URLs', () => {
    const probe = listedAs((list) => list.map((member) => ({ ...member, peerUrls: member.peerUrls.toReversed() })));
    expect(compareMembers(record, probe).different).toEqual([]);
  });

  test('only notes a changed name or peer URL, because neither affects the data', () => {
    const probe = listedAs((list) => [{ ...list[0]!, name: 'other', peerUrls: ['https://h:1'] }, ...list.slice(1)]);
    expect(compareMembers(record, probe)).toMatchObject({
      different: [],
      late: [],
      renamed: [
        expect.stringMatching(/^m2 is now named other by its etcd --name flag/),
        'the peer URLs of m2 are now https://h:1; the restore set them to https://10.0.0.2:2380',
      ],
    });
  });

  test.each<[string, RestoredClusterProbe, RegExp]>([
    [
      'a different cluster at an endpoint',
      { ...healthyProbe(record), strays: [{ ...STRAY, clusterId: 0xabcn }] },
      /^https:\/\/10.0.0.2:2379 belongs to cluster abc, not to b0c4e1f2a3d4c5b6/,
    ],
    [
      'a responding member that is not in the member list',
      { ...healthyProbe(record), strays: [{ ...STRAY, memberId: 7n, removed: true }] },
      /is member 7, which is not in the member list/,
    ],
    ['a learner', probeWith(1, (observed) => ({ ...observed, status: { ...observed.status, role: 'learner' } })), /m1 is a learner/],
    [
      'an alarm',
      { ...healthyProbe(record), observed: [healthyMember(record, 0, { alarms: [{ type: 'NOSPACE', memberId: 0x1fn }] })] },
      /the NOSPACE alarm is active for member m2/,
    ],
    [
      'an alarm without a member ID',
      { ...healthyProbe(record), observed: [healthyMember(record, 0, { alarms: [{ type: 'CORRUPT', memberId: 0n }] })] },
      /^the CORRUPT alarm is active$/,
    ],
    [
      'an older revision',
      { ...healthyProbe(record), observed: [healthyMember(record, 2, { revision: 41n })] },
      /m3 is at revision 41, below the restored revision 1000000041/,
    ],
    [
      'an extra member in the member list',
      listedAs((list) => [...list, { ...list[0]!, id: 9n, name: 'm9' }]),
      /m1 lists member m9, which is not in the restore record/,
    ],
    ['a member missing from the member list', listedAs((list) => list.slice(1)), /m1 does not list m2/],
    ['a member listed as a learner', listedAs((list) => [{ ...list[0]!, learner: true }, ...list.slice(1)]), /m2 is listed as a learner/],
  ])('immediately reports %s as a difference', (_what, probe, message) => {
    expect(compareMembers(record, probe).different).toEqual([expect.stringMatching(message)]);
  });

  test.each<[string, RestoredClusterProbe, RegExp]>([
    [
      'a member does not respond, and reports why',
      {
        ...healthyProbe(record),
        observed: healthyProbe(record).observed.slice(0, 2),
        silent: ['connection refused'],
      },
      /^m3 \(ffffffffffffffff\) did not respond: connection refused$/,
    ],
    [
      'no endpoint reaches a member',
      { ...healthyProbe(record), observed: healthyProbe(record).observed.slice(1) },
      /m2 \(1f\) did not respond: not reachable through any of the endpoints/,
    ],
    [
      'a member has no leader',
      probeWith(2, (observed) => ({ ...observed, status: { ...observed.status, leader: 0n } })),
      /^m3 has no leader$/,
    ],
    [
      'the members report two leaders',
      probeWith(2, (observed) => ({ ...observed, status: { ...observed.status, leader: 0x8e9e05c52164694dn } })),
      /the members report 2 different leaders/,
    ],
    ['a read fails', probeWith(2, (observed) => ({ ...observed, failures: ['etcdserver: no leader'] })), /^m3: etcdserver: no leader$/],
    [
      'client URLs are not published yet',
      listedAs((list) => [{ ...list[0]!, clientUrls: [] }, ...list.slice(1)]),
      /m2 has not published its client URLs to m1 yet/,
    ],
  ])('waits if %s', (_what, probe, message) => {
    const { different, late } = compareMembers(record, probe);
    expect(different).toEqual([]);
    expect(late).toEqual([expect.stringMatching(message)]);
  });

  test('reports a leader that is not in the restore record', () => {
    const probe = { ...healthyProbe(record), observed: record.members.map((_, index) => healthyMember(record, index, { leader: 7n })) };
    expect(compareMembers(record, probe).late).toContain('m1 follows leader 7, which is not in the restore record');
  });

  test('lists a difference once if all members report it', () => {
    const alarms = [{ type: 'NOSPACE', memberId: 0x1fn }] as const;
    const probe = { ...healthyProbe(record), observed: record.members.map((_, index) => healthyMember(record, index, { alarms })) };
    expect(compareMembers(record, probe).different).toEqual(['the NOSPACE alarm is active for member m2']);
  });

  test('a caller that ignores NOSPACE still gets CORRUPT', () => {
    const alarms = (['NOSPACE', 'CORRUPT'] as const).map((type) => ({ type, memberId: 0x1fn }));
    const probe = { ...healthyProbe(record), observed: record.members.map((_, index) => healthyMember(record, index, { alarms })) };
    expect(compareMembers(record, probe, { ignoresNoSpace: true }).different).toEqual(['the CORRUPT alarm is active for member m2']);
  });
});
