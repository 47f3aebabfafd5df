import { expect, test } from 'vitest';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { MetricsSample } from '../metrics-sample.ts';
import type { CheckContext, CheckReport } from '../types.ts';
import { leadership } from './leadership.ts';

const QUIET: MetricsSample = { atMs: 1_800_000_000_000, startedSeconds: 1_799_900_000, leaderChanges: 1, lateHeartbeats: 0 };

/** Only the first member has metrics. */
function check(view: ClusterView): Promise<CheckReport> {
  const samples: CheckContext['samples'] = new Map([['1', [QUIET, QUIET]]]);
  return leadership.run({
    view,
    samples,
    by: 'operator',
    state: { learned: {} },
    context: { signal: new AbortController().signal },
  } as CheckContext);
}

test('leadership is unknown while a lost quorum leaves no leader', async () => {
  const members = [memberView(1n, { is: 'deaf', leader: 0n }), memberView(2n, { is: 'down' }), memberView(3n, { is: 'down' })];
  const report = await check(clusterViewOf(members, { leader: undefined }));
  expect(report).toMatchObject({ verdict: 'unknown', measured: 'no leader', findings: [] });
});

test('leadership is ok with a stable leader', async () => {
  expect(await check(clusterViewOf([memberView(1n)]))).toMatchObject({ verdict: 'ok', gaps: [] });
});
