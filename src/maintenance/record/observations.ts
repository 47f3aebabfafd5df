/** Selects the observations that a round records for later rounds. */
import { foreignCompactionOf, hasBacklog, isOwnCompaction } from '../planner/compactor.ts';
import { fullestOf } from '../planner/quota/pressure.ts';
import type { ClusterState, MaintenanceHistory, Plan, Policy } from '../planner/types.ts';
import type { MaintainRequest } from '../types.ts';
import type { Change } from './entries.ts';

type Request = Pick<MaintainRequest, 'work' | 'withoutDaemon'>;

export function changesBeforeRound(
  { work, withoutDaemon }: Request,
  state: ClusterState,
  { plan, policy }: { readonly plan: Plan; readonly policy: Policy },
): Change[] {
  if (!servesReads(state)) return [];
  const changes: Change[] = [];
  // The marks also show how often the timer fires, so each run leaves only one.
  if (withoutDaemon === true && work.kind !== 'trim')
    changes.push({ kind: 'observed', mark: { timeMs: state.nowMs, revision: state.revision }, lastRun: lastRunOf(state) });

  const foreign = foreignCompactionOf(state);
  // A compaction of our own is about to hide the last one of someone else.
  const isTelling = hasBacklog(state) || plan.action?.kind === 'compact';
  const isObserving = (work.kind === 'routine' || work.kind === 'trim') && !plan.noSpace;
  const isNew = foreign !== state.past.foreign;
  if (isObserving && isTelling && isNew && isCompactorUnknown(state, policy)) changes.push({ kind: 'compacted-elsewhere', foreign });
  return changes;
}

/** The next run of a timer measures the growth from the size that this one has left. */
export function changesAfterRound({ withoutDaemon }: Request, state: ClusterState): Change[] {
  return withoutDaemon === true && servesReads(state) ? [{ kind: 'observed', lastRun: lastRunOf(state) }] : [];
}

function isCompactorUnknown(state: ClusterState, { compaction, binding }: Policy): boolean {
  const isConfigured = compaction !== 'auto' || binding.keep;
  const isVisible = state.kubernetes !== false || typeof state.autoCompaction === 'object';
  return !isConfigured && !isVisible && !isOwnCompaction(state);
}

function lastRunOf({ nowMs, members }: ClusterState): MaintenanceHistory['lastRun'] {
  const usage = fullestOf(members);
  return usage && { atMs: nowMs, inUseBytes: usage.inUseBytes };
}

/** The revision of a member without quorum may be far behind, which would look like a rollback. */
function servesReads({ members }: ClusterState): boolean {
  return members.some(({ readMs }) => readMs !== undefined);
}
