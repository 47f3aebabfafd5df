/** Decides whether to compact the history and how far: routinely, on request, or to recover from NOSPACE. */
import { count } from '../../util/words.ts';
import { formatDurationShort } from '../../util/units.ts';
import { checkOf, type Decision, isCompacted, isRefused, refusedCheck, type RuleCheck, unlessRefused, type View } from './view.ts';
import { compactionWaitOf, compacting } from './defragmentation.ts';
import { backedUp, gatesFor, newestRevisionWarnings, sameRevision } from './gates.ts';
import { compactWithin, emergencyTargetOf, keepText } from './compaction-target.ts';
import { compactorOf, kubernetesText, MIN_REVISIONS } from './compactor.ts';
import { emergencyKeepText, isTooFullInRecovery } from './thresholds.ts';
import type { Action, Keep, Policy } from './types.ts';

const MIN_FRACTION_DIVISOR = 10n;

export function routineCompaction(view: View): Decision {
  const { policy, state } = view;
  const gates = gatesFor('compaction', view);
  if (isCompacted(view)) return afterCompaction(view, gates);
  const { refusal: left, keep = policy.keep } = compactorOf(view);
  if (left !== undefined) return { checks: [...gates, left], reasons: [left], complete: true };
  const target = compactWithin(keep, policy.minKeep, state);
  const settled = (check: RuleCheck): Decision => ({ checks: [...gates, check], reasons: [check], complete: true });
  const option = policy.binding.keep ? `; maintenance.keep is ${'ms' in keep ? formatDurationShort(keep.ms) : keep.revisions}` : '';
  if (target.rule !== undefined) return settled(refusedCheck(target.rule, `${target.message}${option}`, { hint: target.hint }));
  const gain = target.revision - (state.compactRevision ?? 0n);
  const part = (state.revision - target.revision) / MIN_FRACTION_DIVISOR;
  const minimum = part > MIN_REVISIONS ? part : MIN_REVISIONS;
  if (gain < minimum)
    return settled(
      refusedCheck('not-needed', `only ${count(gain, 'revision')} could be compacted, and the minimum is ${minimum}${option}`),
    );
  return compact(target.revision, `${gain} revisions are older than ${keepText(keep)}`, gates, { routine: true });
}

export function requestedCompaction(requested: Keep | undefined, yes: boolean, view: View): Decision {
  const { keep, minKeep } = requested === undefined ? view.policy : { keep: requested, minKeep: undefined };
  const gates = gatesFor('compaction', view);
  if (isCompacted(view)) return afterCompaction(view, gates);
  const message = kubernetesText(view.state);
  const kubernetes =
    message === undefined
      ? []
      : [
          yes
            ? checkOf('kubernetes-compacts', 'overridden', `${message}; --yes allows this`)
            : refusedCheck('kubernetes-compacts', message, { hint: 'use `--yes` to compact anyway' }),
        ];
  const target = compactWithin(keep, minKeep, view.state);
  if (target.rule !== undefined) {
    const check = refusedCheck(target.rule, target.message, { hint: target.hint });
    // If nothing is older, the request is fulfilled: a nightly cron job must not fail.
    return { checks: [...gates, ...kubernetes, check], reasons: [check], complete: target.rule === 'keeps-everything' };
  }
  return compact(target.revision, `keeps ${keepText(keep)}, as requested`, [...gates, ...kubernetes]);
}

/**
 * Compacts for NOSPACE recovery. This applies to Kubernetes too, because its own compaction starts with a write, which
 * etcd now rejects. The first compaction of a round keeps some history. If that frees too little, all history is
 * removed.
 * @returns undefined if nothing is left to compact, or compaction is off
 */
export function emergencyCompaction(view: View): Decision | undefined {
  if (keepsAllHistory(view.policy)) return undefined;
  const { emergencyKeep, binding } = view.policy;
  const { revisions, ms } = emergencyKeep;
  if (!isCompacted(view)) {
    const target = emergencyTargetOf(emergencyKeep, view.state);
    if (target > 0n) {
      const why = `NOSPACE is active: keeping only ${count(revisions, 'revision')} or ${formatDurationShort(ms)} of history`;
      return compact(target, why, gatesFor('compaction', view));
    }
  }
  return binding.emergencyKeep ? undefined : fullCompaction(view);
}

/** An operator who sets `emergencyKeep` beside `compaction: off` has said how much history the recovery may remove. */
function keepsAllHistory({ compaction, binding }: Policy): boolean {
  return compaction === 'off' && binding.compaction && !binding.emergencyKeep;
}

/** Compacts to the latest revision, at most once per round and only if a member would otherwise remain too full. */
function fullCompaction(view: View): Decision | undefined {
  const { state, down, degraded } = view;
  if (!needsFullCompaction(view)) return undefined;
  // The revision of a member that is down is unknown.
  if (down.some(({ neverStarted }) => !neverStarted) && !degraded) return undefined;
  const gates = gatesFor('compaction', view);
  // The running compaction may free enough.
  if (isRefused(compacting(view))) return afterCompaction(view, gates);
  const removed = state.revision - (state.compactRevision ?? 0n);
  const why = `too little space is free, so all history is removed: ${count(removed, 'revision')}. Watches and paginated lists that are behind must restart`;
  const isDaemonAlone = down.length > 0 && degraded && view.request.kind === 'routine';
  const own = [...newestRevisionWarnings(view), sameRevision(view), ...(isDaemonAlone ? [backedUp(view)] : [])];
  return compact(state.revision, why, [...gates, ...own], { newest: true });
}

function needsFullCompaction(view: View): boolean {
  const { state, up } = view;
  const isFullyCompacted = isCompacted(view) && state.past.compaction?.newest === true;
  const hasHistory = state.revision > (state.compactRevision ?? 0n);
  return hasHistory && !isFullyCompacted && up.some((member) => isTooFullInRecovery(member.dbSizeInUse, member, view));
}

/** Returns the option that keeps the history which fills a member. */
export function configuredHistory(view: View): readonly RuleCheck[] {
  const { state, policy } = view;
  if (!needsFullCompaction(view)) return [];
  const kept = `revisions ${state.compactRevision ?? 0n} to ${state.revision} are kept`;
  if (keepsAllHistory(policy))
    return [
      refusedCheck('compaction-off', `maintenance.compaction is off, so ${kept}`, {
        hint: ({ all }) =>
          `raise the quota, or set maintenance.emergencyKeep${all === undefined ? '' : `, or compact this once, which can remove all history: ${all}`}`,
      }),
    ];
  if (!policy.binding.emergencyKeep) return [];
  const message = `${emergencyKeepText(policy)} are set, so ${kept}`;
  return [
    refusedCheck('keeps-everything', message, {
      hint: ({ all }) => `lower these options${all === undefined ? '' : `, or remove all history this once: ${all}`}`,
    }),
  ];
}

function compact(revision: bigint, why: string, checks: readonly RuleCheck[], flags: { newest?: true; routine?: true } = {}): Decision {
  const action: Action = { kind: 'compact', revision: String(revision), why, ...flags };
  return unlessRefused(action, checks);
}

/** A compaction continues after etcd has responded. It has finished when no member is compacting. */
function afterCompaction(view: View, gates: readonly RuleCheck[]): Decision {
  const running = compacting(view);
  const checks = [...gates, running];
  if (!isRefused(running)) return { checks, reasons: [refusedCheck('done', 'the history was compacted in this round')], complete: true };
  const refusals = gates.filter(isRefused);
  return { ...(refusals.length > 0 ? {} : { action: compactionWaitOf(view) }), checks, reasons: [...refusals, running] };
}
