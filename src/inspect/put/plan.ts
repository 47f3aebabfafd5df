/** Compares the keys of a backup with a live cluster and lists the changes that putting them back would make. Writes nothing. */
import { refused, WardenError } from '../../errors.ts';
import { type KeysClient, keyText, type LiveKey } from '../../etcd/kv/keys-client.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import { differences, type DiffSide, noDifferences, type SideKey, snapshotSide } from '../diff.ts';
import { isKubernetesKey, mayBeObject } from '../display/kubernetes.ts';
import { liveAt } from '../revisions.ts';
import type { KeyDirectory, KeyEntry, KeyRange, KeyRevision } from '../types.ts';
import { readValues, type UnreadValue, unreadValueOf } from '../values.ts';

/** A key that differs between the backup and the live cluster. */
export interface Change {
  readonly kind: 'added' | 'changed';
  readonly entry: KeyEntry;
  readonly revision: KeyRevision;
  /** The mod revision of the live key at planning time; 0n if the key did not exist. */
  readonly liveModRevision: bigint;
  /** The live key was created after the revision that is put back: a client has written it again after its deletion. */
  readonly isRecreated: boolean;
  readonly liveBytes: number;
  /** 0n means no lease. */
  readonly liveLease: bigint;
  /** The lease to attach: 0n for none, or `keep` for the lease of the live key. */
  readonly lease: bigint | 'keep';
  /** Describes the change in one line, with masked secrets. */
  readonly preview: string;
}

/** A key that differs, but is not written. */
export interface Skipped {
  readonly key: Buffer;
  /**
   * `leased`: it had a lease, and no flag says what to do with that. `lease-expired`: its lease was requested, but is
   * gone. `exists`: only missing keys were requested.
   */
  readonly reason: 'leased' | 'lease-expired' | 'exists';
}

export interface PutPlan {
  /** The changes in key order. */
  readonly changes: readonly Change[];
  readonly same: number;
  /** How many keys of the backup the cluster has, with any value. */
  readonly existing: number;
  /** The number of changes to API server keys, and how many of those keys have an encrypted value. */
  readonly kubernetes: { readonly keys: number; readonly encrypted: number };
  /** In key order. */
  readonly skipped: readonly Skipped[];
  /** The number of etcd-warden's own keys, which are not put back. */
  readonly own: number;
}

export interface Put {
  readonly change: Change;
  /**
   * `already-there`: the live key already had this value. `conflict`: another client changed the key after planning.
   * `not-tried`: an earlier failure or a signal stopped execution.
   */
  readonly outcome: 'put' | 'already-there' | 'conflict' | 'failed' | 'not-tried';
  readonly reason?: string;
}

/** All changes are held in memory, and the user must review them. Beyond this limit, a full restore is the better choice. */
export const MAX_CHANGES = 100_000;
/** The number of keys whose live values are in memory at a time. */
const COMPARE_BATCH_SIZE = 16;

export interface PlanRequest {
  readonly directory: KeyDirectory;
  readonly live: Pick<KeysClient, 'read' | 'isLeaseAlive'>;
  /** The same cluster, read in pages. It speeds up a large range. */
  readonly liveSide?: DiffSide | undefined;
  readonly range: KeyRange;
  /** The revision whose state is put back. */
  readonly at: bigint;
  /** Attaches a key to its old lease, if that still exists. */
  readonly withLease: boolean;
  /** Writes a key without its old lease. Otherwise such a key is skipped, because a lock would never expire. */
  readonly withoutLease?: boolean | undefined;
  /** Leaves every live key as it is. */
  readonly onlyMissing?: boolean | undefined;
  /** Whether a key belongs to etcd-warden. Such keys are never put back. */
  readonly own?: ((key: Buffer) => boolean) | undefined;
  readonly maxChanges?: number | undefined;
  /** Describes a change in one line that is safe for a terminal. The buffers are valid only during the call. */
  readonly preview: (key: Buffer, value: Buffer, live: Buffer | undefined) => string;
  /** Receives each value that would be written and may be a Kubernetes object. */
  readonly onObject?: ((key: Buffer, value: Buffer) => Promise<void>) | undefined;
  readonly onProgress?: ((compared: number) => void) | undefined;
  readonly signal: AbortSignal;
}

interface BackupKey {
  readonly entry: KeyEntry;
  readonly revision: KeyRevision;
  readonly value: Buffer;
}

/** @throws WardenError `refused` for more than `maxChanges` changes, and the errors of reading the backup or the cluster */
export async function planPut(request: PlanRequest): Promise<PutPlan> {
  const { directory, live, range, at, withLease, maxChanges = MAX_CHANGES, signal } = request;
  const differing = await narrowRange(request, maxChanges);
  const changes: Change[] = [];
  const skipped: Skipped[] = [];
  const plan = { changes, skipped, same: 0, existing: 0, kubernetes: { keys: 0, encrypted: 0 }, own: 0 };
  const leases = new Map<bigint, boolean>();
  let compared = 0;
  let batch: BackupKey[] = [];

  async function canRestoreLease(lease: bigint): Promise<boolean> {
    if (lease === 0n || !withLease) return false;
    const known = leases.get(lease);
    if (known !== undefined) return known;
    const isAlive = await live.isLeaseAlive(lease, signal);
    leases.set(lease, isAlive);
    return isAlive;
  }

  async function compare(key: BackupKey, now: LiveKey | undefined): Promise<void> {
    const { entry, revision, value } = key;
    const lease = (await canRestoreLease(revision.lease)) ? revision.lease : 0n;
    const change = changeOf(key, now, lease, at);
    if (now !== undefined) plan.existing += 1;
    if (change === undefined) {
      plan.same += 1;
      return;
    }
    if (changes.length + skipped.length >= maxChanges) throw tooManyChanges(maxChanges);
    const reason = skipReasonOf(change, request);
    if (reason !== undefined) {
      skipped.push({ key: entry.key, reason });
      return;
    }
    if (isKubernetesKey(entry.key, value)) plan.kubernetes.keys += 1;
    if (isEncryptedAtRest(value)) plan.kubernetes.encrypted += 1;
    if (isEncryptedAtRest(value) || mayBeObject(value)) await request.onObject?.(entry.key, value);
    changes.push({ ...change, preview: request.preview(entry.key, value, now?.value) });
  }

  async function compareBatch(): Promise<void> {
    if (batch.length === 0) return;
    const keys = batch;
    batch = [];
    const names = keys.map(({ entry }) => entry.key);
    const found = await readLiveKeys(request, differing, names);
    for (const key of keys) await compare(key, found.get(keyText(key.entry.key)));
    compared += keys.length;
    request.onProgress?.(compared);
  }

  async function* listKeys(): AsyncGenerator<UnreadValue & Omit<BackupKey, 'value'>, void> {
    for await (const entry of directory.entries(range, signal)) {
      const revision = liveAt(entry, at);
      if (revision === undefined) continue;
      if (request.own?.(entry.key) === true) {
        plan.own += 1;
      } else if (differing?.has(keyText(entry.key)) === false) {
        plan.same += 1;
        plan.existing += 1;
      } else {
        yield { entry, revision, ...unreadValueOf(directory, entry, revision) };
      }
    }
  }

  for await (const [{ entry, revision }, value] of readValues(listKeys(), signal)) {
    batch.push({ entry, revision, value });
    if (batch.length >= COMPARE_BATCH_SIZE) await compareBatch();
  }
  await compareBatch();
  return plan;
}

/** @returns the only keys that may change, or undefined if each key must be read */
async function narrowRange(request: PlanRequest, maxChanges: number): Promise<DifferingKeys | undefined> {
  const { directory, liveSide: live, range, at, own, signal } = request;
  if (live === undefined) return undefined;
  const found = await findDifferingKeys({ backup: snapshotSide(directory, at), live, range, own, maxChanges, signal });
  if (found.kind === 'too-many') throw tooManyChanges(maxChanges);
  return found.kind === 'narrowed' ? found.keys : undefined;
}

/** Requests only what the comparison of the range has not shown. A key that has changed since then is not overwritten. */
async function readLiveKeys(
  { live, signal }: PlanRequest,
  differing: DifferingKeys | undefined,
  keys: readonly Buffer[],
): Promise<Map<string, LiveKey>> {
  const stateOf = (key: Buffer): LiveState => differing?.get(keyText(key)) ?? 'unread';
  const unread = keys.filter((key) => stateOf(key) === 'unread');
  const found = await live.read(unread, signal);
  for (const key of keys) {
    const state = stateOf(key);
    if (state !== 'absent' && state !== 'unread') found.set(keyText(key), state);
  }
  return found;
}

export function tooManyChanges(maxChanges: number): WardenError {
  return refused(
    `more than ${maxChanges} keys would change`,
    'nothing was written; put back longer prefixes one at a time, or restore the entire backup',
  );
}

function skipReasonOf(change: Omit<Change, 'preview'>, request: PlanRequest): Skipped['reason'] | undefined {
  if (request.onlyMissing === true && change.kind === 'changed') return 'exists';
  const losesLease = change.revision.lease !== 0n && change.lease !== change.revision.lease;
  if (!losesLease || request.withoutLease === true) return undefined;
  return request.withLease ? 'lease-expired' : 'leased';
}

/**
 * A changed key keeps its live lease, unless the user requested the lease from the backup. Without a lease, a lock or a
 * registration would never expire.
 * @param lease the lease from the backup, if it is to be used; otherwise 0n
 * @returns undefined if the live key is equal
 */
function changeOf(
  { entry, revision, value }: BackupKey,
  live: LiveKey | undefined,
  lease: bigint,
  at: bigint,
): Omit<Change, 'preview'> | undefined {
  if (live === undefined)
    return { entry, revision, kind: 'added', isRecreated: false, liveModRevision: 0n, liveBytes: 0, liveLease: 0n, lease };
  if (live.value.equals(value) && (lease === 0n || lease === live.lease)) return undefined;
  return {
    entry,
    revision,
    kind: 'changed',
    isRecreated: live.createRevision > at,
    liveModRevision: live.modRevision,
    liveBytes: live.value.length,
    liveLease: live.lease,
    lease: lease === 0n ? 'keep' : lease,
  };
}

/** The key's lease after the change; 0n means no lease. */
export function leaseAfter({ lease, liveLease }: Change): bigint {
  return lease === 'keep' ? liveLease : lease;
}

// Narrows a large range down to the keys that may change. It reads the cluster in pages, while a plan sends a request per key.

/** Fewer keys are read one by one in a fraction of a second. */
const MIN_KEYS = 1_000;
/** The plan requests the live values beyond this size again. */
const MAX_KEPT_BYTES = 32 * 2 ** 20;

export interface NarrowingRequest {
  readonly backup: DiffSide;
  readonly live: DiffSide;
  readonly range: KeyRange;
  readonly own: ((key: Buffer) => boolean) | undefined;
  readonly maxChanges: number;
  readonly signal: AbortSignal;
}

/** The state of a key in the cluster. `unread`: it exists, but its value was not kept. */
type LiveState = LiveKey | 'absent' | 'unread';

/** The keys are encoded by {@link keyText}. All others of the backup have the same value and lease in the cluster. */
type DifferingKeys = ReadonlyMap<string, LiveState>;

export type Narrowing =
  | { readonly kind: 'narrowed'; readonly keys: DifferingKeys }
  | { readonly kind: 'too-many' }
  /** The plan must read every key. */
  | { readonly kind: 'unknown' };

async function findDifferingKeys(request: NarrowingRequest): Promise<Narrowing> {
  if (!(await hasManyKeys(request))) return { kind: 'unknown' };
  try {
    return await compareRange(request);
  } catch (error) {
    // Reads of single keys need neither a permission for the whole range, nor a revision that stays.
    const isOnlyForRanges = error instanceof WardenError && (error.code === 'permission-denied' || error.code === 'revision-compacted');
    if (isOnlyForRanges) return { kind: 'unknown' };
    throw error;
  }
}

async function hasManyKeys({ backup, range, signal }: NarrowingRequest): Promise<boolean> {
  let keys = 0;
  for await (const _ of backup.keys(range, signal)) {
    keys += 1;
    if (keys >= MIN_KEYS) return true;
  }
  return false;
}

async function compareRange({ backup, live, range, own, maxChanges, signal }: NarrowingRequest): Promise<Narrowing> {
  const keys = new Map<string, LiveState>();
  let changes = 0;
  let keptBytes = 0;
  async function keep({ createRevision, modRevision, lease, value: readValue }: SideKey): Promise<LiveState> {
    if (keptBytes >= MAX_KEPT_BYTES) return 'unread';
    // The value is part of a larger buffer, which must not stay in memory.
    const value = Buffer.from(await readValue(signal));
    keptBytes += value.length;
    return { createRevision, modRevision, lease, value };
  }

  const options = { range, own, sameHistory: false, counts: noDifferences(), signal };
  for await (const { key, before, after } of differences(backup, live, options)) {
    if (before === undefined) continue;
    keys.set(keyText(key), after === undefined ? 'absent' : await keep(after));
    // A key with another lease may still have the same value.
    if (after === undefined || after.lease === before.lease) changes += 1;
    if (changes > maxChanges) return { kind: 'too-many' };
    const otherLeases = keys.size - changes;
    if (otherLeases > maxChanges) return { kind: 'unknown' };
  }
  return { kind: 'narrowed', keys };
}
