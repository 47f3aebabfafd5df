/** Removes one backup from one store. src/retention decides whether the backup may be removed. */
import { asError, WardenError } from '../../errors.ts';
import { FACT_MAX_BYTES } from '../../format/facts.ts';
import { MANIFEST_READ_BYTES } from '../../format/manifest.ts';
import { backupPrefix, checksPrefix, parseKey } from '../../format/object-keys.ts';
import type { CallOptions, Refusal, Store } from '../../store/types.ts';
import { unshiftAll } from '../../util/values.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { Clearance } from './clearance.ts';

export interface KeptObject extends Refusal {
  readonly key: string;
}

export interface Removal {
  /**
   * `kept`: the store rejected the deletion, and the backup is unchanged. `spared`: the backup must stay, for a reason
   * that the caller's listing did not show. `absent`: there was no manifest, or another removal was faster.
   */
  readonly outcome: 'removed' | 'kept' | 'spared' | 'absent';
  readonly removed: readonly string[];
  /** The manifest or data of a kept backup, or smaller objects that the store keeps. A later sweep retries them. */
  readonly kept: readonly KeptObject[];
  readonly reason?: string;
}

export interface BackupRemovalRequest extends RemovalRequest {
  readonly clearance: Clearance;
  readonly keepFiles?: boolean;
}

interface BackupKeys {
  readonly manifests: string[];
  readonly data: string[];
  /** The key index, and the host files unless they stay. */
  readonly rest: string[];
}

/** Deleted objects must be put back even if the caller is aborted, so this has its own timeout. */
const PUT_BACK_TIMEOUT_MS = 30_000;

/**
 * Deletes the manifest first, so that a crash leaves only data, which the sweep removes. Otherwise a crash could leave
 * a listed backup without data. Deletes checks last, so that a hold lasts as long as its backup. The latest drills stay.
 * With `keepFiles`, the host files stay until a sweep finds that no other store needs them.
 */
export async function removeBackup(store: Store, request: BackupRemovalRequest): Promise<Removal> {
  const { cluster, id, clearance, signal } = request;
  if (!clearance.coversBackup(id)) return { outcome: 'spared', removed: [], kept: [], reason: 'it belongs to another cluster' };
  const { manifests, data, rest } = await listObjects(store, request);
  // Most objections already exist at this point, and then the manifest need not disappear even briefly.
  const objection = await checkRemoval(store, request);
  if (objection !== undefined) return { outcome: 'spared', removed: [], kept: [], reason: objection };
  const bodies = await readRemainingManifests(store, manifests, signal);
  let first: Pick<Removal, 'removed' | 'kept'>;
  let reason: string | undefined;
  try {
    // Delete only the manifests that can be put back.
    first = await deleteAll(store, [...bodies.keys()], signal);
    crashPoint('manifest-gone');
    reason = await checkRemoval(store, request);
  } catch (error) {
    await republish(store, bodies, data);
    throw error;
  }
  if (reason !== undefined || first.kept.length > 0) {
    const hasSurvived = await republish(store, bodies, data);
    if (!hasSurvived) return { outcome: 'absent', removed: [], kept: [] };
    if (reason !== undefined) return { outcome: 'spared', removed: [], kept: [], reason };
    return { outcome: 'kept', removed: [], kept: first.kept };
  }
  crashPoint('mid-prune');
  const second = await deleteAll(store, data, signal);
  // An operator may have locked only the data.
  if (second.kept.length > 0 && manifests.length > 0) {
    await republish(store, bodies, data);
    return { outcome: 'kept', removed: [], kept: second.kept };
  }
  // Another removal may have put the manifest back while the data still existed.
  const left = await listObjects(store, request);
  if (left.data.length === 0) unshiftAll(rest, left.manifests);
  for await (const { key } of store.list(checksPrefix(cluster, id), { signal })) {
    if (parseKey(key)?.type === 'check' && !clearance.lastingDrillKeys.has(key)) rest.push(key);
  }
  const then = await deleteAll(store, rest, signal);
  return {
    outcome: bodies.size === 0 ? 'absent' : 'removed',
    removed: [...first.removed, ...second.removed, ...then.removed],
    kept: [...second.kept, ...then.kept],
  };
}

async function listObjects(store: Store, { cluster, id, keepFiles, signal }: BackupRemovalRequest): Promise<BackupKeys> {
  const keys: BackupKeys = { manifests: [], data: [], rest: [] };
  for await (const { key } of store.list(backupPrefix(cluster, id), { signal })) {
    const type = parseKey(key)?.type;
    if (type === 'manifest') keys.manifests.push(key);
    else if (type === 'data') keys.data.push(key);
    else if (type === 'index' || (type === 'files' && keepFiles !== true)) keys.rest.push(key);
  }
  return keys;
}

/**
 * Puts the manifests back, and then checks for the data. Another removal deletes the data, and then checks for
 * manifests. So one of the two always finds a manifest that has lost its data.
 * @returns false if another removal has deleted the data
 */
async function republish(store: Store, manifests: ReadonlyMap<string, Buffer>, dataKeys: readonly string[]): Promise<boolean> {
  await putBack(store, manifests, MANIFEST_LOST_HINT);
  const signal = abortAfter(PUT_BACK_TIMEOUT_MS);
  const found = await Promise.allSettled(dataKeys.map((key) => store.head(key, { signal })));
  // If the store cannot tell, the manifest stays.
  const hasLostData = found.length > 0 && found.every((head) => head.status === 'fulfilled' && head.value === undefined);
  if (hasLostData) await deleteAll(store, [...manifests.keys()], signal);
  return !hasLostData;
}

/** Removals take no lock, so another process may have deleted a manifest since the listing. */
async function readRemainingManifests(store: Store, keys: readonly string[], signal: AbortSignal): Promise<ReadonlyMap<string, Buffer>> {
  const bodies = new Map<string, Buffer>();
  for (const key of keys) {
    try {
      bodies.set(key, await store.get(key, { signal, maxLength: MANIFEST_READ_BYTES }));
    } catch (error) {
      const isGone = error instanceof WardenError && error.code === 'object-missing';
      if (!isGone) throw error;
    }
  }
  return bodies;
}

const MANIFEST_LOST_HINT = 'the backup data still exists. If the backup is held, a later sweep puts the manifest back';
const CHECK_LOST_HINT =
  'the copy is damaged, although `etcd-warden list` no longer reports the damage: run `etcd-warden verify` for this backup';

async function putBack(store: Store, bodies: ReadonlyMap<string, Buffer>, hint: string): Promise<void> {
  const signal = abortAfter(PUT_BACK_TIMEOUT_MS);
  for (const [key, body] of bodies) {
    try {
      await store.put(key, body, { signal });
    } catch (cause) {
      // The object was not deleted, or a sweep has already put it back.
      if (cause instanceof WardenError && cause.code === 'object-exists') continue;
      throw new WardenError('failed', `${key} was deleted and could not be written back to ${store.name}: ${asError(cause).message}`, {
        hint,
        cause,
      });
    }
  }
}

/**
 * Removes damaged data and the results of its checks. The manifest and holds stay, because a replacement copy follows.
 * The checks are deleted first: a store with time-based object locks unlocks the data, which is older, before the
 * checks. If the data cannot be deleted, the checks are put back, because without them the data would count as intact.
 * @param intactStore the store that has the intact copy
 * @returns the objects that the store keeps; if there are any, the data is unchanged
 */
export async function removeDamaged(
  store: Store,
  dataKey: string,
  { intactStore, ...backup }: Pick<RemovalRequest, 'cluster' | 'id' | 'signal'> & { readonly intactStore: Store },
): Promise<readonly KeptObject[]> {
  const { cluster, id, signal } = backup;
  const objection = await checkReplacement(intactStore, backup);
  if (objection !== undefined) return [{ key: dataKey, until: undefined, reason: objection }];
  const checks: string[] = [];
  const bodies = new Map<string, Buffer>();
  for await (const { key, size } of store.list(checksPrefix(cluster, id), { signal })) {
    const parsed = parseKey(key);
    if (parsed?.type !== 'check' || parsed.kind !== 'verify') continue;
    checks.push(key);
    if (size <= FACT_MAX_BYTES) bodies.set(key, await store.get(key, { signal, maxLength: FACT_MAX_BYTES }));
  }
  try {
    let { kept } = await deleteAll(store, checks, signal);
    if (kept.length === 0) ({ kept } = await deleteAll(store, [dataKey], signal));
    if (kept.length > 0) await putBack(store, bodies, CHECK_LOST_HINT);
    return kept;
  } catch (error) {
    await putBack(store, bodies, CHECK_LOST_HINT);
    throw error;
  }
}

export async function deleteAll(store: Store, keys: readonly string[], signal: AbortSignal): Promise<Pick<Removal, 'removed' | 'kept'>> {
  const removed: string[] = [];
  const kept: KeptObject[] = [];
  for (const key of keys) {
    const result = await store.delete(key, { signal });
    if (result.outcome === 'deleted') removed.push(key);
    else if (result.outcome === 'kept') {
      const { outcome: _, ...refusal } = result;
      kept.push({ key, ...refusal });
    }
  }
  return { removed, kept };
}

// Every removal checks here whether an operator or another process has changed something since the store was listed. A
// removal deletes the manifest, then checks, and puts the manifest back if there is an objection. `hold` works in the
// opposite order: it writes the hold, then checks for the manifest. So at least one of the two always detects the
// other.

export interface RemovalRequest extends CallOptions {
  readonly cluster: string;
  readonly id: string;
  /** All open stores of the cluster, because one store may have a hold that the others lack. */
  readonly stores: readonly Store[];
  /** The newer backup that makes this one redundant. Another process may be removing it concurrently. */
  readonly newer: string | undefined;
}

/**
 * @returns why the backup must stay on this store
 * @throws the error of a store that cannot be queried
 */
export async function checkRemoval(store: Store, { cluster, id, stores, newer, signal }: RemovalRequest): Promise<string | undefined> {
  const [held, newerExists] = await Promise.all([
    isHeld(stores, cluster, id, signal),
    newer === undefined || isPublished(store, cluster, newer, signal),
  ]);
  if (held) return 'held since this command started';
  return newerExists ? undefined : `${newer}, which is newer and verified, is no longer on ${store.name}`;
}

/**
 * A damaged copy may be replaced with an intact copy, even if the backup is held. But reading the intact copy took
 * time, and it may have been removed in the meantime.
 */
async function checkReplacement(
  intactStore: Store,
  { cluster, id, signal }: Pick<RemovalRequest, 'cluster' | 'id' | 'signal'>,
): Promise<string | undefined> {
  return (await isPublished(intactStore, cluster, id, signal)) ? undefined : `${id} was removed from ${intactStore.name} in the meantime`;
}

export interface HoldFact {
  readonly store: Store;
  readonly key: string;
  readonly modified: Date;
  readonly timeMs: number;
  readonly kind: 'hold' | 'release';
}

/** Lists the holds and releases of a backup on all stores, oldest first. If the times are equal, the hold wins. */
export async function listHoldFacts(stores: readonly Store[], cluster: string, id: string, signal: AbortSignal): Promise<HoldFact[]> {
  const listed = stores.map(async (store) => {
    const facts: HoldFact[] = [];
    for await (const { key, modified } of store.list(checksPrefix(cluster, id), { signal })) {
      const parsed = parseKey(key);
      if (parsed?.type === 'check' && (parsed.kind === 'hold' || parsed.kind === 'release'))
        facts.push({ store, key, modified, timeMs: parsed.timeMs, kind: parsed.kind });
    }
    return facts;
  });
  const facts = (await Promise.all(listed)).flat();
  return facts.sort((a, b) => a.timeMs - b.timeMs || Number(a.kind === 'hold') - Number(b.kind === 'hold'));
}

export async function isHeld(stores: readonly Store[], cluster: string, id: string, signal: AbortSignal): Promise<boolean> {
  return (await listHoldFacts(stores, cluster, id, signal)).at(-1)?.kind === 'hold';
}

export async function isPublished(store: Store, cluster: string, id: string, signal: AbortSignal): Promise<boolean> {
  for await (const { key } of store.list(backupPrefix(cluster, id), { signal })) if (parseKey(key)?.type === 'manifest') return true;
  return false;
}

/** Whether an object is missing only because the backup was removed while it was being read. */
export async function wasRemoved(
  error: Error,
  store: Store,
  { cluster, id }: Pick<RemovalRequest, 'cluster' | 'id'>,
  signal: AbortSignal,
): Promise<boolean> {
  if (!(error instanceof WardenError) || error.code !== 'object-missing') return false;
  try {
    return !(await isPublished(store, cluster, id, signal));
  } catch {
    signal.throwIfAborted();
    return false;
  }
}
