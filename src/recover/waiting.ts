/** Waits until the other members have stopped. */
import { WardenError } from '../errors.ts';
import { openMaintenanceClient } from '../etcd/kv/maintenance-client.ts';
import { recoveringKey } from '../etcd/kv/own-keys.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import { refused } from '../restore/errors.ts';
import { withTimeout } from '../util/timeouts.ts';
import { formatDurationShort } from '../util/units.ts';
import { wait } from '../util/waiting.ts';
import type { RecoverContext } from './context.ts';
import { hasStoppedHost, type Journal, retireJournal } from './journal.ts';
import { joinCommandOf, locationOf } from './next-steps.ts';
import { AddressProbe, isRunning, listedOf, othersOf } from './old-cluster.ts';
import type { OldMember } from './types.ts';

const POLL_MS = 500;
const KEY_TIMEOUT_MS = 3_000;

/**
 * Also probes the members that were off at the question, which may have been long ago.
 * @param flags those that a command on another host needs
 * @param running the names of the members that must be seen to have stopped
 * @returns the names of the members that it waited for
 * @throws WardenError `timeout`; `refused` if the cluster has regained its quorum
 */
export async function waitForOthers(
  journal: Journal,
  { flags, running }: { readonly flags: readonly string[]; readonly running: readonly string[] },
  context: RecoverContext,
): Promise<string[]> {
  const { member } = journal;
  const { clusters, lost, named, hadQuorum } = journal.rebuild!;
  const { clusterId } = clusters[0]!;
  if (othersOf(clusters).length === 0) return [];
  const awaited = new Set(running.filter((name) => !lost.includes(name)));
  const printed = new Set<string>();
  const deadlineMs = performance.now() + context.waitMs;
  for (let watched = othersOf(clusters); ;) {
    const probe = new AddressProbe(member, context);
    const { members } = await probe.describe(clusterId, watched.map(listedOf));
    const hasLeader = (await probe.sight([])).some((each) => each.clusterId === clusterId && (each.status?.leader ?? 0n) !== 0n);
    if (hasLeader && named === '' && !hadQuorum) {
      if (hasStoppedHost(journal))
        throw refused(
          'the old cluster has a quorum again, and may have newer data',
          'to keep that cluster, undo the recovery. To give it up, first stop its members with `recover --join`',
        );
      await retireJournal(journal);
      throw refused(
        'the cluster has a quorum again, so nothing was changed',
        'run `etcd-warden recover --undo` on the hosts that have stopped',
      );
    }
    for (const other of members.filter(isRunning)) awaited.add(other.name);
    // A host that falls silent may only be cut off.
    watched = members.filter(({ name, state }) => awaited.has(name) && state !== 'stopped' && state !== 'replaced');
    if (watched.length === 0) return [...awaited];
    const unprinted = watched.filter(({ name }) => !printed.has(name));
    if (unprinted.length > 0) {
      if (hasLeader) await announce(await probe.accessTo(clusterId), clusterId!, context);
      context.print(instructionsFor(unprinted, journal, flags));
    }
    for (const { name } of unprinted) printed.add(name);
    const names = watched.map(({ name }) => name);
    if (performance.now() > deadlineMs)
      throw new WardenError('timeout', `${names.join(', ')} did not stop within ${formatDurationShort(context.waitMs)}`, {
        hint: `${hasStoppedHost(journal) ? 'etcd stays stopped' : 'nothing was changed'} on this host. Run the same command again to keep waiting; if a host is off by now, add --lost ${names.join(',')}`,
      });
    context.progress({ step: 'stop-others', message: `waiting until ${names.join(', ')} ${names.length === 1 ? 'has' : 'have'} stopped` });
    await wait(POLL_MS, context.signal);
  }
}

function instructionsFor(others: readonly OldMember[], { member }: Journal, flags: readonly string[]): string {
  const lines = others.flatMap((other) => [`on ${locationOf(other)}:`, `    ${joinCommandOf(member, other, flags)}`]);
  return ['', 'Run this on the other hosts now. It stops the member there, and joins it to the new cluster later.', '', ...lines, ''].join(
    '\n',
  );
}

/** Lets `--join` tell a new recovery from a repeated command. Under an alarm etcd rejects the write, and `--join` needs none. */
async function announce(
  access: ClusterAccess | undefined,
  clusterId: string,
  { cluster: { keyPrefix }, signal }: RecoverContext,
): Promise<void> {
  if (access === undefined) return;
  const client = openMaintenanceClient(access, { keyPrefix });
  await withTimeout(KEY_TIMEOUT_MS, signal, (limited) => client.writeKey(recoveringKey(keyPrefix), clusterId, limited))
    .catch(() => undefined)
    .finally(() => client.close());
}

/** Whether a recovery of this cluster has waited for its members. A restored database can carry the key of an earlier cluster. */
export async function isAnnounced(access: ClusterAccess, clusterId: string, { cluster, signal }: RecoverContext): Promise<boolean> {
  const client = openMaintenanceClient(access, { keyPrefix: cluster.keyPrefix });
  try {
    return (await client.readKey(recoveringKey(cluster.keyPrefix), signal)) === clusterId;
  } finally {
    client.close();
  }
}
