/** etcd keeps the keys of a killed process until their leases expire, 30 s after the last renewal. */
import type { Cluster } from './cluster.ts';

export const LOCK = '/etcd-warden/lock';
export const LEADER = '/etcd-warden/leader/main';

/** Returns undefined if no process holds the key. */
export async function readLease(cluster: Pick<Cluster, 'etcdctl'>, key: string): Promise<string | undefined> {
  const [, lease] = /"lease":(\d+)/.exec(await cluster.etcdctl(['get', key, '--write-out=json'])) ?? [];
  return lease === undefined ? undefined : BigInt(lease).toString(16);
}

/** Attaches the key to a lease that expires after `seconds`, as if its process had been killed earlier. */
export async function shortenLease(cluster: Pick<Cluster, 'etcdctl'>, key: string, seconds: number): Promise<void> {
  const value = (await cluster.etcdctl(['get', key, '--print-value-only'])).trim();
  const [, lease] = /^lease ([0-9a-f]+) granted/.exec(await cluster.etcdctl(['lease', 'grant', String(seconds)]))!;
  await cluster.etcdctl(['put', key, value, `--lease=${lease}`]);
}

/** Writes the lock as a live process would. */
export async function occupyLock(cluster: Pick<Cluster, 'etcdctl'>, holder: string): Promise<void> {
  const [, lease] = /^lease ([0-9a-f]+) granted/.exec(await cluster.etcdctl(['lease', 'grant', '600']))!;
  await cluster.etcdctl(['put', LOCK, holder, `--lease=${lease}`]);
}

/** Simulates immediate lease expiry, which deletes the key. */
export async function expireLease(cluster: Pick<Cluster, 'etcdctl'>, ...keys: readonly string[]): Promise<void> {
  for (const key of keys) {
    const lease = await readLease(cluster, key);
    // The lease may have just expired.
    if (lease !== undefined) await cluster.etcdctl(['lease', 'revoke', lease]).catch(() => undefined);
  }
}
