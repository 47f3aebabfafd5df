/** Decides whether to compact the history and how far: routinely, on request, or to recover from NOSPACE. */
import { formatDurationShort } from '../../util/units.ts';
import { checkOf, isRefused, refused, unlessRefused, type Check, type Decision } from './check.ts';
import { awaitCompaction, compacting } from './defragmentation.ts';
import { gatesFor } from './gates.ts';
import { newestRevisionWarnings } from './gates-versions.ts';
import { sameRevision, backedUp } from './gates-degraded.ts';
import { compactTo } from './compaction-target.ts';
import { sizesInRecovery, wouldFill } from './thresholds.ts';
import type { Action, ClusterState, Keep } from './types.ts';
import { isCompacted, type View } from './view.ts';

/** A compaction reads the whole index on every member, which is not worthwhile for fewer revisions. */
const MIN_REVISIONS = 1000n;
const MIN_FRACTION_DIVISOR = 10n;
/** Automatic compactions run every few minutes or hours. After this long without one, nothing compacts the cluster. */
const STALE_COMPACTION_MS = 24 * 3_600_000;

export function routineCompaction(view: View): Decision {
  const { policy, state } = view;
  const gates = gatesFor('compaction', view);
  if (isCompacted(view)) return afterCompaction(view, gates);
  const left = leftToOthers(view);
  if (left !== undefined) return { checks: [...gates, left], reasons: [left], complete: true };
  const target = compactTo(policy.keep, state);
  const settled = (check: Check): Decision => ({ checks: [...gates, check], reasons: [check], complete: true });
  if (target.rule !== undefined) return settled(refused(target.rule, target.message, { hint: target.hint }));
  const gain = target.revision - (state.compactRevision ?? 0n);
  const part = (state.revision - target.revision) / MIN_FRACTION_DIVISOR;
  const minimum = part > MIN_REVISIONS ? part : MIN_REVISIONS;
  if (gain < minimum)
    return settled(
      refused('not-needed', `only ${gain} revision${gain === 1n ? '' : 's'} could be compacted, and the minimum is ${minimum}`),
    );
  return compact(target.revision, `${gain} revisions are older than ${keepText(policy.keep)}`, gates);
}

export function requestedCompaction(keep: Keep, yes: boolean, view: View): Decision {
  const gates = gatesFor('compaction', view);
  if (isCompacted(view)) return afterCompaction(view, gates);
  const message = kubernetesText(view.state);
  const kubernetes =
    message === undefined
      ? []
      : [
          yes
            ? checkOf('kubernetes-compacts', 'overridden', `${message}; --yes allows this`)
            : refused('kubernetes-compacts', message, { hint: 'use `--yes` to compact anyway' }),
        ];
  const target = compactTo(keep, view.state);
  if (target.rule !== undefined) {
    const check = refused(target.rule, target.message, { hint: target.hint });
    // If nothing is older, the request is fulfilled: a nightly cron job must not fail.
    return { checks: [...gates, ...kubernetes, check], reasons: [check], complete: target.rule === 'keeps-everything' };
  }
  return compact(target.revision, `requested: keep ${keepText(keep)}`, [...gates, ...kubernetes]);
}

/**
 * Compacts for NOSPACE recovery. This applies to Kubernetes too, because its own compaction starts with a write, which
 * etcd now rejects. The first compaction of a round keeps some history. If that frees too little, all history is
 * removed.
 * @returns undefined if nothing is left to compact
 */
export function emergencyCompaction(view: View): Decision | undefined {
  const { emergencyKeep, binding } = view.policy;
  const { revisions, ms } = emergencyKeep;
  if (!isCompacted(view)) {
    const [a = 0n, b = 0n] = [compactTo({ revisions }, view.state).revision, compactTo({ ms }, view.state).revision];
    const target = a > b ? a : b;
    if (target > 0n) {
      const why = `NOSPACE is active: keeping only ${revisions} revision${revisions === 1 ? '' : 's'} or ${formatDurationShort(ms)} of history`;
      return compact(target, why, gatesFor('compaction', view));
    }
  }
  return binding.emergencyKeep ? undefined : fullCompaction(view);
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
  const why = `too little space is free, so all history is removed: ${removed} revision${removed === 1n ? '' : 's'}. Watches and paginated lists that are behind must restart`;
  const isDaemonAlone = down.length > 0 && degraded && view.request.kind === 'routine';
  const own = [...newestRevisionWarnings(view), sameRevision(view), ...(isDaemonAlone ? [backedUp(view)] : [])];
  return compact(state.revision, why, [...gates, ...own], true);
}

function needsFullCompaction(view: View): boolean {
  const { state, policy, up } = view;
  const isFullyCompacted = isCompacted(view) && state.past.compaction?.newest === true;
  const hasHistory = state.revision > (state.compactRevision ?? 0n);
  return hasHistory && !isFullyCompacted && up.some((member) => wouldFill(member.dbSizeInUse, sizesInRecovery(member, view), policy));
}

export function configuredHistory(view: View): readonly Check[] {
  const { state, policy } = view;
  if (!policy.binding.emergencyKeep || !needsFullCompaction(view)) return [];
  const { revisions, ms } = policy.emergencyKeep;
  const message = `maintenance.emergencyKeep (${formatDurationShort(ms)}) and maintenance.emergencyKeepRevisions (${revisions}) are set, so revisions ${state.compactRevision ?? 0n} to ${state.revision} are kept`;
  return [
    refused('keeps-everything', message, {
      hint: ({ all }) => `lower these options${all === undefined ? '' : `, or remove all history this once: ${all}`}`,
    }),
  ];
}

function compact(revision: bigint, why: string, checks: readonly Check[], newest = false): Decision {
  const action: Action = { kind: 'compact', revision: String(revision), why, ...(newest ? { newest: true } : {}) };
  return unlessRefused(action, checks);
}

/** A compaction continues after etcd has responded. It has finished when no member is compacting. */
function afterCompaction(view: View, gates: readonly Check[]): Decision {
  const running = compacting(view);
  const checks = [...gates, running];
  if (!isRefused(running)) return { checks, reasons: [refused('done', 'the history was compacted in this round')], complete: true };
  const refusals = gates.filter(isRefused);
  return { ...(refusals.length > 0 ? {} : { action: awaitCompaction(view) }), checks, reasons: [...refusals, running] };
}

/** Returns undefined if it is certain that Kubernetes does not compact this cluster. */
function kubernetesText({ kubernetes }: ClusterState): string | undefined {
  if (kubernetes === false) return undefined;
  return kubernetes === true
    ? 'Kubernetes compacts this cluster (the key compact_rev_key exists)'
    : 'Kubernetes may compact this cluster: the key compact_rev_key could not be read';
}

function leftToOthers({ policy, state }: View): Check | undefined {
  if (policy.compaction === 'off') return refused('compaction-off', 'maintenance.compaction is off');
  if (policy.compaction === 'on') return undefined;
  const hint = 'set `maintenance.compaction: on` to compact anyway';
  const kubernetes = kubernetesText(state);
  if (kubernetes !== undefined) return refused('kubernetes-compacts', kubernetes, { hint });
  const { compactRevision, past } = state;
  if (compactRevision === undefined) {
    const message = 'cannot read the compacted revision, so it is unknown whether etcd compacts automatically';
    return refused('compact-revision-unknown', message, { hint: 'set `maintenance.compaction` to `on` or `off`' });
  }
  const ours = past.compaction?.revision ?? 0n;
  if (compactRevision <= ours || isStale(compactRevision, state)) return undefined;
  const message = `etcd or another client compacts this cluster: the compacted revision is ${compactRevision}, and etcd-warden compacted up to ${ours}`;
  return refused('etcd-compacts', message, { hint });
}

type Timeline = Pick<ClusterState, 'marks' | 'revision' | 'nowMs'>;

/**
 * The API server rewrites `compact_rev_key` before each compaction, and never deletes it.
 * @param modRevision that of the key; undefined if it does not exist
 */
export function isKubernetesCompacting(modRevision: bigint | undefined, timeline: Timeline): boolean {
  return modRevision !== undefined && !isStale(modRevision, timeline);
}

/** Whether the cluster had reached this revision a day ago. Marks above the current revision are from before a rollback. */
function isStale(revision: bigint, { marks, revision: newest, nowMs }: Timeline): boolean {
  return marks.some((mark) => mark.revision >= revision && mark.revision <= newest && nowMs - mark.timeMs >= STALE_COMPACTION_MS);
}

function keepText(keep: Keep): string {
  if ('ms' in keep) return formatDurationShort(keep.ms);
  return keep.revisions === 1 ? 'the latest revision' : `the latest ${keep.revisions} revisions`;
}
