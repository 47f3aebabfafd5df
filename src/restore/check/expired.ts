/**
 * Distinguishes lease expirations from client writes. A restore restarts the TTL of every lease, and Kubernetes has
 * leases of a few seconds. Each expiration increases the revision. After that, etcd before 3.4.27 and 3.5.10 can no
 * longer hash the restored revision if it is compacted.
 */
import { LiveRange } from '../../etcd/live-range.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { watchMember } from '../../etcd/watch.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import type { Seen } from './look.ts';

const WITHIN_MS = 15_000;
const ASK_EVERY_MS = 5_000;
/** Kubernetes events live for an hour, so fewer keys than this expire during a check. */
const MOST_KEYS = 1000;

export interface Expirations {
  readonly expired: number;
  /** The number of keys at the restored revision. */
  readonly keyCount: number;
}

/** @returns undefined if a client has written since the restore, or if that cannot be determined */
export async function onlyExpired(
  { revision }: RestoreRecord,
  { status }: Seen,
  access: ClusterAccess,
  signal: AbortSignal,
): Promise<Expirations | undefined> {
  const restored = BigInt(revision);
  const limit = AbortSignal.any([signal, AbortSignal.timeout(WITHIN_MS)]);
  const range = new LiveRange(access);
  try {
    const keys = await deletedKeys(restored + 1n, status, access, limit);
    if (keys === undefined) return undefined;
    await range.pin({}, limit, restored);
    for (const key of keys) if (((await range.get(key, limit))?.lease ?? 0n) === 0n) return undefined;
    return { expired: keys.length, keyCount: Number(await range.count(limit)) };
  } catch {
    signal.throwIfAborted();
    return undefined;
  } finally {
    range.close();
  }
}

/** @returns undefined if a key was written, or if the history is compacted */
async function deletedKeys(
  from: bigint,
  { endpoint, revision }: Seen['status'],
  access: ClusterAccess,
  signal: AbortSignal,
): Promise<readonly Buffer[] | undefined> {
  const keys: Buffer[] = [];
  let isOther = false;
  await watchMember(access, {
    endpoint,
    from,
    signal,
    askEveryMs: ASK_EVERY_MS,
    onAnswer({ canceled, events }) {
      let last = 0n;
      for (const { deleted, record } of events) {
        const { key, modRevision } = parseKeyValue(record);
        // The response buffer is valid only until this function returns.
        keys.push(Buffer.from(key));
        isOther ||= !deleted;
        last = modRevision;
      }
      isOther ||= canceled || keys.length > MOST_KEYS;
      return isOther || last >= revision ? 'stop' : undefined;
    },
  });
  return isOther ? undefined : keys;
}
