/** Rules about known bugs in etcd versions. The table of bugs is in src/etcd/known-bugs.ts. */
import { formatDurationShort } from '../../util/units.ts';
import { type Affected, bugsOf, bugText, type EtcdBug } from '../../etcd/known-bugs.ts';
import { checkOf, passedCheck, refusedCheck, type RuleCheck, type Purpose } from './check.ts';
import type { MemberState } from './types.ts';
import { namesOf, type View } from './view.ts';
import { memberText } from '../../util/names.ts';

/** Returns warnings about all members. `forbiddenFor` refuses individual members. */
export function versionGates(purpose: Purpose, view: View): readonly RuleCheck[] {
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
