/**
 * Distinguishes client writes from the changes that happen without a client. A restore restarts the TTL of every lease,
 * and a running daemon writes its own keys as soon as etcd is back. After either, etcd before 3.4.27 and 3.5.10 can no
 * longer hash the restored revision if it is compacted, as it is after a bump.
 */
import { withMember } from '../../etcd/client/member-client.ts';
import { countKeys } from '../../etcd/kv/live-data.ts';
import { LiveRange } from '../../etcd/kv/live-range.ts';
import { MAX_PAGE_KEYS } from '../../etcd/kv/pages.ts';
import { ownKeys } from '../../etcd/kv/own-keys.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { watchMember } from '../../etcd/client/watch.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { maxOf } from '../../util/values.ts';
import type { ObservedMember } from './probe.ts';

const EXPIRATION_CHECK_TIMEOUT_MS = 15_000;
const PROGRESS_REQUEST_INTERVAL_MS = 5_000;
/** Kubernetes events live for an hour, so fewer keys than this expire during a check. */
const MAX_EXPIRED_KEYS = 1000;

/** A daemon writes a few keys when etcd returns, and a few more for each backup. */
const MAX_OWN_REVISIONS = 100n;
/** etcd can load all history of such a database at once, so the number of revisions needs no limit. */
const SMALL_DATABASE_BYTES = 2 ** 25;

export interface BackgroundChanges {
  /** The number of keys of clients whose lease has expired. */
  readonly expired: number;
  readonly hasOwnWrites: boolean;
  /** The number of keys at the restored revision. */
  readonly keyCount: number;
}

/** @returns undefined if a client has written since the restore, or if that cannot be determined */
export async function readBackgroundChanges(
  { revision }: RestoreRecord,
  { status: { endpoint } }: ObservedMember,
  { access, keyPrefix, signal }: { readonly access: ClusterAccess; readonly keyPrefix?: string; readonly signal: AbortSignal },
): Promise<BackgroundChanges | undefined> {
  const restored = BigInt(revision);
  const deadline = abortAfter(EXPIRATION_CHECK_TIMEOUT_MS, signal);
  const range = new LiveRange(access);
  try {
    // The daemon may have written since the probe.
    const status = await withMember(access, endpoint, (client) => client.status(deadline));
    if (!(await mayBeWithoutClients(restored, status, access, deadline))) return undefined;
    const isOwnKey = keyPrefix === undefined ? () => false : ownKeys(keyPrefix);
    const changes = await readChanges(restored + 1n, status, { access, isOwnKey }, deadline);
    if (changes === undefined) return undefined;
    await range.pin({}, deadline, restored);
    if (!(await hadLeases(changes.deleted, range, deadline))) return undefined;
    return { expired: changes.deleted.length, hasOwnWrites: changes.hasOwnWrites, keyCount: Number(await range.count(deadline)) };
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
async function mayBeWithoutClients(
  restored: bigint,
  { endpoint, revision, dbSizeInUse }: ObservedMember['status'],
  access: ClusterAccess,
  signal: AbortSignal,
): Promise<boolean> {
  if (revision === restored) return false;
  if (dbSizeInUse <= SMALL_DATABASE_BYTES) return true;
  const [before, after] = await withMember(access, endpoint, (client) =>
    Promise.all([countKeys(client, restored, signal), countKeys(client, revision, signal)]),
  );
  const missingKeys = before - after;
  // Each expiration takes one revision, and removes at least one key.
  return maxOf(missingKeys, 0n) + MAX_OWN_REVISIONS >= revision - restored && missingKeys <= MAX_EXPIRED_KEYS;
}

/** @returns undefined if a client's key was written, or if the history is compacted */
export async function readChanges(
  from: bigint,
  { endpoint, revision }: Pick<ObservedMember['status'], 'endpoint' | 'revision'>,
  { access, isOwnKey }: { readonly access: ClusterAccess; readonly isOwnKey: (key: Buffer) => boolean },
  signal: AbortSignal,
): Promise<{ readonly deleted: readonly Buffer[]; readonly hasOwnWrites: boolean } | undefined> {
  const keys: Buffer[] = [];
  let hasOwnWrites = false;
  let hasOtherChanges = false;
  await watchMember(access, {
    endpoint,
    from,
    signal,
    needsLeader: false,
    progressIntervalMs: PROGRESS_REQUEST_INTERVAL_MS,
    onResponse({ canceled, events }) {
      let last = 0n;
      for (const { deleted, record } of events) {
        const { key, modRevision } = parseKeyValue(record);
        last = modRevision;
        if (isOwnKey(key)) {
          hasOwnWrites = true;
          continue;
        }
        // The response buffer is valid only until this function returns.
        keys.push(Buffer.from(key));
        hasOtherChanges ||= !deleted;
      }
      hasOtherChanges ||= canceled || keys.length > MAX_EXPIRED_KEYS;
      return hasOtherChanges || last >= revision ? 'stop' : undefined;
    },
  });
  return hasOtherChanges ? undefined : { deleted: keys, hasOwnWrites };
}
