/** Decides whether the etcd of this host may be restarted, and whether it would start afterwards. Pure. */
import type { DatabaseFacts } from '../../data-dir/database-facts.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { countText, hasMajority, healthyOf, isHealthy, isUnknown, majority, votersOf } from '../../etcd/cluster/voters.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { fillsQuota } from '../../platform/quota-setting.ts';
import { findValueProblem } from '../../platform/service/config-values.ts';
import type { SettingChange } from '../../platform/service/settings-text.ts';
import type { StartObstacle } from '../../platform/start/types.ts';
import { neededRelease } from '../../platform/start/version.ts';
import { maximum } from '../../util/values.ts';
import { formatBytes } from '../../util/units.ts';
import { gate, type MemberGate } from '../rules.ts';

export interface RestartFacts {
  /** Such as `etcd.service`. */
  readonly label: string;
  /** The error if no member could be queried. */
  readonly view: ClusterView | Error;
  /** Undefined if the view does not show this host's member. */
  readonly own: Member | undefined;
  /** Whether its peer port responds, so that it may be part of a quorum. */
  readonly isServing: boolean;
  /** Whether the next start would have `--force-new-cluster`. */
  readonly forcesNewCluster: boolean;
  /** Why the next start would not find the member's data. */
  readonly dataProblem: string | undefined;
  /** What keeps etcd stopped on purpose. */
  readonly hold: string | undefined;
  /** Why this user cannot stop etcd. */
  readonly obstacle: string | undefined;
}

/** The verdict `overridden` needs a confirmation. */
export function restartGates(facts: RestartFacts): MemberGate[] {
  const { label, forcesNewCluster, dataProblem, hold, obstacle } = facts;
  const refusal = (rule: MemberGate['rule'], message: string | false | undefined, hint: string): MemberGate[] =>
    message ? [gate(rule, 'refused', message, { hint })] : [];
  const forcedStart = forcesNewCluster && `${label} has --force-new-cluster: a start would remove all other members from its data`;
  return [
    ...refusal('start-settings', forcedStart, 'add --set force-new-cluster= to remove it'),
    ...refusal('wrong-data', dataProblem, '`etcd-warden doctor` shows what to do'),
    ...refusal('change-under-way', hold, 'finish the recovery, replacement or restore that stopped it; `etcd-warden doctor` shows how'),
    ...refusal('out-of-reach', obstacle, 'fix that, and run this command as root'),
    quorumGate(facts),
  ];
}

function quorumGate({ label, view, own, isServing }: RestartFacts): MemberGate {
  if (view instanceof Error || own === undefined) {
    const why = view instanceof Error ? view.message : `the members of cluster ${view.cluster} do not include it`;
    return isServing
      ? gate('quorum-after', 'overridden', `${label} is running, and a quorum may depend on it: ${why}`)
      : gate('quorum-after', 'passed', `${label} does not respond, so no quorum depends on it`);
  }
  // A member whose client port is unreachable still votes.
  const isVoting = !own.learner && (isHealthy(own) || isServing);
  if (!isVoting || (!view.quorum && !hasMajority(view.members))) return gate('quorum-after', 'passed', 'no working quorum depends on it');
  const [others, voters] = [healthyOf(view).filter(({ id }) => id !== own.id).length, votersOf(view).length];
  const count = `without it, ${countText(others, voters)}`;
  if (others >= majority(voters)) return gate('quorum-after', 'passed', count);
  // While TLS is turned on host by host, the members with the other scheme cannot be queried.
  const unknown = votersOf(view).filter((member) => member.id !== own.id && isUnknown(member, view));
  const message =
    others + unknown.length >= majority(voters)
      ? `the cluster may be unavailable until ${label} is back: ${count}; ${unknown.map(labelOf).join(', ')} cannot be queried from this host`
      : `the cluster is unavailable until ${label} is back: ${count}`;
  return gate('quorum-after', 'overridden', message);
}

/** What is unknown is undefined, and refuses nothing. */
export interface NextStart {
  readonly obstacles: readonly StartObstacle[];
  readonly version: string | undefined;
  readonly database: DatabaseFacts | undefined;
  readonly quota: number | undefined;
  readonly formerQuota: number;
}

type Restarted = Pick<RestartFacts, 'label' | 'view' | 'own'>;

export function startGates(member: Restarted, changes: readonly SettingChange[], start: NextStart): MemberGate[] {
  const invalid = changes.flatMap(({ flag, value }) => (value === undefined ? [] : (findValueProblem(flag, value) ?? [])));
  if (invalid.length > 0) return invalid.map((message) => gate('start-settings', 'refused', message, { hint: 'correct --set' }));
  return [...obstacleGates(start), ...versionGates(member, start), ...quotaGates(member, start)];
}

function obstacleGates({ obstacles, database }: NextStart): MemberGate[] {
  const hasPeers = database?.members.length !== 1;
  // A restart resets the unit's failures.
  const remaining = obstacles.filter(({ code }) => code !== 'unit-start-limit');
  return remaining.map(({ blocks, message, hint }) => {
    const isFatal = blocks === 'start' || (blocks === 'peers' && hasPeers);
    return gate('start-settings', isFatal ? 'refused' : 'warned', `at the next start, ${message}`, { hint });
  });
}

function versionGates({ label }: Restarted, { version, database }: NextStart): MemberGate[] {
  const needed = neededRelease(version, [database?.release]);
  if (needed === undefined) return [];
  const message = `${label} would start etcd ${version}, but its data is from etcd ${needed}`;
  return [gate('start-settings', 'refused', message, { hint: `install etcd ${needed} again` })];
}

/** One member above its quota raises NOSPACE for all. A cluster that is full already must stay able to restart its members. */
function quotaGates(member: Restarted, { quota, formerQuota, database }: NextStart): MemberGate[] {
  const { view } = member;
  const bytes = expectedBytesOf(member, database);
  if (quota === undefined || !fillsQuota(bytes, quota)) return [];
  const sizes = `the quota would be ${formatBytes(quota)}, and the database has ${formatBytes(bytes)}`;
  const hint = `quota-backend-bytes is in bytes: choose ${2 * bytes} or more, or first shrink the database with \`etcd-warden defrag\``;
  const hasRoomNow = !(view instanceof Error) && view.alarms.every(({ type }) => type !== 'NOSPACE');
  const doesHarm = bytes >= quota && (quota !== formerQuota || hasRoomNow);
  if (!doesHarm) return [gate('start-settings', 'warned', sizes, { hint })];
  return [gate('start-settings', 'refused', `${sizes}, so the whole cluster would reject writes with NOSPACE`, { hint })];
}

/** A member that is down has yet to receive what the others have. */
function expectedBytesOf({ view, own }: Restarted, database: DatabaseFacts | undefined): number {
  if (own?.status !== undefined) return own.status.dbSize;
  const members = view instanceof Error || own === undefined ? [] : view.members;
  return maximum([database?.bytes ?? 0, ...members.map(({ status }) => status?.dbSizeInUse ?? 0)]);
}
