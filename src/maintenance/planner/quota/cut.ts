/**
 * Cuts the oldest history before the quota is reached. etcd does not report how many bytes a range of revisions takes,
 * so a round compacts a part, measures the result, and repeats that until enough is free.
 */
import { formatBytes } from '../../../util/units.ts';
import { isRefused, refused, unlessRefused, type Check, type Decision } from '../check.ts';
import { compactTo, emergencyTargetOf } from '../compaction-target.ts';
import { compactorOf } from '../compactor.ts';
import { awaitCompaction, compacting } from '../defragmentation.ts';
import { gatesFor } from '../gates.ts';
import { snapshotWait } from '../nospace-recovery.ts';
import { shareText } from '../thresholds.ts';
import type { Action, ClusterState, CutStep, PastCut } from '../types.ts';
import { isStreaming, wasInRound, type View } from '../view.ts';
import { fullestOf, hasHistoryWorthCutting, pressureOf, type Pressure } from './pressure.ts';

/** If two steps were not enough, the bytes are in the newer revisions. These are the least shares of each step. */
const MIN_STEP_SHARES = [0, 0, 0.25];
const LATER_STEP_SHARE = 0.5;
const MAX_STEP_SHARE = 0.9;

/** @returns undefined if the history fits */
export function planCut(view: View): Decision | undefined {
  const fullest = pressureOf(view.members, view.state);
  if (fullest === undefined || !isTooFull(fullest, view)) return undefined;
  if (view.policy.compaction === 'off')
    return settled(refused('compaction-off', 'maintenance.compaction is off', { hint: 'compact the history, or set it to `auto`' }));
  if (!hasHistoryWorthCutting(fullest)) return settled(nothingToGain(fullest));

  // A failed defragmentation is no reason to let the database fill up.
  const gates = gatesFor('compaction', view).filter(({ rule }) => rule !== 'backing-off');
  if (isRefused(compacting(view))) return unlessRefused(awaitCompaction(view), gates);

  // A member that serves a snapshot frees no page, so its size would call for one cut after another.
  const measurable = view.members.filter((member) => !isStreaming(member));
  const pressure = pressureOf(measurable, view.state);
  if (pressure === undefined || !isTooFull(pressure, view)) return snapshotWait(view, gates) ?? heldBySnapshot(fullest, gates);

  const next = nextStepOf(pressure, view);
  return 'rule' in next ? settled(next) : unlessRefused(next, gates);
}

/** Once it has begun, a cut continues until it is at least halfway to its target. */
function isTooFull({ inUseBytes, limitBytes, targetBytes }: Pressure, view: View): boolean {
  return inUseBytes >= (cutInRound(view) === undefined ? limitBytes : (limitBytes + targetBytes) / 2);
}

function cutInRound(view: View): PastCut | undefined {
  const { cut } = view.state.past;
  return wasInRound(cut?.atMs, view) ? cut : undefined;
}

function nextStepOf(pressure: Pressure, view: View): Action | Check {
  const { state } = view;
  const earlier = cutInRound(view);
  const step = earlier === undefined ? 0 : earlier.step + 1;
  const headRevision = earlier?.headRevision ?? state.revision;
  const compacted = state.compactRevision ?? state.past.compaction?.revision ?? 0n;
  if (compacted >= headRevision || compacted >= state.revision - 1n) return nothingToGain(pressure);

  const bound = tightestBoundOf(pressure, view);
  if (bound.revision <= compacted) return bound.refusal;

  // History that its owner no longer wants goes first.
  const expired = expiredRevisionOf(view);
  const revisions = Math.ceil(Number(state.revision - compacted) * shareToCut(pressure, step));
  const wanted = step === 0 && expired > compacted ? expired : compacted + BigInt(Math.max(1, revisions));
  const revision = wanted < bound.revision ? wanted : bound.revision;
  const cut = { step, headRevision: String(headRevision), targetBytes: Math.floor(pressure.targetBytes), isEarly: revision > expired };
  return { kind: 'compact', revision: String(revision), why: `${inUseText(pressure)}, so the oldest history is removed`, cut };
}

function shareToCut({ inUseBytes, targetBytes, liveBytes }: Pressure, step: number): number {
  const shareIfEven = (inUseBytes - targetBytes) / Math.max(1, inUseBytes - liveBytes);
  return Math.min(MAX_STEP_SHARE, Math.max(shareIfEven, MIN_STEP_SHARES[step] ?? LATER_STEP_SHARE));
}

function expiredRevisionOf(view: View): bigint {
  const { keep } = compactorOf(view);
  return (keep && compactTo(keep, view.state).revision) ?? 0n;
}

/** Returns the highest revision that may be compacted, and the refusal for going further. */
function tightestBoundOf(pressure: Pressure, { state, policy }: View): { readonly revision: bigint; readonly refusal: Check } {
  const bounds = [{ revision: state.revision - 1n, refusal: nothingToGain(pressure) }];
  if (policy.binding.emergencyKeep) {
    const message = 'maintenance.emergencyKeep and maintenance.emergencyKeepRevisions keep the remaining history';
    const refusal = refused('keeps-everything', message, { hint: 'lower or unset these options, or raise the quota' });
    bounds.push({ revision: emergencyTargetOf(policy.emergencyKeep, { ...state, recorded: undefined }), refusal });
  }
  // NOSPACE recovery would leave the same gap in the change log, after an outage.
  if (state.recorded !== undefined && !pressure.isImminent) {
    const message = `the revisions after ${state.recorded} are not in the change log yet, so they are kept until NOSPACE is imminent`;
    bounds.push({ revision: state.recorded, refusal: refused('keeps-everything', message) });
  }
  return bounds.reduce((a, b) => (b.revision < a.revision ? b : a));
}

function nothingToGain(pressure: Pressure): Check {
  return refused('nothing-to-gain', `${inUseText(pressure)}, and too little of that is history`, {
    hint: 'delete keys, or raise the quota',
  });
}

function heldBySnapshot({ member: { name } }: Pressure, checks: readonly Check[]): Decision {
  const message = `a client is still reading a snapshot from ${name}, so a compaction would free no space there`;
  return { checks, reasons: [refused('foreign-snapshot', message, { member: name, hint: 'wait, or find and stop that client' })] };
}

function settled(check: Check): Decision {
  return { checks: [check], reasons: [check], complete: true };
}

export function inUseText({ member, inUseBytes, quotaBytes }: Pressure): string {
  const quota = member.quota.source === 'default' ? 'an assumed quota' : 'its quota';
  return `${member.name} has ${shareText(inUseBytes / quotaBytes)} of ${quota} of ${formatBytes(quotaBytes)} in use`;
}

/** Returns what to record about a step, given the state of the cluster after it. */
export function pastCutOf({ step, headRevision: head, isEarly }: CutStep, revision: bigint, after: ClusterState): PastCut {
  const { nowMs: atMs, past } = after;
  const headRevision = BigInt(head);
  const isExhausted = revision >= headRevision - 1n;
  const floor = isExhausted ? measuredFloorOf(after) : earlierFloorOf(after);
  const writer = isEarly ? after.live?.historyWriter : past.cut?.writer;
  return { atMs, revision, step, headRevision, earlyMs: isEarly ? atMs : past.cut?.earlyMs, writer, floor };
}

/** What clients wrote during the round is history again. */
function measuredFloorOf(state: ClusterState): PastCut['floor'] {
  const pressure = pressureOf(state.members, state);
  if (pressure === undefined) return undefined;
  return { atMs: state.nowMs, bytes: Math.max(0, Math.floor(pressure.inUseBytes - pressure.expectedBytes)), keys: state.live?.keys ?? 0 };
}

function earlierFloorOf({ past, members }: ClusterState): PastCut['floor'] {
  const floor = past.cut?.floor;
  const inUseBytes = fullestOf(members)?.inUseBytes ?? 0;
  return floor !== undefined && floor.bytes <= inUseBytes ? floor : undefined;
}
