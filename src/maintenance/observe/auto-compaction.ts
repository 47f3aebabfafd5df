/** Reads etcd's auto-compaction settings: from the members' command lines, and from a member that runs on this host. */
import { fetchJson } from '../../etcd/client/http-json.ts';
import { hex } from '../../etcd/ids.ts';
import { goDuration } from '../../etcd/log/values.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { configFileOf, givenSettings, type UsedSettings, settingOf } from '../../platform/settings.ts';
import { HOUR_MS } from '../../util/units.ts';
import type { ClusterState, IgnoredRetention } from '../planner/types.ts';
import { findLocalMembers } from './local-members.ts';

const RETENTION = 'auto-compaction-retention';
const PLAIN_NUMBER = /^\+?\d+$/;

type AutoCompaction = ClusterState['autoCompaction'];

type Retentions = Pick<ClusterState, 'autoCompaction' | 'isRetentionRecorded' | 'ignoredRetention'>;

interface MemberSettings {
  readonly id: string;
  /** Undefined if the member does not respond. */
  readonly version: string | undefined;
  readonly used: UsedSettings | undefined;
}

/** @throws only when the signal aborts */
export async function readAutoCompaction(
  access: ClusterAccess,
  view: ClusterView,
  remembered: IgnoredRetention | undefined,
  signal: AbortSignal,
): Promise<Retentions> {
  const [local, remote] = await Promise.all([
    findLocalMembers(view, access.endpoints, signal),
    Promise.all(view.members.map(async ({ status }) => status && fetchFlags(access, status.endpoint, signal))),
  ]);
  const members = view.members.map(({ id, status }, index) => ({
    id: hex(id),
    version: status?.version,
    used: local.launches.get(id) ?? remote[index],
  }));
  return retentionsOf(members, remembered);
}

/**
 * Only the leader compacts, but any member can become the leader. So one member with a retention counts for all.
 * @param remembered counts until the settings of its member are seen again
 */
export function retentionsOf(members: readonly MemberSettings[], remembered: IgnoredRetention | undefined): Retentions {
  const applied = members.map(({ used, version = '' }) => used && autoCompactionOf(used, version));
  const ignored = members.flatMap(({ id, used, version }, index): IgnoredRetention[] => {
    const isSeen = used !== undefined && version !== undefined && applied[index] !== undefined;
    if (!isSeen) return remembered?.member === id ? [remembered] : [];
    const ms = modeOf(used, version) === undefined ? retentionMsOf(settingOf(used, RETENTION) ?? '') : 0;
    return ms > 0 ? [{ member: id, ms }] : [];
  });
  const isRetentionRecorded = members.some(({ used }, index) => typeof applied[index] === 'object' && hasRecordedRetention(used));
  return {
    autoCompaction: applied.find((each) => typeof each === 'object') ?? applied.find((each) => each === 'off'),
    isRetentionRecorded,
    ignoredRetention: ignored.toSorted((a, b) => b.ms - a.ms)[0],
  };
}

/** Of the settings that the record completes, only flags come from the running process. With a file, etcd ignores them. */
function hasRecordedRetention(used: UsedSettings | undefined): boolean {
  if (used?.isRecorded !== true) return false;
  const hasFlag = used.settings.some(({ name, source }) => name === RETENTION && source === 'flag');
  return !hasFlag || configFileOf(used.settings) !== undefined;
}

/** Go's expvar page shows the command line, but neither the environment nor a configuration file. */
async function fetchFlags(access: ClusterAccess, endpoint: string, signal: AbortSignal): Promise<UsedSettings> {
  const response = await fetchJson(access, endpoint, '/debug/vars', { timeoutMs: access.requestTimeoutMs, signal });
  const { cmdline } = Object(response?.body) as { readonly cmdline?: unknown };
  const args = Array.isArray(cmdline) ? cmdline.filter((arg) => typeof arg === 'string') : [];
  return { settings: givenSettings(args, []), complete: false };
}

/** Follows parseCompactionRetention in etcd's embed/etcd.go: a plain number means hours, or revisions in that mode. */
export function autoCompactionOf(used: UsedSettings, version: string): AutoCompaction {
  const retention = settingOf(used, RETENTION) ?? '';
  if (retention === '') return used.complete ? 'off' : undefined;
  if (!/^\+?[\d.]/.test(retention)) return undefined;
  const ms = retentionMsOf(retention);
  if (ms === 0) return 'off';
  const mode = modeOf(used, version);
  // Without a mode, etcd reads a number as 0. With a duration, it does not start.
  if (mode === undefined) return 'off';
  if (mode !== 'revision') return { ms };
  // etcd takes the nanoseconds of a duration for revisions, so it never compacts.
  return PLAIN_NUMBER.test(retention) ? { revisions: Number(retention) } : 'off';
}

function retentionMsOf(retention: string): number {
  return PLAIN_NUMBER.test(retention) ? Number(retention) * HOUR_MS : goDuration(retention);
}

/** Before 3.6, `periodic` is only the default of the flag. A configuration file has no default, and an empty flag clears it. */
function modeOf(used: UsedSettings, version: string): string | undefined {
  const name = 'auto-compaction-mode';
  const given = settingOf(used, name) ?? '';
  if (given !== '') return given;
  const isBefore36 = /^3\.[0-5]\./.test(version);
  const usesFile = configFileOf(used.settings) !== undefined;
  // etcd ignores an empty environment variable.
  const hasEmptyFlag = used.settings.some((setting) => setting.name === name && setting.source === 'flag');
  return isBefore36 && (usesFile || hasEmptyFlag) ? undefined : 'periodic';
}
