/**
 * Rules for the cluster as a whole. One refusal stops the step, but every rule is evaluated, so that --dry-run can show
 * all of them. The most important rules come first.
 */
import { backoffMs } from '../../util/backoff.ts';
import { plural } from '../../util/plural.ts';
import { formatDurationShort } from '../../util/units.ts';
import { checkOf, passedCheck, refusedCheck, type RuleCheck, type Purpose } from './check.ts';
import { healthGates, taskGates } from './gates-members.ts';
import { versionGates } from './gates-versions.ts';
import { degradedGates } from './gates-degraded.ts';
import { isHealthy, happenedWithin, type View, whyDegraded } from './view.ts';
import { pausesWholeCluster } from './free-pages.ts';
import { singleMember } from './gates-single-member.ts';
import { diskFilled } from './gates-disk.ts';

/** The backoff after a failed round. It doubles with each further failure. */
const BACKOFF = { firstMs: 5 * 60_000, maxMs: 6 * 3_600_000 };
/** The cluster rejects writes, so wait only as long as an election or a restart takes. */
const BACKOFF_NO_SPACE = { firstMs: 60_000, maxMs: 15 * 60_000 };

/** Returns the checks in a stable order. */
export function gatesFor(purpose: Purpose, view: View): readonly RuleCheck[] {
  return [
    corruptAlarm(view),
    disagreement(view),
    lockElsewhere(purpose, view),
    ...(purpose === 'defrag' ? diskFilled(view) : []),
    backingOff(view),
    ...taskGates(purpose, view),
    ...healthGates(purpose, view),
    ...(purpose === 'defrag' ? [pausesWholeCluster(view.members) ? singleMember(view) : quorumAtRisk(view)] : []),
    ...degradedGates(purpose, view),
    ...versionGates(purpose, view),
  ];
}

function corruptAlarm({ state, members }: View): RuleCheck {
  const corruptAlarms = state.alarms.filter(({ type }) => type === 'CORRUPT');
  if (corruptAlarms.length === 0) return passedCheck('corrupt-alarm', 'no CORRUPT alarm is active');
  const names = corruptAlarms.map(({ memberId }) => members.find(({ id }) => id === memberId)?.name ?? `member ID ${memberId}`).sort();
  return refusedCheck('corrupt-alarm', `CORRUPT is active for ${names.join(', ')}: members may have different data`, {
    hint: 'find and replace the corrupt member, then disarm CORRUPT with etcdctl; see docs/reference/maintenance.md for the steps',
  });
}

/** Maintenance would remove the evidence that shows which member is corrupt. */
function disagreement({ state, members }: View): RuleCheck {
  if (state.disagreement === 'unknown')
    return checkOf('members-disagree', 'unchecked', 'no backups were read, so it is unknown whether the members have the same data');
  if (state.disagreement === undefined) return passedCheck('members-disagree', 'no proof found members with different data');
  const names = state.disagreement.members.map((each) => members.find(({ id, name }) => id === each || name === each)?.name ?? each).sort();
  return refusedCheck(
    'members-disagree',
    `${names.join(', ')} ${plural(names.length, 'has', 'have')} different data: ${state.disagreement.reason}`,
    {
      hint: 'find and replace the corrupt member; see docs/reference/maintenance.md for the steps',
    },
  );
}

function lockElsewhere(purpose: Purpose, { state: { lock }, recovering }: View): RuleCheck {
  if (lock.state === 'stuck') {
    // Backups run without the lock now, so nothing would keep a pause apart from them.
    const canWait = purpose === 'defrag' && !recovering;
    return checkOf('lock-elsewhere', canWait ? 'refused' : 'warned', lock.detail ?? 'the cluster lock is stuck');
  }
  if (lock.state === 'elsewhere') {
    return refusedCheck('lock-elsewhere', lock.detail ?? 'another process holds the cluster lock', {
      hint: 'wait until that process finishes; if it is a daemon that must not act, stop it or use `--no-coordinate`',
    });
  }
  if (lock.state === 'unasked') return checkOf('lock-elsewhere', 'unchecked', 'planning does not take the lock');
  return passedCheck(
    'lock-elsewhere',
    lock.state === 'held' ? 'this process holds the lock' : (lock.detail ?? 'no process holds the lock'),
  );
}

function backingOff({ state, request, noSpace }: View): RuleCheck {
  const { failure } = state.past;
  if (request.kind !== 'routine' || failure === undefined) return passedCheck('backing-off', 'no backoff from a failed round applies');
  const waitMs = backoffMs(failure.count, noSpace.length > 0 ? BACKOFF_NO_SPACE : BACKOFF);
  if (!happenedWithin(failure.atMs, waitMs, state.nowMs))
    return passedCheck('backing-off', `the last failure was ${formatDurationShort(Math.abs(state.nowMs - failure.atMs))} ago`);
  const rounds = plural(failure.count, 'the last round', `the last ${failure.count} rounds`);
  return refusedCheck('backing-off', `${rounds} failed (${failure.reason}); the next round is delayed by ${formatDurationShort(waitMs)}`, {
    hint: ({ all, due }) =>
      due === undefined && all === undefined ? undefined : `after fixing the cause, run ${due ?? all} to skip the delay`,
    againMs: failure.atMs + waitMs,
  });
}

function quorumAtRisk(view: View): RuleCheck {
  const left = Math.max(0, view.voters.filter((member) => isHealthy(member, view)).length - 1);
  const message = `while one voter is blocked, ${left} of ${view.voters.length} voters ${plural(left, 'remains', 'remain')}, and quorum requires ${view.quorum}`;
  if (left >= view.quorum) return passedCheck('quorum-at-risk', message);
  if (view.degraded) return checkOf('quorum-at-risk', 'overridden', `${message}; ${whyDegraded(view)}`);
  return refusedCheck('quorum-at-risk', message, {
    hint: view.down.find(({ unknown }) => unknown !== undefined)?.unknown?.hint ?? 'bring the other members back first',
  });
}
