/** Reads the first pages of a stored backup, which show its members, revision and alarms. */
import { hashStored } from '../../archive/decode.ts';
import { TRAILER_LENGTH } from '../../archive/snapshot-receiver.ts';
import { FRAME_LENGTH } from '../../archive/zstd/frames.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { hasCompleteCopy } from '../../catalog/copies.ts';
import { trustedScanOf } from '../../catalog/trusted-scan.ts';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, provesDamage, WardenError } from '../../errors.ts';
import { dataKey } from '../../format/object-keys.ts';
import { openCopies, storesInOrder } from '../../inspect/copies.ts';
import type { Store } from '../../store/types.ts';
import { command } from '../../util/quote.ts';
import { databaseOf } from '../../verify/read-snapshot.ts';
import { type SnapshotSummary, summarizeSnapshot } from '../build/snapshot-source.ts';
import type { ChosenRecoveryPoint } from '../changes/recovery-point-choice.ts';
import { withFallbackHint } from '../fallback-hint.ts';
import type { BackupInputs } from './types.ts';

/** Few frames are larger than the average by more than this factor. */
const FRAME_SIZE_MARGIN = 1.25;

export type FirstPages = { readonly notes: readonly string[] } & (
  | { readonly kind: 'read'; readonly summary: SnapshotSummary }
  /** The backup is in an archive tier. */
  | { readonly kind: 'archived'; readonly error: WardenError }
  /** The error may be transient. The last note describes it. */
  | { readonly kind: 'unreadable' }
);

interface ReadOptions {
  /** Read only from the store with this name. */
  readonly store: string | undefined;
  /** Called while the database is open. */
  readonly alsoRead?: (database: RandomAccess) => Promise<void>;
}

/** @throws WardenError if all copies are damaged: a plan for them would stop a cluster for nothing */
export async function summarizeBackup(
  { backup, older, substitute }: Pick<ChosenRecoveryPoint, 'backup' | 'older' | 'substitute'>,
  options: ReadOptions,
  inputs: BackupInputs,
  context: JobContext,
): Promise<FirstPages> {
  const { signal } = context;
  const notes: string[] = [];
  const note = (message: string): void => void notes.push(message);
  try {
    const summary = await readSummary(backup, { ...options, note }, inputs, context);
    return { kind: 'read', summary, notes };
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof WardenError)) throw error;
    if (error.code === 'key-missing' || error.code === 'nothing-found') throw error;
    if (provesDamage(error.code)) throw withFallbackHint(error, older, substitute);
    if (error.code === 'object-frozen') {
      const stores = inputs.stores.filter(({ name }) => options.store === undefined || name === options.store);
      const withSuggestion = await suggestReadableBackup(error, older, stores, signal);
      return { kind: 'archived', error: withSuggestion, notes };
    }
    note(`cannot read the first pages of ${backup.id}: ${error.message}`);
    return { kind: 'unreadable', notes };
  }
}

async function readSummary(
  backup: Backup,
  { store: requested, alsoRead, note }: ReadOptions & { readonly note: (message: string) => void },
  { stores, identities, catalog }: BackupInputs,
  context: JobContext,
): Promise<SnapshotSummary> {
  const { signal } = context;
  const mustBeSigned = catalog?.trust !== undefined;
  const store = mustBeSigned ? await findIntactCopy(backup, { stores, store: requested }, context, note) : requested;
  const snapshot = await openCopies(backup, { stores, identities, signal, store, note, endBytes: estimateFrameBytes(backup) });
  try {
    const database = databaseOf(snapshot.file, { databaseBytes: snapshot.file.size - TRAILER_LENGTH });
    await alsoRead?.(database);
    return await summarizeSnapshot(database, signal, { lacksKubernetes: trustedScanOf(backup)?.kubernetes === false });
  } finally {
    await snapshot.close();
  }
}

/** The first frame has the meta pages. In a database that has grown, the last one has the roots and the newest records. */
function estimateFrameBytes({ manifest: { stored, plain } }: Backup): number {
  const compression = Math.min(1, stored.bytes / plain.bytes);
  return Math.ceil(FRAME_SIZE_MARGIN * compression * FRAME_LENGTH);
}

// Finds a copy whose bytes match the signature. A plan takes members and addresses from the first pages of a backup,
// which have no checksum of their own, so the entire copy is read before the plan trusts them.

/**
 * @param from if `store` is set, only that store is read
 * @param note receives a message about each rejected copy
 * @returns the name of the store with the intact copy
 * @throws WardenError `verification-failed`, or the error of the last store
 */
async function findIntactCopy(
  backup: Backup,
  from: { readonly stores: readonly Store[]; readonly store: string | undefined },
  { signal, progress }: Pick<JobContext, 'signal' | 'progress'>,
  note: (message: string) => void,
): Promise<string> {
  const { id, cluster, manifest } = backup;
  const { bytes: totalBytes, sha256, encryption } = manifest.stored;
  const key = dataKey(cluster, id, encryption);
  let failure = new WardenError('nothing-found', `no readable store has a complete copy of ${id}`, {
    hint: `\`${command('etcd-warden', 'show', id)}\` lists its copies`,
  });
  for (const store of storesInOrder(backup, from)) {
    const message = `verifying ${id} on ${store.name} against its signature`;
    const onProgress = (bytes: number): void => progress({ step: 'read', message, bytes, totalBytes, subject: store.name });
    try {
      const { storedSha256 } = await hashStored(store, key, { signal, onProgress });
      if (storedSha256 === sha256) return store.name;
      failure = new WardenError('verification-failed', `${key} on ${store.name} has SHA-256 ${storedSha256}, but ${sha256} was signed`);
    } catch (thrown) {
      signal.throwIfAborted();
      const error = asError(thrown);
      failure = error instanceof WardenError ? error : new WardenError('failed', error.message, { cause: error });
    }
    note(`the copy on ${store.name} is not used: ${failure.message}`);
  }
  throw failure;
}

// For a backup in an archive storage class, finds the newest backup that can be read without waiting.

/** Each backup that is probed costs a request. */
const MAX_PROBED_BACKUPS = 100;

/**
 * @param older newest first
 * @returns the same error with the ID of a readable backup in its hint, or unchanged if none is readable
 */
export async function suggestReadableBackup(
  error: WardenError,
  older: readonly Backup[],
  stores: readonly Store[],
  signal: AbortSignal,
): Promise<WardenError> {
  for (const { id, manifest, ...backup } of older.slice(0, MAX_PROBED_BACKUPS)) {
    const holders = stores.filter(({ name }) => hasCompleteCopy({ ...backup, id, manifest }, name));
    const key = dataKey(backup.cluster, id, manifest.stored.encryption);
    for (const store of holders) {
      if (!(await isReadable(store, key, signal))) continue;
      const hint = `the newest backup that can be read now is ${id} from ${manifest.time} (revision ${manifest.revision}), on ${store.name}: specify that backup instead`;
      return new WardenError(error.code, error.message, {
        hint: `${hint}${error.hint === undefined ? '' : `. Otherwise: ${error.hint}`}`,
        cause: error,
      });
    }
  }
  return error;
}

async function isReadable(store: Store, key: string, signal: AbortSignal): Promise<boolean> {
  try {
    await store.get(key, { range: { offset: 0, length: 1 }, signal });
    return true;
  } catch {
    signal.throwIfAborted();
    return false;
  }
}
