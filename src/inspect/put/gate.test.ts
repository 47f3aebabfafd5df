import { describe, expect, test } from 'vitest';
import { sampleManifest } from '../../../test/support/backups/manifests.ts';
import type { Backup } from '../../catalog/types.ts';
import { clusterViewOf } from '../../../test/support/etcd/membership.ts';
import type { Alarm, ClusterView } from '../../etcd/types.ts';
import { unknownBecause } from '../../format/history-comparison.ts';
import { clusterProblem, keysProblem, warningsOf } from './gate.ts';
import type { Change, PutPlan } from './plan.ts';

const SAME = { kind: 'same' } as const;
const NOTHING = { acceptCluster: false, kubernetes: false };
const BACKUP = { manifest: sampleManifest({ clusterId: 'abc' }), suspect: undefined } as Backup;

function view(changes: { clusterId?: bigint; quorum?: boolean; alarms?: readonly Alarm[] } = {}): ClusterView {
  return clusterViewOf([], { clusterId: 0xabcn, quorum: true, ...changes });
}

function plan(changes: Partial<PutPlan> = {}): PutPlan {
  return { changes: [], same: 0, existing: 0, kubernetes: { keys: 0, encrypted: 0 }, skipped: [], own: 0, ...changes };
}

describe('checks before keys are put back', () => {
  test('accept the healthy cluster of the backup without a warning', () => {
    expect(clusterProblem(view(), BACKUP, NOTHING)).toBeUndefined();
    expect(keysProblem(plan(), NOTHING)).toBeUndefined();
    expect(warningsOf(plan(), view(), BACKUP, { withLease: true, same: SAME })).toEqual([]);
  });

  test('refuse a cluster without quorum, or with NOSPACE or CORRUPT', () => {
    expect(clusterProblem(view({ quorum: false }), BACKUP, NOTHING)).toMatchObject({ code: 'no-quorum' });
    expect(clusterProblem(view({ alarms: [{ type: 'NOSPACE', memberId: 1n }] }), BACKUP, NOTHING)).toMatchObject({
      code: 'refused',
      message: expect.stringContaining('NOSPACE') as string,
      hint: 'compact, defragment and disarm the alarm first',
    });
    expect(clusterProblem(view({ alarms: [{ type: 'CORRUPT', memberId: 0n }] }), BACKUP, NOTHING)).toMatchObject({ code: 'refused' });
  });

  test('refuse a different cluster, or warn about it if the user accepts it', () => {
    const other = view({ clusterId: 0xdefn });
    expect(clusterProblem(other, BACKUP, NOTHING)).toMatchObject({
      code: 'refused',
      message: 'the backup is from cluster abc, but the endpoints belong to cluster def',
    });
    expect(clusterProblem(other, BACKUP, { ...NOTHING, acceptCluster: true })).toBeUndefined();
    expect(warningsOf(plan(), other, BACKUP, { withLease: false, same: SAME })).toEqual([
      'the backup is from cluster abc, but the endpoints belong to cluster def',
    ]);
  });

  test('warn of a snapshot that does not name its cluster', () => {
    for (const backup of [undefined, { ...BACKUP, manifest: sampleManifest({ clusterId: '0' }) }]) {
      expect(clusterProblem(view(), backup, NOTHING)).toBeUndefined();
      expect(warningsOf(plan(), view(), backup, { withLease: false, same: unknownBecause('not-compared', '') })).toEqual([
        'the snapshot does not name its cluster; the endpoints belong to cluster abc',
      ]);
    }
  });

  test('refuse keys of an API server, or warn of the consequences', () => {
    const one = plan({ kubernetes: { keys: 1, encrypted: 1 } });
    const two = plan({ kubernetes: { keys: 2, encrypted: 2 } });
    expect(keysProblem(one, NOTHING)).toMatchObject({ code: 'refused', message: 'a key belongs to a Kubernetes API server' });
    expect(keysProblem(two, NOTHING)).toMatchObject({
      message: '2 keys belong to a Kubernetes API server',
      hint: expect.stringContaining('--kubernetes') as string,
    });
    expect(keysProblem(two, { ...NOTHING, kubernetes: true })).toBeUndefined();
    expect(warningsOf(two, view(), BACKUP, { withLease: false, same: SAME }).join('\n')).toMatch(
      /UID.*owners.*resourceVersion[^]*encrypted 2 of the values/,
    );
    expect(warningsOf(one, view(), BACKUP, { withLease: false, same: SAME })[1]).toContain('encrypted 1 of the values');
  });

  test('warn of a suspect backup and of leases', () => {
    const change = { kind: 'changed', liveLease: 5n, lease: 'keep', revision: { lease: 3n } } as Change;
    const added = { kind: 'added', liveLease: 0n, lease: 7n, revision: { lease: 7n } } as Change;
    const permanent = { ...added, lease: 0n };
    const leases = plan({ changes: [change, added, permanent], own: 1 });
    expect(warningsOf(leases, view(), { ...BACKUP, suspect: 'members disagreed' }, { withLease: true, same: SAME })).toEqual([
      'the backup is suspect: members disagreed',
      '1 key had a lease, and will never expire',
      '1 key belonging to etcd-warden, such as its lock, will not be put back',
      '1 key will be deleted when the lease in the live cluster expires',
      'keys with a restored lease will be deleted when that lease expires',
    ]);
  });
});
