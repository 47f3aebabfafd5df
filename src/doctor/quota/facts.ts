/** Builds the input for evaluating the quota from a maintenance probe of the members. */
import type { ClusterConfig } from '../../config/types.ts';
import { policyOf } from '../../maintenance/maintain.ts';
import { routineCompaction } from '../../maintenance/planner/compaction.ts';
import { isRetentionIgnored, mayBumpHideCompaction } from '../../maintenance/planner/compactor.ts';
import { quotaWarningsOf } from '../../maintenance/planner/quota/notices.ts';
import type { ClusterState, Rule } from '../../maintenance/planner/types.ts';
import { viewOf } from '../../maintenance/planner/view.ts';
import type { MaintenanceReport, QuotaForecast } from '../../maintenance/status.ts';
import type { QuotaFacts } from './types.ts';

export function quotaFacts(
  { observation: { state }, plan, samples }: Pick<MaintenanceReport, 'observation' | 'plan' | 'samples'>,
  maintenance: ClusterConfig['maintenance'],
  { by, forecast }: { readonly by: 'operator' | 'schedule'; readonly forecast: QuotaForecast | undefined },
): QuotaFacts {
  return {
    state,
    policy: policyOf(maintenance, true),
    plan,
    forecast,
    contents: undefined,
    warnings: quotaWarningsOf(state, policyOf(maintenance, false)),
    compactor: compactorFactsOf(state, maintenance),
    maintained: isMaintained(state, maintenance, { by, sampledMs: samples.sizes.at(-1)?.timeMs }),
  };
}

// Determines what compacts the history, using the maintenance rules.

/** Retention is by revision count, because the times of revisions may be unknown. */
const KEEP = { revisions: 10_000 };
/** With these rules, there is too little history to decide, or its extent is unknown. */
const UNCLEAR: ReadonlySet<Rule> = new Set<Rule>(['keeps-everything', 'not-needed', 'no-time-known', 'compact-revision-unknown', 'done']);

export function compactorFactsOf(state: ClusterState, maintenance: ClusterConfig['maintenance']): QuotaFacts['compactor'] {
  if (state.kubernetes === true) return 'kubernetes';
  if (state.kubernetes === undefined) return undefined;
  if (typeof state.autoCompaction === 'object') return isRetentionIgnored(state.autoCompaction, state) ? 'none' : 'etcd';
  if (mayBumpHideCompaction(state)) return undefined;
  // Without a daemon, nothing has observed the compacted revision, so its age decides, as it does for an explicit `keep`.
  const configured = policyOf(maintenance, false);
  const binding = { ...configured.binding, keep: state.past.foreign?.isRepeated !== true };
  const policy = { ...configured, binding, compaction: 'auto', keep: KEEP } as const;
  const { reasons } = routineCompaction(viewOf(state, policy, { kind: 'routine', since: state.nowMs }));
  if (reasons.some(({ rule }) => rule === 'etcd-compacts')) return 'etcd';
  return reasons.some(({ rule }) => UNCLEAR.has(rule)) ? undefined : 'none';
}

const RECENT_ACTIVITY_MS = 86_400_000;

/** Whether the cluster is maintained: by this daemon, or by a process that has recently left traces. */
export function isMaintained(
  state: Pick<ClusterState, 'past' | 'nowMs'>,
  { enabled, compaction }: Pick<ClusterConfig['maintenance'], 'enabled' | 'compaction'>,
  { by, sampledMs }: { readonly by: 'operator' | 'schedule'; readonly sampledMs: number | undefined },
): boolean {
  if (!enabled || compaction === 'off') return false;
  const { marks, compaction: compacted, defrags } = state.past;
  const traces = [sampledMs, marks?.at(-1)?.timeMs, compacted?.atMs, ...Object.values(defrags).map(({ atMs }) => atMs)];
  return by === 'schedule' || traces.some((atMs) => atMs !== undefined && state.nowMs - atMs < RECENT_ACTIVITY_MS);
}
