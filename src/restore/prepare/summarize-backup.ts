/** Reads the first pages of a stored backup, which show its members, revision and alarms. */
import { TRAILER_LENGTH } from '../../archive/snapshot-receiver.ts';
import { FRAME_LENGTH } from '../../archive/zstd/frames.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import { openCopies } from '../../inspect/copies.ts';
import { type SnapshotSummary, summarizeSnapshot } from '../build/snapshot-summary.ts';
import { databaseOf } from '../../verify/read-snapshot.ts';
import { provesDamage } from '../../verify/verify.ts';
import { suggestReadableBackup } from '../archive-tier.ts';
import type { ChosenRecoveryPoint } from '../changes/recovery-point-choice.ts';
import { withFallbackHint } from '../fallback-hint.ts';
import { findIntactCopy } from '../intact-copy.ts';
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
    return await summarizeSnapshot(database, signal);
  } finally {
    await snapshot.close();
  }
}

/** The first frame has the meta pages. In a database that has grown, the last one has the roots and the newest records. */
function estimateFrameBytes({ manifest: { stored, plain } }: Backup): number {
  const compression = Math.min(1, stored.bytes / plain.bytes);
  return Math.ceil(FRAME_SIZE_MARGIN * compression * FRAME_LENGTH);
}
