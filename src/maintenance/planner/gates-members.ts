/** Rules about the state of the members, and about tasks that other clients run on them. */
import { BLOCKED_HINT, isLeftBehind, MAX_LAG } from '../../etcd/cluster/voters.ts';
import { memberText } from '../../util/names.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { MemberGauges, MemberState } from './types.ts';
import {
  asWarning,
  checkOf,
  isRefused,
  lagOf,
  mayBeDefragmenting,
  memberCommand,
  namesOf,
  passedCheck,
  type Purpose,
  refusedCheck,
  type RuleCheck,
  type View,
  whyDegraded,
} from './view.ts';

interface GaugeRule {
  readonly rule: RuleCheck['rule'];
  readonly gauge: Exclude<keyof MemberGauges, 'startedMs'>;
  readonly refusal: (name: string) => string;
  readonly pass: string;
  readonly hint: string;
}

const DEFRAG_INFLIGHT: GaugeRule = {
  rule: 'defrag-inflight',
  gauge: 'defragInflight',
  refusal: (name) => `${memberText(name)} is being defragmented`,
  pass: 'no member is being defragmented',
  hint: 'wait: etcd cannot cancel a defragmentation',
};
const FOREIGN_SNAPSHOT: GaugeRule = {
  rule: 'foreign-snapshot',
  gauge: 'snapshotStreams',
  refusal: (name) =>
    `another client is reading a snapshot from ${memberText(name)}; defragmentation would block ${memberText(name)} until that finishes`,
  pass: 'no client is reading a snapshot',
  hint: 'wait, or find and stop that client',
};
const FOREIGN_HASH: GaugeRule = {
  rule: 'foreign-hash',
  gauge: 'hashCalls',
  refusal: (name) => `another client has requested a hash from ${memberText(name)}, which blocks writes on ${memberText(name)}`,
  pass: 'no client is requesting a hash',
  hint: 'wait; if this happens often, look for a monitoring script',
};
const RAFT_SNAPSHOT: GaugeRule = {
  rule: 'raft-snapshot',
  gauge: 'raftSnapshotInflight',
  refusal: (name) => `${memberText(name)} is sending or receiving a raft snapshot`,
  pass: 'no member is sending a raft snapshot',
  hint: 'wait until the transfer finishes',
};

/** Checks for tasks that are running on the members. Only metrics show them. */
export function taskGates(purpose: Purpose, view: View): readonly RuleCheck[] {
  const defrag = gaugeRule(DEFRAG_INFLIGHT, view);
  if (purpose === 'disarm' || purpose === 'orphans') return defrag;
  const snapshots = gaugeRule(FOREIGN_SNAPSHOT, view);
  const hashes = gaugeRule(FOREIGN_HASH, view);
  // A snapshot only delays the reuse of the space that a compaction frees. NOSPACE recovery waits for it to finish (nospace-recovery.ts).
  if (purpose === 'compaction') return [...defrag, ...[...snapshots, ...hashes].map(asWarning)];
  // NOSPACE recovery skips only the member that is being read (defragmentation.ts).
  const snapshotChecks = view.recovering ? snapshots.map(asWarning) : snapshots;
  return [...defrag, ...snapshotChecks, ...hashes];
}

function gaugeRule({ rule, gauge, refusal, pass, hint }: GaugeRule, { members }: View): readonly RuleCheck[] {
  // A member that is being defragmented appears to be down, but it still serves its metrics.
  const busy = members.filter(({ gauges }) => Number(gauges?.[gauge] ?? 0) > 0);
  if (busy.length > 0) return busy.map(({ name }) => refusedCheck(rule, refusal(name), { member: name, hint }));
  const withoutMetric = members.filter(({ reachable, gauges }) => reachable && gauges?.[gauge] === undefined);
  if (withoutMetric.length === 0) return [passedCheck(rule, pass)];
  const error = withoutMetric.find(({ gaugesError }) => gaugesError !== undefined)?.gaugesError;
  return [checkOf(rule, 'unchecked', `could not be checked on ${namesOf(withoutMetric)}: ${error ?? 'the metrics do not show it'}`)];
}

/** Checks that there is a leader, and that all members are up, responsive and up to date. */
export function healthGates(purpose: Purpose, view: View): readonly RuleCheck[] {
  const always = [...leader(view), ...down(purpose, view)];
  if (purpose === 'disarm' || purpose === 'orphans') return always;
  const health = [...eachVoter(view, slow), ...eachVoter(view, lagging)];
  // A lagging member compacts later, when it applies that raft entry.
  if (purpose === 'compaction') return [...always, ...health.map(asWarning)];
  return [...always, ...health, ...learners(view), ...gaugeRule(RAFT_SNAPSHOT, view)];
}

function leader({ up, members, leader: agreed }: View): readonly RuleCheck[] {
  const reported = [...new Set(up.map((member) => member.leader))].sort();
  if (reported.every((id) => id === '')) {
    const message = up.length === 0 ? 'no voter responds' : 'no voter reports a leader';
    return [refusedCheck('no-quorum', message, { hint: 'start enough members to restore quorum' })];
  }
  const quorum = passedCheck('no-quorum', 'there is a leader');
  const terms = [...new Set(up.map(({ raftTerm }) => String(raftTerm)))].sort();
  if (agreed !== undefined && terms.length === 1)
    return [quorum, passedCheck('leader-unclear', `all voters report ${memberText(agreed.name)} as the leader, in term ${terms[0]}`)];
  const names = reported.map((id) => members.find((member) => member.id === id)?.name ?? (id === '' ? 'none' : id));
  const message = `voters report different leaders or terms: leader ${names.join(', ')}; term ${terms.join(', ')}`;
  return [quorum, refusedCheck('leader-unclear', message, { hint: 'wait until the election finishes' })];
}

function down(purpose: Purpose, view: View): readonly RuleCheck[] {
  const members = view.members.filter((member) => view.down.includes(member) || (member.reachable && member.unknown !== undefined));
  if (members.length === 0) return [passedCheck('member-down', 'every voter responds')];
  return members.map((member) => {
    const { name, unknown } = member;
    // Only an operator can know that an unknown member is down, and confirms it with --degraded.
    if (unknown !== undefined && (unknown.isRunning || !view.degraded)) {
      const text = `${memberText(name)} ${unknown.message}`;
      if (purpose === 'compaction' || purpose === 'orphans') return checkOf('member-down', 'warned', text, { member: name });
      return refusedCheck('member-down', text, { member: name, hint: unknown.hint });
    }
    if (member.neverStarted && !view.degraded) return neverStarted(purpose, member, view);
    const message = `${memberText(name)} ${member.partitioned === true ? 'is cut off from its peers' : 'does not respond'}: ${member.error ?? 'reason unknown'}`;
    if (purpose === 'compaction' || purpose === 'orphans') return checkOf('member-down', 'warned', message, { member: name });
    if (member.partitioned === true && !member.stopped && !view.degraded) return mayBePartitioned(member, message, view);
    if (view.degraded && mayBeDefragmenting(member)) {
      return refusedCheck(
        'member-down',
        `${message}; it accepts connections, so it may be blocked by a defragmentation, and a second one must not start`,
        {
          member: name,
          hint: 'wait until it responds, or stop its process; readable metrics (`maintenance.metricsUrl`) would show whether it is being defragmented',
        },
      );
    }
    if (view.degraded && purpose === 'defrag' && exitedDuringDefrag(member, view)) {
      return refusedCheck('member-down', `${message}; it exited during defragmentation, and the next member could fail the same way`, {
        member: name,
        hint: ({ all }) =>
          `check its log for the cause, such as a full disk. Fix that on all members, and ${memberDownHint(member, view, all)}`,
      });
    }
    if (view.degraded) {
      const unknown = purpose === 'disarm' ? '; its size is unknown, so it may raise NOSPACE again when it returns' : '';
      return checkOf('member-down', 'overridden', `${message}; ${whyDegraded(view)}${unknown}`, { member: name });
    }
    return refusedCheck('member-down', message, { member: name, hint: ({ all }) => memberDownHint(member, view, all) });
  });
}

/** The voter may also have just started, so a round waits for a moment. */
function mayBePartitioned(member: MemberState, message: string, view: View): RuleCheck {
  const willAllBeDown = view.down.every(({ stopped, partitioned }) => stopped || partitioned === true);
  const goesOn = view.recovering && view.request.kind === 'routine' && willAllBeDown;
  const recovery = `after ${formatDurationShort(PARTITION_CERTAIN_MS)} in this state, it counts as down, and NOSPACE recovery continues without it`;
  return refusedCheck('leader-unclear', message, {
    member: member.name,
    hint: goesOn ? recovery : ({ all }) => `unless it has just started, ${memberDownHint(member, view, all)}`,
  });
}

/** If so, defragmentation is the likely cause, and the other members have the same data, etcd version and kind of disk. */
function exitedDuringDefrag({ id }: MemberState, { state: { past } }: View): boolean {
  return past.ended?.member === id && past.ended.atMs > (past.defrags[id]?.atMs ?? -Infinity);
}

/** Replacement is not suggested while another member is down or joining, because it would be refused. */
function memberDownHint(member: MemberState, view: View, all: string | undefined): string {
  const { name, partitioned, gauges } = member;
  if (gauges?.defragInflight === true) return DEFRAG_INFLIGHT.hint;
  if (mayBeDefragmenting(member)) return `${BLOCKED_HINT}. Otherwise, restart ${memberText(name)}`;
  const { members, down, noSpace } = view;
  const isReplaceable = down.length === 1 && members.every(({ voter, neverStarted }) => voter && !neverStarted);
  const replace = isReplaceable ? `, or replace it: ${memberCommand('replace', member, view)}` : '';
  const recovery = `; NOSPACE recovery then continues${all === undefined ? '' : `. Or recover without it, although each defragmentation may pause the cluster: ${all}`}`;
  const remedy =
    partitioned === true ? `restore the network between ${memberText(name)} and the peer ports of the others` : `start ${memberText(name)}`;
  return `${remedy}${replace}${noSpace.length > 0 ? recovery : ''}`;
}

/** This voter counts toward quorum, but it has no data, so it cannot be too full. */
function neverStarted(purpose: Purpose, member: MemberState, view: View): RuleCheck {
  const { name } = member;
  const message = `the voter ${memberText(name)} was added but never started`;
  if (purpose !== 'defrag') return checkOf('member-down', 'warned', message, { member: name });
  return refusedCheck('member-down', `${message}, and it counts toward quorum`, {
    member: name,
    hint: view.down.length === 1 ? `start it, or remove it: ${memberCommand('remove', member, view)}` : 'start it',
  });
}

/** Returns the per-member refusals of a rule, or a single passed check. */
function eachVoter(view: View, rule: (member: MemberState, view: View) => RuleCheck): readonly RuleCheck[] {
  const checks = view.up.map((member) => rule(member, view));
  const refusals = checks.filter(isRefused);
  return refusals.length > 0 ? refusals : checks.slice(0, 1);
}

function slow({ name, readMs, error }: MemberState): RuleCheck {
  if (readMs !== undefined) return passedCheck('member-slow', 'every voter that is up serves a linearizable read');
  return refusedCheck('member-slow', `${memberText(name)} failed a linearizable read: ${error ?? 'timed out'}`, {
    member: name,
    hint: 'it may be blocked, starting, or partitioned from the other members',
  });
}

function lagging(member: MemberState, view: View): RuleCheck {
  const lag = lagOf(member, view);
  if (lag <= MAX_LAG) return passedCheck('member-lagging', `no voter is more than ${MAX_LAG} raft entries behind`);
  return refusedCheck('member-lagging', `${memberText(member.name)} is ${lag} raft entries behind, and the limit is ${MAX_LAG}`, {
    member: member.name,
    hint: 'wait until it has caught up',
  });
}

function learners(view: View): readonly RuleCheck[] {
  const behind = view.members.filter(
    (member) => !member.voter && !member.neverStarted && (!member.reachable || lagOf(member, view) > MAX_LAG),
  );
  if (behind.length === 0) return [passedCheck('learner-catching-up', 'no learner is catching up')];
  return behind.map((member) => {
    const { name, reachable, unknown } = member;
    const message = `the learner ${memberText(name)} ${reachable ? `is ${lagOf(member, view)} raft entries behind` : (unknown?.message ?? 'does not respond')}`;
    // The learner may never return, and the cluster rejects writes until recovery finishes.
    if (view.recovering && !reachable) return checkOf('learner-catching-up', 'warned', message, { member: name });
    return refusedCheck('learner-catching-up', message, {
      member: name,
      hint: unknown?.hint ?? 'wait until it has caught up and promote it, or remove it',
    });
  });
}

// A voter that is cut off from its peers still responds to Status, with the size and the revision that it had then. It
// adds nothing to the quorum, and applies no compaction. Maintenance treats it like a member that does not respond.

/** No election takes this long while the other voters have a leader. */
export const PARTITION_CERTAIN_MS = 30_000;

/**
 * Returns the voters that do not follow the leader, if another voter proves the quorum with a linearizable read.
 * Counting responses would fail through a tunnel.
 */
export function partitionedAmong(members: readonly MemberState[]): MemberState[] {
  const voters = members.filter(({ voter, reachable }) => voter && reachable);
  const inQuorum = voters.filter(({ readMs }) => readMs !== undefined);
  const others = voters.filter(({ readMs }) => readMs === undefined);
  return others.filter((voter) => isLeftBehind(voter, inQuorum, ({ leader }) => leader !== ''));
}

export function withoutPartitioned(members: readonly MemberState[], partitionedMsOf: (id: string) => number): readonly MemberState[] {
  const partitioned = partitionedAmong(members);
  return members.map((member) => (partitioned.includes(member) ? disregarded(member, partitionedMsOf(member.id)) : member));
}

function disregarded(member: MemberState, partitionedMs: number): MemberState {
  const isCertain = partitionedMs >= PARTITION_CERTAIN_MS;
  const duration = isCertain ? `for ${formatDurationShort(partitionedMs)} ` : '';
  return {
    ...member,
    reachable: false,
    partitioned: true,
    stopped: isCertain,
    compacting: false,
    error: `it has not followed a leader ${duration}while the other voters have quorum`,
    dbSize: 0,
    dbSizeInUse: 0,
  };
}
