/**
 * Rules for the daemon while it recovers from NOSPACE with voters down. The remaining members are often a bare
 * majority, so each defragmentation briefly pauses the cluster. But the cluster rejects writes anyway, and the others
 * may be down for days.
 */
import { maximum } from '../../util/arrays.ts';
import { plural } from '../../util/plural.ts';
import { formatDurationShort } from '../../util/units.ts';
import { passedCheck, refusedCheck, type RuleCheck, type Purpose } from './check.ts';
import { predictedPauseMs } from './defrag-rate.ts';
import { isTooFullInRecovery } from './thresholds.ts';
import { isDone, namesOf, type View } from './view.ts';

export function degradedGates(purpose: Purpose, view: View): readonly RuleCheck[] {
  if (!view.degraded || view.request.kind !== 'routine' || view.down.length === 0) return [];
  if (purpose === 'disarm') return [backedUp(view)];
  return purpose === 'defrag' ? [backedUp(view), sameRevision(view), shortPauses(view)] : [];
}

/** If another disk fails during defragmentation, this backup has all the data. */
export function backedUp({ state, down }: View): RuleCheck {
  const { backup, past, revision } = state;
  const isLater = backup?.noSpace === true && backup.atMs > (past.disarmedMs ?? -Infinity);
  if (backup !== undefined && (isLater || backup.revision === revision))
    return passedCheck('not-saved', 'a verified backup contains all writes');
  const message = `${downText(down)}, and no verified backup has been taken since NOSPACE was raised`;
  if (state.backupsOff === true)
    return refusedCheck('not-saved', `${message}, because backups are off (backup.enabled)`, {
      hint: ({ all }) => `start ${namesOf(down)}${all === undefined ? '' : `; or take a snapshot yourself, then run ${all}`}`,
    });
  return refusedCheck('not-saved', message, {
    hint: ({ all }) =>
      `the recovery continues after a backup, which the daemon and \`run --once\` take automatically${all === undefined ? '' : `; to recover without waiting, run ${all}`}`,
  });
}

/**
 * With a member down, only the remaining members have the latest data. A bug (etcd #17780) can also leave a member at
 * an older revision: it would reject a compaction to the latest revision, and its data would diverge from then on.
 */
export function sameRevision({ members }: Pick<View, 'members'>): RuleCheck {
  const responding = members.filter(({ reachable }) => reachable);
  if (new Set(responding.map(({ revision }) => revision)).size <= 1)
    return passedCheck('revisions-differ', 'all members report the same revision');
  const reported = responding.map(({ name, revision }) => `${name} ${revision}`).join(', ');
  return refusedCheck('revisions-differ', `members report different revisions (${reported}), so the latest revision is uncertain`, {
    hint: 'if clients are deleting keys, this clears automatically; a member that stays behind has lost data: `etcd-warden member replace`',
  });
}

/** Checks all members up front, because recovery is pointless if one member cannot be defragmented. */
function shortPauses(view: View): RuleCheck {
  const { up, policy, state } = view;
  const due = up.filter((member) => !isDone(member, view) && isTooFullInRecovery(member.dbSize, member, view));
  const longestPauseMs = maximum([0, ...due.map(predictedPauseMs)]);
  const limit = formatDurationShort(policy.maxFreezeMs);
  if (longestPauseMs <= policy.maxFreezeMs || (state.window.configured && state.window.open))
    return passedCheck('freeze-too-long', `no pause exceeds maintenance.maxFreeze (${limit}), or the maintenance window is open`);
  const message = `the cluster would pause for ${formatDurationShort(longestPauseMs)}, because ${downText(view.down)}; maintenance.maxFreeze is ${limit}`;
  return refusedCheck('freeze-too-long', message, {
    hint: ({ all }) =>
      `start ${namesOf(view.down)}, or raise \`maintenance.maxFreeze\`${all === undefined ? '' : `; to recover without waiting, run ${all}`}`,
    againMs: state.window.nextMs,
  });
}

function downText(down: View['down']): string {
  return `${namesOf(down)} ${plural(down.length, 'is', 'are')} down`;
}
