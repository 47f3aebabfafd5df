/** Recognizes a store under another name, and a directory under another mount point. */
import { shortDigestOf } from '../config/store-locations.ts';
import type { StoreIdentity } from '../format/types.ts';
import type { Store } from '../store/types.ts';

/** @throws only when the signal aborts. If the directory cannot be read, the identity has only the address */
export async function readStoreIdentity(store: Store, cluster: string, signal: AbortSignal): Promise<StoreIdentity> {
  const directory = await store.identifyDirectory?.(cluster, { signal }).catch(() => undefined);
  signal.throwIfAborted();
  return { ...addressIdentityOf(store), ...directory };
}

/** The endpoint of a bucket is left out, because two hosts often reach one server by different URLs. */
export function addressIdentityOf({ location }: Store): StoreIdentity {
  return { address: shortDigestOf([location]) };
}

/** A client of a share sees the server's inode numbers, but often no birth times. */
export function isSameDirectory(one: StoreIdentity, other: StoreIdentity): boolean {
  if (one.inode === undefined || one.inode !== other.inode) return false;
  return one.born === undefined || other.born === undefined || one.born === other.born;
}
