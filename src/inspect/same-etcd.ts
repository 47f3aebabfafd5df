/**
 * Determines whether a backup belongs to a running etcd. Cluster IDs are not enough, because all clusters with default
 * settings share one ID. A key that has not changed since the backup must be equal in both. The check therefore
 * compares a few keys, starting with the identity key, which etcd-warden writes once with a random value.
 */
import type { Backup } from '../catalog/types.ts';
import { observedClusterOf } from '../changes/observed-cluster.ts';
import type { ClusterConfig } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import { keyText, type KeysClient, type LiveKey } from '../etcd/kv/keys-client.ts';
import { ownKey } from '../etcd/kv/own-keys.ts';
import type { ClusterView } from '../etcd/types.ts';
import { type HistoryComparison, SAME_HISTORY, unknownBecause } from '../format/history-comparison.ts';
import { displayKey } from './display/text.ts';
import { changeAt } from './revisions.ts';
import type { KeyDirectory, KeyEntry } from './types.ts';

export type SameEtcd = HistoryComparison & {
  /** Set after a denied comparison, if permission to read this key is enough. */
  readonly identity?: Buffer;
};

const DENIED = unknownBecause('denied', 'this user may not read the keys that would show it');

export interface SameEtcdRequest {
  readonly directory: KeyDirectory;
  readonly revision: bigint;
  readonly live: Pick<KeysClient, 'read'>;
  /** The {@link identityKey} for the cluster's configuration. */
  readonly identity: Buffer;
  readonly signal: AbortSignal;
}

const KEYS_READ = 48;
/** In an object store, each value costs one request. */
const VALUES_COMPARED = 4;

export function hasClusterId({ manifest }: Backup, view: ClusterView): boolean {
  return manifest.clusterId === hex(view.clusterId);
}

/** Skips the comparison if the cluster IDs differ, which is already conclusive. */
export async function checkSameHistory(
  live: KeysClient,
  { keyPrefix }: ClusterConfig,
  view: ClusterView,
  { backup, directory }: { readonly backup: Backup | undefined; readonly directory: KeyDirectory },
  signal: AbortSignal,
): Promise<SameEtcd> {
  if (backup === undefined || !hasClusterId(backup, view))
    return unknownBecause('not-compared', 'the snapshot does not have the ID of this cluster');
  const revision = BigInt(backup.manifest.revision);
  const { revision: reached } = observedClusterOf(view);
  if (reached < revision) return { kind: 'other', reason: `the cluster is at revision ${reached}, the backup at ${revision}` };
  return checkSameEtcd({ directory, revision, live, identity: Buffer.from(ownKey(keyPrefix, 'identity')), signal });
}

export async function checkSameEtcd(request: SameEtcdRequest): Promise<SameEtcd> {
  const bySample = await compareKeys(request, KEYS_READ).catch(undefinedIfDenied);
  if (bySample !== undefined) return bySample;
  const { directory, identity, signal } = request;
  if ((await directory.find(identity, signal)) === undefined) return DENIED;
  const byIdentity = await compareKeys(request, 1).catch(undefinedIfDenied);
  if (byIdentity === undefined) return { ...DENIED, identity };
  return byIdentity.kind === 'unknown' ? DENIED : byIdentity;
}

function undefinedIfDenied(error: unknown): undefined {
  if (error instanceof WardenError && error.code === 'permission-denied') return undefined;
  throw error;
}

async function compareKeys({ directory, revision, live, identity, signal }: SameEtcdRequest, maxKeys: number): Promise<SameEtcd> {
  const entries: KeyEntry[] = [];
  const own = await directory.find(identity, signal);
  if (own !== undefined) entries.push(own);
  for await (const entry of directory.entries({}, signal)) {
    if (entries.length >= maxKeys) break;
    if (entry.key.length > 0 && !entry.key.equals(identity)) entries.push(entry);
  }
  const present = await live.read(
    entries.map(({ key }) => key),
    signal,
  );
  let same = false;
  let values = 0;
  for (const entry of entries) {
    const now = present.get(keyText(entry.key));
    // The key was deleted or written since the backup.
    if (now === undefined || now.modRevision > revision) continue;
    const compared =
      values < VALUES_COMPARED ? await isUnchanged(entry, now, directory, revision, signal) : matchesRevision(entry, now, revision);
    if (!compared) return { kind: 'other', reason: `${displayKey(entry.key)} has not been written since the backup, but differs` };
    values += 1;
    same = true;
  }
  if (!same) return unknownBecause('no-overlap', 'all compared keys have changed since the backup');
  // Different clusters often start with the same keys. The identity key, however, is only ever deleted together with all other keys.
  if (own !== undefined && !present.has(keyText(identity))) return { kind: 'other', reason: `${displayKey(identity)} is missing` };
  return SAME_HISTORY;
}

function matchesRevision(entry: KeyEntry, now: LiveKey, revision: bigint): boolean {
  const before = changeAt(entry, revision);
  return before !== undefined && !before.tombstone && before.main === now.modRevision && before.valueBytes === now.value.length;
}

async function isUnchanged(
  entry: KeyEntry,
  now: LiveKey,
  directory: KeyDirectory,
  revision: bigint,
  signal: AbortSignal,
): Promise<boolean> {
  return matchesRevision(entry, now, revision) && (await directory.value(entry, changeAt(entry, revision)!, signal)).equals(now.value);
}
