/**
 * Distinguishes lease expirations from client writes. A restore restarts the TTL of every lease, and Kubernetes has
 * leases of a few seconds. Each expiration increases the revision. After that, etcd before 3.4.27 and 3.5.10 can no
 * longer hash the restored revision if it is compacted.
 */
import { withMember } from '../../etcd/client/member-client.ts';
import { countKeys } from '../../etcd/kv/live-data.ts';
import { LiveRange } from '../../etcd/kv/live-range.ts';
import { MAX_PAGE_KEYS } from '../../etcd/kv/load-limit.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { watchMember } from '../../etcd/client/watch.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { ObservedMember } from './probe.ts';

const EXPIRATION_CHECK_TIMEOUT_MS = 15_000;
const PROGRESS_REQUEST_INTERVAL_MS = 5_000;
/** Kubernetes events live for an hour, so fewer keys than this expire during a check. */
const MAX_EXPIRED_KEYS = 1000;

export interface Expirations {
  readonly expired: number;
  /** The number of keys at the restored revision. */
  readonly keyCount: number;
}

/** @returns undefined if a client has written since the restore, or if that cannot be determined */
export async function readExpirations(
  { revision }: RestoreRecord,
  { status }: ObservedMember,
  access: ClusterAccess,
  signal: AbortSignal,
): Promise<Expirations | undefined> {
  const restored = BigInt(revision);
  const deadline = abortAfter(EXPIRATION_CHECK_TIMEOUT_MS, signal);
  const range = new LiveRange(access);
  try {
    if (!(await mayHaveOnlyExpired(restored, status, access, deadline))) return undefined;
    const keys = await readDeletedKeys(restored + 1n, status, access, deadline);
    if (keys === undefined) return undefined;
    await range.pin({}, deadline, restored);
    if (!(await hadLeases(keys, range, deadline))) return undefined;
    return { expired: keys.length, keyCount: Number(await range.count(deadline)) };
  } catch {
    signal.throwIfAborted();
    return undefined;
  } finally {
    range.close();
  }
}

async function hadLeases(keys: readonly Buffer[], range: LiveRange, signal: AbortSignal): Promise<boolean> {
  for (let at = 0; at < keys.length; at += MAX_PAGE_KEYS) {
    const records = await Promise.all(keys.slice(at, at + MAX_PAGE_KEYS).map((key) => range.get(key, signal)));
    if (records.some((record) => record === undefined || record.lease === 0n)) return false;
  }
  return true;
}

/** The watch loads everything that clients have written since the restore. Counting keys loads no value. */
async function mayHaveOnlyExpired(
  restored: bigint,
  { endpoint, revision }: ObservedMember['status'],
  access: ClusterAccess,
  signal: AbortSignal,
): Promise<boolean> {
  const [before, after] = await withMember(access, endpoint, (client) =>
    Promise.all([countKeys(client, restored, signal), countKeys(client, revision, signal)]),
  );
  const missingKeys = before - after;
  // Each expiration takes one revision, and removes at least one key.
  return missingKeys >= revision - restored && missingKeys <= MAX_EXPIRED_KEYS;
}

/** @returns undefined if a key was written, or if the history is compacted */
async function readDeletedKeys(
  from: bigint,
  { endpoint, revision }: ObservedMember['status'],
  access: ClusterAccess,
  signal: AbortSignal,
): Promise<readonly Buffer[] | undefined> {
  const keys: Buffer[] = [];
  let hasOtherChanges = false;
  await watchMember(access, {
    endpoint,
    from,
    signal,
    progressIntervalMs: PROGRESS_REQUEST_INTERVAL_MS,
    onResponse({ canceled, events }) {
      let last = 0n;
      for (const { deleted, record } of events) {
        const { key, modRevision } = parseKeyValue(record);
        // The response buffer is valid only until this function returns.
        keys.push(Buffer.from(key));
        hasOtherChanges ||= !deleted;
        last = modRevision;
      }
      hasOtherChanges ||= canceled || keys.length > MAX_EXPIRED_KEYS;
      return hasOtherChanges || last >= revision ? 'stop' : undefined;
    },
  });
  return hasOtherChanges ? undefined : keys;
}
