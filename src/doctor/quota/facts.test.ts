import { describe, expect, test } from 'vitest';
import { clusterOf } from '../../../test/support/maintenance/planner.ts';
import { maintenanceConfig } from '../../../test/support/daemon-fakes.ts';
import type { ClusterState } from '../../maintenance/planner/types.ts';
import { compactorFactsOf, isMaintained } from './facts.ts';

const HOUR_MS = 3_600_000;

describe('the history is compacted by', () => {
  const by = (changes: Partial<ClusterState>) =>
    compactorFactsOf(
      clusterOf(3, {
        each: () => ({ raftIndex: 500_100n, raftAppliedIndex: 500_100n }),
        revision: 500_000n,
        compactRevision: 0n,
        ...changes,
      }),
      maintenanceConfig(),
    );
  test('Kubernetes, if its key exists', () => expect(by({ kubernetes: true })).toBe('kubernetes'));
  test('etcd, if the compacted revision advances', () => expect(by({ compactRevision: 400_000n })).toBe('etcd'));
  test('nothing, if the compacted revision never advanced', () => expect(by({})).toBe('none'));
  test('nothing, if the compacted revision has not advanced for a day', () => {
    const { nowMs } = clusterOf(1);
    expect(by({ compactRevision: 400n, marks: [{ timeMs: nowMs - 30 * HOUR_MS, revision: 1000n }] })).toBe('none');
  });
  test('nothing after a bump, unless the raft log shows that revisions may have been removed since', () => {
    expect(by({ revision: 1_000_500_000n, compactRevision: 1_000_000_000n })).toBe('none');
    expect(by({ revision: 1_000_500_000n, compactRevision: 1_000_400_000n })).toBeUndefined();
  });
  test('an unknown compactor, if there is little history or the key cannot be read', () => {
    expect(by({ revision: 5_000n })).toBeUndefined();
    expect(by({ kubernetes: undefined })).toBeUndefined();
  });
});

test('a daemon maintains the cluster if it started the run, or has recently left traces', () => {
  const state = clusterOf(1);
  const config = maintenanceConfig({ enabled: true, compaction: 'auto' });
  expect(isMaintained(state, config, { by: 'schedule', sampledMs: undefined })).toBe(true);
  expect(isMaintained(state, { ...config, enabled: false }, { by: 'schedule', sampledMs: undefined })).toBe(false);
  expect(isMaintained(state, config, { by: 'operator', sampledMs: undefined })).toBe(false);
  expect(isMaintained(state, config, { by: 'operator', sampledMs: state.nowMs - HOUR_MS })).toBe(true);
});
