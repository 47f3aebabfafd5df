/**
 * Removes the oldest history before the quota is reached. Such a compaction is a *cut*. It begins when the bytes in use
 * reach a *limit*, and aims at a *target* below it. A round compacts as far as should be enough, measures the result,
 * and takes further steps until enough is free. etcd reuses the freed pages, so no defragmentation is needed.
 *
 * An example, which cut.test.ts replays. Sizes are percentages of a quota of 2 GiB. A daemon starts when live data takes
 * 20 and history 50. Revisions up to 600 created the live keys, and those up to 5600 are the history. Clients overwrite
 * keys with 0.1 per second, and from 120 s on with 1 per second. *Expected* is the growth until the daemon can act again.
 *
 *   time    file   in use   expected   limit   target   decision
 *    55 s   75.5   75.5      3.2       80.0    72.5     none              (1)
 *   104 s   80.4   80.4      3.4       80.0    72.5     compact to 896    (2)
 *   105 s   80.5   77.5      3.4       80.0    72.5     compact to 1411   (3)
 *   106 s   80.5   72.5      3.4       80.0    72.5     none              (4)
 *   127 s   80.9   80.9     22.2       72.2    65.7     compact to 3001   (5)
 *   128 s   81.9   66.0     22.2       72.2    65.7     none
 *   135 s   81.9   73.0     27.5       66.9    61.0     compact to 4226   (6)
 *   136 s   81.9   61.7     27.5       66.9    61.0     none
 *
 * (1) The bytes in use have grown by 5, so a round counts the live data. Most of them are history, and it still fits.
 * (2) The limit is reached. 60 of history fit below it, and the target keeps 7/8 of that: 20 + 52.5. So about 8 must go.
 *     The daemon has not seen the first 5600 revisions being written, and assumes that their 50 are spread evenly.
 * (3) The first 600 revisions held no history, so the step freed only 3. That is below the limit, but not halfway to the
 *     target, so the round takes another step.
 * (4) The round ends. The file keeps its size, and new writes go to its free pages.
 * (5) The burst lowers the limit. History and the expected growth may fill 93 % of the 80 that the live data leaves,
 *     so the limit is 20 + 74.4 - 22.2.
 * (6) The measured rate is still catching up with the burst, so the limit falls further. The file has stopped growing,
 *     and etcd has refused no write.
 *
 * There are nine marks on the quota. Those on the bytes in use lead to a cut, and those on the file to a defragmentation.
 *
 * | mark | of                | name                   | in               | meaning                                               |
 * |------|-------------------|------------------------|------------------|-------------------------------------------------------|
 * | 25 % | in use            | EMPTY_SHARE            | growth.ts        | Below it, earlier growth is forgotten.                |
 * | 50 % | in use            | WARNING_SHARE          | pressure.ts      | Above it, each 5 % of growth starts a round (1).      |
 * | 60 % | in use            | NOTICED_SHARE          | growth.ts        | Probes speed up, to notice a burst before this mark.  |
 * | 80 % | in use            | CUT_SHARE              | pressure.ts      | The usual limit (2). Much live data raises it.        |
 * | 93 % | in use + expected | MAX_ROOM_SHARE         | pressure.ts      | Caps the limit (5). Under Kubernetes, it alone sets   |
 * |      |                   |                        |                  | the limit. A share of the room beside the live data.  |
 * | 97 % | in use + expected | IMMINENT_SHARE         | pressure.ts      | A cut no longer waits for the change log or a running |
 * |      |                   |                        |                  | defragmentation, and doubts estimates of live data.   |
 * | 80 % | file              | maintenance.quotaShare | ../thresholds.ts | A defragmentation is due, unless history will refill  |
 * |      |                   |                        |                  | the free pages. NOSPACE is disarmed only below it,    |
 * |      |                   |                        |                  | or below 80 % if the option is lower.                 |
 * | 95 % | file              | ALMOST_FULL            | ../thresholds.ts | Even a small gain is worth a defragmentation. Three   |
 * |      |                   |                        |                  | or more voters keep no free pages for history.        |
 * | 99 % | file              | MAX_KEPT_FILE_SHARE    | ../free-pages.ts | One or two voters keep no free pages either.          |
 *
 * There are five estimates of growth. A cut uses only `state.growth`, which is the first in a daemon and the second under a timer.
 *
 * | estimate           | in                     | measures                             | serves                                      |
 * |--------------------|------------------------|--------------------------------------|---------------------------------------------|
 * | GrowthTracker      | growth.ts              | bytes in use, between probes         | when a daemon cuts, and how deep            |
 * | growthSinceLastRun | growth.ts              | bytes in use, between runs           | the same for a timer; `runs-too-rarely`     |
 * | recentGrowthOf     | ../../resources.ts     | bytes in use, in samples of 20 min   | `live-data-grows`, without `state.growth`   |
 * | FileGrowthTracker  | ../forecast.ts         | the file, while it has free pages    | an urgent defragmentation of 1 or 2 voters  |
 * | forecast           | ../forecast.ts         | both, in samples of a day by default | the quota forecast: reports and alerts only |
 *
 * pressure.ts computes the limit and the target, from the settled sizes (see below). depth.ts chooses the revision of a
 * step, and evaluates it. This file decides whether the step runs, and notices.ts what operators are told.
 */
import { MAX_LAG } from '../../../etcd/cluster/voters.ts';
import { maximum } from '../../../util/values.ts';
import { memberText } from '../../../util/names.ts';
import { compactTo, emergencyTargetOf } from '../compaction-target.ts';
import { compactorOf } from '../compactor.ts';
import { compacting, compactionWaitOf } from '../defragmentation.ts';
import { gatesFor } from '../gates.ts';
import { SNAPSHOT_WAIT_TIMEOUT_MS, snapshotWait } from '../nospace-recovery.ts';
import { emergencyKeepText, quotaText, shareText } from '../thresholds.ts';
import type { Action, MemberState, PastCut } from '../types.ts';
import {
  asWarning,
  type Decision,
  happenedWithin,
  isRefused,
  isStreaming,
  lagOf,
  refusedCheck,
  type RuleCheck,
  unlessRefused,
  type View,
  wasInRound,
} from '../view.ts';
import { depthOf, spareMsOf } from './depth.ts';
import { hasHistoryWorthCutting, type Pressure, pressureOf } from './pressure.ts';

/** @returns undefined if the history fits */
export function planCut(view: View): Decision | undefined {
  const settledSizes = settledSizesOf(view);
  const pressure = pressureOf(settledSizes ?? view.members, view.state);
  if (pressure === undefined || !isTooFull(pressure, view)) return undefined;
  if (view.policy.compaction === 'off')
    return settled(refusedCheck('compaction-off', 'maintenance.compaction is off', { hint: 'compact the history, or set it to `auto`' }));
  if (!hasHistoryWorthCutting(pressure)) return settled(nothingToGain(pressure));

  // A failed defragmentation is no reason to let the database fill up.
  const checks = gatesFor('compaction', view).filter(({ rule }) => rule !== 'backing-off');
  // Nor is one that never ends.
  const isUrgent = pressure.isImminent || spareMsOf(pressure, view.state) <= 0;
  const gates = checks.map((check) => (isUrgent && check.rule === 'defrag-inflight' ? asWarning(check) : check));
  const wait = settledSizes === undefined ? waitForSizes(pressure, view, gates) : undefined;
  if (wait !== undefined) return wait;

  const next = nextStepOf(pressure, view);
  return 'rule' in next ? settled(next) : unlessRefused(next, gates);
}

/** No member would show what a step has freed. @returns undefined if the step must run anyway */
function waitForSizes(pressure: Pressure, view: View, gates: readonly RuleCheck[]): Decision | undefined {
  if (isRefused(compacting(view))) return unlessRefused(compactionWaitOf(view), gates);
  const held = view.members.find(holdsPages);
  const spareMs = spareMsOf(pressure, view.state);
  // The pages of this step are then free as soon as the snapshot ends.
  const cannotWait = spareMs <= 0 && cutInRound(view) === undefined;
  if (held === undefined || cannotWait) return undefined;

  const { name } = held;
  const consequence = 'so a compaction would free no space there';
  const reason = isStreaming(held)
    ? refusedCheck('foreign-snapshot', `a client is still reading a snapshot from ${memberText(name)}, ${consequence}`, {
        member: name,
        hint: 'wait, or find and stop that client',
      })
    : refusedCheck('raft-snapshot', `${memberText(name)} is sending or receiving a raft snapshot, ${consequence}`, { member: name });
  return snapshotWait(view, gates, spareMs) ?? { checks: gates, reasons: [reason] };
}

/** Once it has begun, a cut continues until it is at least halfway to its target. */
function isTooFull({ inUseBytes, limitBytes, targetBytes }: Pressure, view: View): boolean {
  return inUseBytes >= (cutInRound(view) === undefined ? limitBytes : (limitBytes + targetBytes) / 2);
}

function cutInRound(view: View): PastCut | undefined {
  const { cut } = view.state.past;
  return wasInRound(cut?.atMs, view) ? cut : undefined;
}

function nextStepOf(pressure: Pressure, view: View): Action | RuleCheck {
  const { state } = view;
  const earlier = cutInRound(view);
  const step = earlier === undefined ? 0 : earlier.step + 1;
  const headRevision = earlier?.headRevision ?? state.revision;
  const compacted = state.compactRevision ?? state.past.compaction?.revision ?? 0n;
  if (compacted >= headRevision || compacted >= state.revision - 1n) return nothingToGain(pressure);
  const hasTime = spareMsOf(pressure, state) > 0;
  const mayGiveUp = hasTime || state.live?.isGrowing === true;
  if (earlier?.wasInVain === true && mayGiveUp) return nothingToGain(pressure);

  const bound = tightestBoundOf(pressure, view);
  if (bound.revision <= compacted) return bound.refusal;

  // History that its owner no longer wants goes first, and alone if that may be enough.
  const expired = expiredRevisionOf(view);
  const triesExpired = step === 0 && hasTime && expired > compacted;
  const allowed = { from: compacted, least: expired, most: triesExpired && expired < bound.revision ? expired : bound.revision };
  const { revision, ...bytes } = depthOf(pressure, state, allowed, step);
  const targetBytes = Math.floor(pressure.targetBytes);
  const cut = { step, headRevision: String(headRevision), targetBytes, isEarly: revision > expired, ...bytes };
  return { kind: 'compact', revision: String(revision), why: `${inUseText(pressure)}, so the oldest history is removed`, cut };
}

function expiredRevisionOf(view: View): bigint {
  const { keep } = compactorOf(view);
  return (keep && compactTo(keep, view.state).revision) ?? 0n;
}

/** Returns the highest revision that may be compacted, and the refusal for going further. */
function tightestBoundOf(pressure: Pressure, { state, policy }: View): { readonly revision: bigint; readonly refusal: RuleCheck } {
  const bounds = [{ revision: state.revision - 1n, refusal: nothingToGain(pressure) }];
  if (policy.binding.emergencyKeep) {
    const message = `${emergencyKeepText(policy)} keep the remaining history`;
    const refusal = refusedCheck('keeps-everything', message, { hint: 'lower or unset these options, or raise the quota' });
    bounds.push({ revision: emergencyTargetOf(policy.emergencyKeep, { ...state, recorded: undefined }), refusal });
  }
  // NOSPACE recovery would leave the same gap in the change log, after an outage.
  if (state.recorded !== undefined && !pressure.isImminent) {
    const message = `the revisions after ${state.recorded} are not in the change log yet, so they are kept until NOSPACE is imminent`;
    bounds.push({ revision: state.recorded, refusal: refusedCheck('keeps-everything', message) });
  }
  return bounds.reduce((a, b) => (b.revision < a.revision ? b : a));
}

function nothingToGain(pressure: Pressure): RuleCheck {
  return refusedCheck('nothing-to-gain', `${inUseText(pressure)}, and too little of that is history`, {
    hint: 'delete keys, or raise the quota',
  });
}

function settled(check: RuleCheck): Decision {
  return { checks: [check], reasons: [check], complete: true };
}

export function inUseText({ member, inUseBytes, quotaBytes }: Pressure): string {
  return `${memberText(member.name)} has ${shareText(inUseBytes / quotaBytes)} of ${quotaText(member.quota.source, quotaBytes)} in use`;
}

// After a compaction, some members report their old size for a while. That size would call for one cut after another.
// But all members store the same data, so the others show what is left.

/**
 * Returns the reachable members, each with the bytes that it will have in use once it has settled.
 * @returns undefined if no member has settled
 */
function settledSizesOf(view: View): readonly MemberState[] | undefined {
  const reachable = view.members.filter((member) => member.reachable);
  const settled = reachable.filter((member) => !holdsPages(member) && !isBehind(member, view));
  if (settled.length === 0) return undefined;
  const mostBytes = maximum(settled.map(({ dbSizeInUse }) => dbSizeInUse));
  return reachable.map((member) => ({ ...member, dbSizeInUse: Math.min(member.dbSizeInUse, mostBytes) }));
}

/** A snapshot is one read transaction, and no page is freed until it ends. Its reader is a client, or another member. */
export function holdsPages(member: MemberState): boolean {
  return isStreaming(member) || member.gauges?.raftSnapshotInflight === true;
}

function isBehind(member: MemberState, view: View): boolean {
  const { past, nowMs } = view.state;
  const hasFailedRead = member.voter && member.readMs === undefined;
  // Without metrics, only the result of the last step shows it.
  const freedLess = past.cut?.freedLess?.includes(member.id) === true && happenedWithin(past.cut.atMs, SNAPSHOT_WAIT_TIMEOUT_MS, nowMs);
  return member.compacting || hasFailedRead || lagOf(member, view) > MAX_LAG || freedLess;
}
