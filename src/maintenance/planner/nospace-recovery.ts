/**
 * NOSPACE recovery: wait for snapshots that are being read, compact, defragment every member that is too full, and
 * disarm. Each step starts only when the previous one has finished.
 */
import { maximum } from '../../util/values.ts';
import { memberText } from '../../util/names.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import {
  checkOf,
  type Decision,
  happenedWithin,
  isStreaming,
  isZeroId,
  type ManualCommands,
  memberCommand,
  mergeChecks,
  passedCheck,
  refusalAmong,
  refusedCheck,
  type RuleCheck,
  unlessRefused,
  type View,
} from './view.ts';
import { configuredHistory, emergencyCompaction } from './compaction.ts';
import { defragmentation } from './defragmentation.ts';
import { gatesFor } from './gates.ts';
import { freeSpaceHint } from './live-data.ts';
import {
  DEFAULT_THRESHOLDS,
  isNearQuota,
  isTooFullInRecovery,
  quotaShareOf,
  quotaShareText,
  quotaText,
  safeLimitOf,
  safeLimitText,
  shareText,
  sizesForDisarming,
} from './thresholds.ts';
import type { AlarmState } from './types.ts';

/** Measured from the start of the round. A stalled reader must not block recovery forever. */
export const SNAPSHOT_WAIT_TIMEOUT_MS = 2 * 60_000;

export function planRecovery(view: View): Decision {
  const rolling = defragmentation(view.up, 'recovery', view);
  const isFull = view.members.some((member) => member.reachable && isTooFullInRecovery(member.dbSize, member, view));
  const before = isFull ? (snapshotWait(view, gatesFor('compaction', view)) ?? emergencyCompaction(view)) : undefined;
  if (before !== undefined) return { ...before, checks: mergeChecks(before.checks, rolling.checks) };
  // With a member down, compaction is the only step that needs no confirmation.
  const refusal = refusalAmong(gatesFor('disarm', view));
  if (refusal !== undefined) return { ...refusal, checks: rolling.checks };
  if (rolling.action !== undefined) return rolling;
  // Kept history also makes a pause longer, and the copy on the disk larger.
  if (rolling.complete !== true) return { ...rolling, reasons: [...rolling.reasons, ...configuredHistory(view)] };
  const last = planDisarm(view);
  const history = last.action === undefined ? configuredHistory(view) : [];
  return { ...last, checks: mergeChecks(last.checks, rolling.checks), reasons: [...last.reasons, ...history, ...rolling.reasons] };
}

/** etcd cannot reuse the pages that a compaction frees until readers of older snapshots have finished. */
export function snapshotWait(view: View, checks: readonly RuleCheck[], spareMs = Infinity): Decision | undefined {
  const atMostMs = Math.min(Math.ceil(spareMs), view.request.since + SNAPSHOT_WAIT_TIMEOUT_MS - view.state.nowMs);
  const members = view.voters.filter(isStreaming).map(({ id }) => id);
  if (members.length === 0 || atMostMs <= 0) return undefined;
  return unlessRefused({ kind: 'await-snapshot', members, atMostMs }, checks);
}

/** Alarms of removed members remain active (etcd #14379). @returns undefined if there are none */
export function planOrphanDisarm(view: View): Decision | undefined {
  if (view.orphans.length === 0) return undefined;
  return disarm(view.orphans, true, 'NOSPACE is active for removed members', gatesFor('orphans', view));
}

export function planDisarm(view: View): Decision {
  const checks = [...gatesFor('disarm', view), ...memberlessAlarm(view), ...aboveThreshold(view), tooSoon(view)];
  return disarm(view.noSpace, false, `every member is below ${safeLimitText(view.policy)} of its quota`, checks);
}

function disarm(alarms: readonly AlarmState[], orphans: boolean, why: string, checks: readonly RuleCheck[]): Decision {
  const members = [...new Set(alarms.map(({ memberId }) => memberId))].filter((id) => !isZeroId(id));
  return unlessRefused({ kind: 'disarm', members, orphans, why }, checks);
}

function memberlessAlarm({ noSpace }: View): readonly RuleCheck[] {
  if (!noSpace.every(({ memberId }) => isZeroId(memberId))) return [];
  const message = 'NOSPACE is active for member ID 0, which is not a member';
  return [refusedCheck('not-armed', message, { hint: 'the alarm must have been raised manually; `etcdctl alarm disarm` clears it' })];
}

/** Learners count too: they apply every write, and can also raise the alarm. */
function aboveThreshold(view: View): readonly RuleCheck[] {
  const { members, policy } = view;
  const limit = safeLimitText(policy);
  const full = members.filter((member) => member.reachable && isNearQuota(sizesForDisarming(member, view), safeLimitOf(policy)));
  if (full.length === 0) return [passedCheck('above-threshold', `every member is below ${limit} of its quota`)];
  return full.map((member) => {
    const { name, dbSize, dbSizeInUse, quota, voter } = member;
    const ofQuota = quotaText(quota.source, sizesForDisarming(member, view).quotaBytes!);
    const message = `the database of ${memberText(name)} is ${formatBytes(dbSize)}, which is not below ${limit} of ${ofQuota}; ${formatBytes(dbSizeInUse)} are in use`;
    const hint = voter
      ? (commands: ManualCommands) => `${freeSpaceHint(view, commands)}, or restart the members with a larger --quota-backend-bytes`
      : `etcd does not defragment learners: promote the learner, or remove it and add it again (${memberCommand('remove', member, view)})`;
    return refusedCheck('above-threshold', message, { member: name, hint });
  });
}

/** If little was freed, disarming more often would only hide that the quota is too small. */
const MIN_DISARM_INTERVAL_MS = 3_600_000;
/** With this share of every quota free, the cluster has space again, because keys were deleted or history was removed. */
const AMPLE_FREE_SHARE = 0.5;

function tooSoon(view: View): RuleCheck {
  const { state, policy, request } = view;
  const { disarmedMs } = state.past;
  if (disarmedMs === undefined || !happenedWithin(disarmedMs, MIN_DISARM_INTERVAL_MS, state.nowMs))
    return passedCheck('disarm-too-soon', 'NOSPACE was not disarmed recently');
  const share = maximum([
    0,
    ...view.members.filter(({ reachable }) => reachable).map((member) => quotaShareOf(sizesForDisarming(member, view))),
  ]);
  const ago = formatDurationShort(Math.max(0, state.nowMs - disarmedMs));
  if (share <= 1 - AMPLE_FREE_SHARE)
    return passedCheck('disarm-too-soon', `NOSPACE was disarmed ${ago} ago, but only ${shareText(share)} of the quota is used now`);
  // With the default, the recovery would have freed space first.
  const isLeftByOption = share >= DEFAULT_THRESHOLDS.quotaShare && share < policy.quotaShare;
  const option = isLeftByOption ? ` (${quotaShareText(policy)})` : '';
  const message = `NOSPACE was disarmed ${ago} ago and is active again, and ${shareText(share)} of the quota is still used${option}`;
  if ('yes' in request && request.yes) return checkOf('disarm-too-soon', 'overridden', `${message}; --yes allows this`);
  return refusedCheck(
    'disarm-too-soon',
    `${message}; scheduled maintenance disarms it at most once every ${formatDurationShort(MIN_DISARM_INTERVAL_MS)}, unless half of the quota is free`,
    {
      hint: ({ all }) =>
        `find the client that fills the database, delete its keys, or raise the quota${all === undefined ? '' : `; to recover without waiting, run ${all}`}`,
      againMs: disarmedMs + MIN_DISARM_INTERVAL_MS,
    },
  );
}
