/** Reads the logins of the running members that a restore replaces. What cannot be read is a result, not an error. */
import { dialable } from '../../backup/succession/member-responses.ts';
import { asError } from '../../errors.ts';
import { fetchLogins } from '../../etcd/client/logins.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { LoginCopy } from './changes.ts';

const PROBE_TIMEOUT_MS = 10_000;
/** Without a quorum, the first call waits this long. */
const LIST_TIMEOUT_MS = 5_000;

export interface RunningMembers {
  readonly access: ClusterAccess;
  /** Members may have advertised them, so the rule for advertised addresses applies. */
  readonly endpoints: readonly string[];
  /** Whatever else responds at an endpoint is not replaced. */
  readonly clusterIds: readonly string[];
  /** Set if that is known already. */
  readonly lacksQuorum?: boolean;
}

/**
 * Every member is probed, because one may lag.
 * @param hasSourceUsers if false, a cluster without authentication gets no request that adds a raft entry
 * @throws only when the signal aborts
 */
export async function readRunningLogins(
  running: RunningMembers,
  hasSourceUsers: boolean,
  signal: AbortSignal,
): Promise<LoginCopy | undefined> {
  const { access } = running;
  const endpoints = running.endpoints.flatMap((url) => (access.endpoints.includes(url) ? url : (dialable(access, url) ?? [])));
  const probed = await Promise.all([...new Set(endpoints)].map((endpoint) => probeMember(running, endpoint, signal)));
  const members = probed.filter((each) => each !== undefined);
  const chosen = members.find(({ isEnabled }) => isEnabled) ?? members[0];
  if (chosen === undefined) return undefined;

  const { endpoint, isEnabled } = chosen;
  const copy = { name: `the running cluster at ${endpoint}`, isEnabled, logins: undefined };
  if (!isEnabled && !hasSourceUsers) return copy;
  if (running.lacksQuorum === true) return { ...copy, reason: 'it has no quorum' };
  try {
    const logins = await withTimeout(LIST_TIMEOUT_MS, signal, (limited) =>
      withMember(access, endpoint, (client) => fetchLogins(client, isEnabled, limited)),
    );
    return { ...copy, logins };
  } catch (error) {
    signal.throwIfAborted();
    return { ...copy, reason: asError(error).message };
  }
}

async function probeMember(
  { access, clusterIds }: RunningMembers,
  endpoint: string,
  signal: AbortSignal,
): Promise<{ readonly endpoint: string; readonly isEnabled: boolean } | undefined> {
  try {
    return await withTimeout(PROBE_TIMEOUT_MS, signal, (limited) =>
      withMember(access, endpoint, async (client) => {
        const { clusterId } = await client.identity(limited);
        return clusterIds.includes(hex(clusterId)) ? { endpoint, isEnabled: await client.hasAuthentication(limited) } : undefined;
      }),
    );
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}
