/** Reads etcd's auto-compaction settings: from the members' command lines, and from a member that runs on this host. */
import { fetchJson } from '../../etcd/client/http-json.ts';
import { goDuration } from '../../etcd/log/values.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { configFileOf, givenSettings, type UsedSettings, settingOf } from '../../platform/settings.ts';
import { HOUR_MS } from '../../util/units.ts';
import type { ClusterState } from '../planner/types.ts';
import { findLocalMembers } from './local-members.ts';

type AutoCompaction = ClusterState['autoCompaction'];

/**
 * Only the leader compacts, but any member can become the leader. So one member with a retention counts for all.
 * @throws only when the signal aborts
 */
export async function readAutoCompaction(access: ClusterAccess, view: ClusterView, signal: AbortSignal): Promise<AutoCompaction> {
  const [local, remote] = await Promise.all([
    findLocalMembers(view, access.endpoints, signal),
    Promise.all(view.members.map(async ({ status }) => status && fetchFlags(access, status.endpoint, signal))),
  ]);
  const found = view.members.map(({ id, status }, index) => {
    const used = local.get(id) ?? remote[index];
    return used && autoCompactionOf(used, status?.version ?? '');
  });
  return found.find((each) => typeof each === 'object') ?? found.find((each) => each === 'off');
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
  const retention = settingOf(used, 'auto-compaction-retention') ?? '';
  if (retention === '') return used.complete ? 'off' : undefined;
  if (!/^\+?[\d.]/.test(retention)) return undefined;
  const isNumber = /^\+?\d+$/.test(retention);
  const ms = isNumber ? Number(retention) * HOUR_MS : goDuration(retention);
  if (ms === 0) return 'off';
  const mode = modeOf(used, version);
  // Without a mode, etcd reads a number as 0. With a duration, it does not start.
  if (mode === undefined) return 'off';
  if (mode !== 'revision') return { ms };
  // etcd takes the nanoseconds of a duration for revisions, so it never compacts.
  return isNumber ? { revisions: Number(retention) } : 'off';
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
