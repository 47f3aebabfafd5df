/**
 * Rules for the cluster as a whole. One refusal stops the step, but every rule is evaluated, so that --dry-run can show
 * all of them. The most important rules come first.
 */
import { type Affected, bugsOf, bugText, type EtcdBug } from '../../etcd/known-bugs.ts';
import { maximum } from '../../util/values.ts';
import { backoffMs } from '../../util/backoff.ts';
import { memberArgument, memberText } from '../../util/names.ts';
import { plural } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { predictedPauseMs, worstPauseMs } from './defrag-rate.ts';
import { cannotWait, pausesWholeCluster } from './free-pages.ts';
import { healthGates, taskGates } from './gates-members.ts';
import { hasNoHistory, storedBytesOf } from './live-data.ts';
import { isNearQuota, isTooFullInRecovery, sizesOf } from './thresholds.ts';
import type { ClusterState, MemberState } from './types.ts';
import {
  checkOf,
  happenedWithin,
  isConfirmed,
  isDone,
  isHealthy,
  namesOf,
  passedCheck,
  type Purpose,
  refusedCheck,
  type RuleCheck,
  type View,
  whyDegraded,
} from './view.ts';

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
  const message = `${names.join(', ')} ${plural(names.length, 'has', 'have')} different data: ${state.disagreement.reason}`;
  return refusedCheck('members-disagree', message, {
    hint: 'find and replace the corrupt member; see docs/reference/maintenance.md for the steps',
  });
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

// Rules for the daemon while it recovers from NOSPACE with voters down. The remaining members are often a bare
// majority, so each defragmentation briefly pauses the cluster. But the cluster rejects writes anyway, and the others
// may be down for days.

function degradedGates(purpose: Purpose, view: View): readonly RuleCheck[] {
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

// With one or two voters, a defragmentation pauses the whole cluster. These rules decide when that is acceptable.

/** Patroni demotes its primary after `retry_timeout`, which by default is a third of its lease. */
const LEASE_SHARE = 1 / 3;
/** kube-vip before 1.1 gives up its address if it cannot renew its Lease object in this time. That is not an etcd lease. */
const KUBERNETES_DEADLINE_MS = 3_000;
/** By default, etcd grants no shorter lease. */
const UNKNOWN_LEASES_DEADLINE_MS = 2_000;

/** The time after which a client gives up. */
interface Deadline {
  readonly ms: number;
  readonly what: string;
}

function singleMember(view: View): RuleCheck {
  const { voters, policy, recovering, request, up, state } = view;
  const message = `the cluster has ${plural(voters.length, 'one voter', `${voters.length} voters`)}, so defragmentation pauses the whole cluster`;
  const allow = (why: string): RuleCheck => checkOf('single-member', 'overridden', `${message}; ${why}`);
  const refuse = (why: string): RuleCheck =>
    refusedCheck('single-member', `${message}${why}`, {
      hint: ({ all }) => `${all === undefined ? '' : `manually: ${all}; `}for the daemon: \`maintenance.allowSingleMember: true\``,
    });

  if (policy.allowSingleMember) return allow('maintenance.allowSingleMember allows this');
  if (isConfirmed(view)) return allow('--yes allows this');
  if (policy.binding.allowSingleMember) return refuse(', and maintenance.allowSingleMember is set to false');
  if (recovering) return allow('the cluster already rejects writes');

  const full = up.filter((member) => isNearQuota(sizesOf(member), policy));
  if (request.kind !== 'routine' || full.length === 0) return refuse('');
  if (full.some((member) => cannotWait(member, state, policy))) return allow('etcd is about to raise NOSPACE');
  const predictedMs = maximum(full.map(predictedPauseMs));
  const worstMs = maximum(full.map(worstPauseMs));
  const pause = `about ${formatDurationShort(predictedMs)} (up to ${formatDurationShort(worstMs)} on a busy host)`;
  const missed = deadlinesOf(view).find(({ ms }) => worstMs > ms);
  if (missed !== undefined) return refuse(` for ${pause}, and the limit for ${missed.what} is ${formatDurationShort(missed.ms)}`);
  return allow(`it is near its quota, and ${pause} is short enough for the leases of its clients`);
}

/** The shortest comes first. */
function deadlinesOf({ state: { leases, kubernetes } }: View): readonly Deadline[] {
  const deadlines: Deadline[] = [];
  if (leases === undefined) deadlines.push({ ms: UNKNOWN_LEASES_DEADLINE_MS, what: 'leases that could not be read' });
  else if (leases.shortestTtlMs !== undefined)
    deadlines.push({ ms: LEASE_SHARE * leases.shortestTtlMs, what: `a client's lease of ${formatDurationShort(leases.shortestTtlMs)}` });
  if (kubernetes !== false) deadlines.push({ ms: KUBERNETES_DEADLINE_MS, what: 'the leader elections of Kubernetes' });
  return deadlines.sort((a, b) => a.ms - b.ms);
}

// A defragmentation writes a second copy of the database next to the first. If the disk fills up, the copy can stay
// behind, and etcd can no longer write its WAL.

/** The copy can be larger than the bytes in use, because etcd fills its pages to 90 % at most. */
const COPY_FACTOR = 1.1;
const SPARE_BYTES = 1024 * 1024;

export function diskSpace(member: MemberState, { state }: View): RuleCheck {
  const { name, disk } = member;
  if (disk === undefined)
    return checkOf('disk-space', 'unchecked', `the disk of ${memberText(name)} cannot be seen from here`, { member: name });
  const neededBytes = Math.ceil((disk.copyBytes ?? copyBytesOf(member, state)) * COPY_FACTOR) + SPARE_BYTES;
  const message = `${memberText(name)} has ${formatBytes(disk.freeBytes)} free on its disk, and the copy of its database needs ${formatBytes(neededBytes)}`;
  if (disk.freeBytes >= neededBytes) return checkOf('disk-space', 'passed', message, { member: name });
  const copies = disk.copies.map((copy) => `member/snap/${copy}`).join(', ');
  const leftover = copies === '' ? '' : `. While no defragmentation runs, you can delete ${copies} in its data directory`;
  const hint = `free ${formatBytes(neededBytes - disk.freeBytes)} on the disk of ${memberText(name)}, or enlarge it; never delete WAL files${leftover}`;
  return refusedCheck('disk-space', message, { member: name, hint });
}

/** A member can overreport its bytes in use. Without history, the live keys give an upper limit. */
function copyBytesOf({ dbSizeInUse }: MemberState, state: ClusterState): number {
  const { live } = state;
  return live?.whole === true && hasNoHistory(state) ? Math.min(dbSizeInUse, 2 * storedBytesOf(live)) : dbSizeInUse;
}

/** The other members usually have the same kind of disk, so one failure pauses the automatic defragmentation of all. */
export function diskFilled(view: View): readonly RuleCheck[] {
  const { state, members, request, noSpace } = view;
  const { ended, defrags } = state.past;
  const member = members.find(({ id }) => id === ended?.member);
  if (ended === undefined || member === undefined || (defrags[member.id]?.atMs ?? -Infinity) > ended.atMs) return [];
  // A member that has exited for an unknown reason is covered by `member-down` until it is back.
  if (member.disk !== undefined || (ended.file === undefined && !member.reachable)) return [];
  const { name } = member;
  const file = ended.file ?? 'member/snap/db.tmp.*';
  const what =
    ended.file === undefined
      ? `${memberText(name)} exited during its last defragmentation`
      : `the last defragmentation filled the disk of ${memberText(name)}`;
  const message = `${what}, and may have left ${file} behind`;
  if (request.kind !== 'routine') return [checkOf('disk-filled', isConfirmed(view) ? 'overridden' : 'warned', message, { member: name })];
  const args = noSpace.length > 0 ? ['--all', '--yes', '--no-coordinate'] : ['--member', memberArgument(name, member.id), '--yes'];
  const room = `make room for ${formatBytes(Math.max(SPARE_BYTES, member.dbSizeInUse * COPY_FACTOR))} or more`;
  const hint = `on the host of ${memberText(name)}, delete that file if it exists, and ${room}. Then run \`${command('etcd-warden', 'defrag', ...args)}\``;
  return [refusedCheck('disk-filled', `${message}; automatic defragmentation is paused`, { member: name, hint })];
}

// Rules about known bugs in etcd versions. The table of bugs is in src/etcd/known-bugs.ts.

/** Returns warnings about all members. `forbiddenFor` refuses individual members. */
function versionGates(purpose: Purpose, view: View): readonly RuleCheck[] {
  if (purpose === 'compaction') return warnings(view.members, ['compaction']);
  return purpose === 'defrag' ? [...raftSnapshotBugGates(view), ...warnings(view.members, ['defragmentation', 'recovery', 'upgrade'])] : [];
}

/** Warns about bugs that only a compaction to the latest revision triggers. */
export function newestRevisionWarnings({ members }: View): readonly RuleCheck[] {
  return warnings(members, ['newestCompaction']);
}

/** Returns one check per bug, listing all affected members. */
function warnings(members: readonly MemberState[], affected: readonly (keyof Affected)[]): readonly RuleCheck[] {
  const found = new Map<EtcdBug, MemberState[]>();
  for (const member of members.filter(({ reachable }) => reachable))
    for (const bug of bugsOf(member.version))
      if (affected.some((one) => bug.affects[one] === 'warn')) found.set(bug, [...(found.get(bug) ?? []), member]);
  return Array.from(found, ([bug, affectedMembers]) =>
    checkOf('version-hazard', 'warned', `${namesOf(affectedMembers)}: ${bugText(bug, affectedMembers[0]!.version)}`),
  );
}

export function forbiddenFor({ name, version, reachable }: MemberState, view: View): readonly RuleCheck[] {
  // The version of an unreachable member is unknown, and `member-down` already refuses.
  if (!reachable) return [];
  return bugsOf(version)
    .filter(({ affects }) => affects.defragmentation === 'forbid')
    .map((bug) =>
      unlessAllowed('version-hazard', name, bugText(bug, version), 'upgrade etcd, or take a fresh backup and accept the risk', view),
    );
}

/**
 * With etcd #20271, a member corrupts its database if it receives a raft snapshot from the leader during
 * defragmentation. Metrics show such a transfer, and a member that has just started may still need one.
 */
function raftSnapshotBugGates(view: View): readonly RuleCheck[] {
  const { restartQuietMs } = view.policy;
  const exposed = exposedMembers(view);
  const withoutMetrics = exposed.filter(({ gauges }) => gauges?.raftSnapshotInflight === undefined || gauges.startedMs === undefined);
  // With clock skew, the start time may be in the future. It then counts as a moment ago.
  const started = exposed.filter(({ gauges }) => gauges?.startedMs !== undefined && view.state.nowMs - gauges.startedMs < restartQuietMs);
  const why =
    exposed.length === 0 ? 'no voter is at risk from etcd #20271' : `etcd #20271 affects ${namesOf(exposed)}, and the metrics can be read`;
  return [
    ...(withoutMetrics.length === 0 ? [passedCheck('version-unchecked', why)] : []),
    ...withoutMetrics.map(({ name, version, gaugesError }) => {
      const text = `${bugText(bugsOf(version).find(needsQuietPeriod)!, version)}; no metrics show whether that can happen now: ${gaugesError ?? 'this version does not expose them'}`;
      return unlessAllowed('version-unchecked', name, text, 'set `maintenance.metricsUrl`, upgrade etcd, or accept the risk', view);
    }),
    ...(started.length === 0
      ? [passedCheck('restarted-lately', `no voter affected by etcd #20271 started in the last ${formatDurationShort(restartQuietMs)}`)]
      : []),
    ...started.map(({ name, version, gauges }) => {
      const startedMs = gauges!.startedMs!;
      const ago = formatDurationShort(Math.max(0, view.state.nowMs - startedMs));
      return refusedCheck(
        'restarted-lately',
        `${name} started ${ago} ago and may still receive a raft snapshot; etcd ${version} must not be defragmented during that transfer (etcd #20271); maintenance.restartQuiet is ${formatDurationShort(restartQuietMs)}`,
        { member: name, hint: 'wait, or upgrade etcd', againMs: startedMs + restartQuietMs },
      );
    }),
  ];
}

/**
 * Returns the voters affected by etcd #20271 that may receive a raft snapshot. A linearizable read shows that a voter
 * has applied everything the leader has. For NOSPACE recovery this is enough, because the cluster rejects writes until
 * recovery finishes.
 */
function exposedMembers({ up, members, recovering }: View): readonly MemberState[] {
  if (members.length === 1) return [];
  return up.filter(({ version, readMs }) => bugsOf(version).some(needsQuietPeriod) && !(recovering && readMs !== undefined));
}

function needsQuietPeriod({ affects }: EtcdBug): boolean {
  return affects.defragmentation === 'quiet';
}

function unlessAllowed(
  rule: 'version-hazard' | 'version-unchecked',
  member: string,
  text: string,
  hint: string,
  { policy }: View,
): RuleCheck {
  return policy.allowHazardousVersions
    ? checkOf(rule, 'overridden', `${memberText(member)}: ${text}; maintenance.allowHazardousVersions allows this`, { member })
    : refusedCheck(rule, `${memberText(member)}: ${text}`, { member, hint: `${hint}: \`maintenance.allowHazardousVersions: true\`` });
}
