/** Decides whether etcd would start and work after a restart. Pure. */
import type { DatabaseFacts } from '../../data-dir/database-facts.ts';
import type { SettingChange } from '../../platform/service/settings-text.ts';
import { findValueProblem } from '../../platform/service/config-values.ts';
import type { StartObstacle } from '../../platform/start/types.ts';
import { neededRelease } from '../../platform/start/version.ts';
import { maximum } from '../../util/arrays.ts';
import { formatBytes } from '../../util/units.ts';
import { fillsQuota } from '../../platform/quota-setting.ts';
import { gate, type MemberGate } from '../rules.ts';
import type { RestartFacts } from './gates.ts';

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
