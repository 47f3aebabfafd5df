/** Exports a backup or a point in time as the plain file that `etcdctl snapshot save` writes. */
import { createHash } from 'node:crypto';
import { hashContent } from '../../archive/decode.ts';
import { possibleSourcesOf } from '../../catalog/copies.ts';
import type { Backup } from '../../catalog/types.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import type { JobContext } from '../../context.ts';
import { asError, refused, WardenError } from '../../errors.ts';
import { dataKey } from '../../format/object-keys.ts';
import { storesInOrder } from '../../inspect/copies.ts';
import { openSnapshotFile } from '../../inspect/snapshot-file.ts';
import type { Store } from '../../store/types.ts';
import { command } from '../../util/quote.ts';
import { readSnapshot } from '../../verify/read-snapshot.ts';
import { compareContent } from '../../verify/reread.ts';
import type { RestoreSource } from '../build/types.ts';
import { sourceOfRecoveryPoint, type RecoveryPointInputs } from '../changes/database.ts';
import type { RecoveryPoint } from '../changes/recovery-point.ts';

/** Receives the plain bytes. They are valid only once the export has resolved. */
export interface ExportSink {
  write(block: Buffer): Promise<void>;
  /** Discards what was written, so that another copy can be tried. Returns false if that is impossible. */
  restart(): Promise<boolean>;
  /** The export only tests whether a restore can read the backup, so it tries the same copies in the same order. */
  readonly isReadCheck?: boolean;
}

/** For `export ID - > /dev/null`, which plans run before they stop etcd. */
export const DISCARDING_SINK: ExportSink = { write: () => Promise.resolve(), restart: () => Promise.resolve(true), isReadCheck: true };

export interface ExportResult {
  readonly source: string;
  readonly store: string | undefined;
  readonly bytes: number;
  readonly sha256: string;
}

const DISK_ERROR_CODES: ReadonlySet<string> = new Set(['disk-full', 'disk-failed']);

/** @throws WardenError `nothing-found` when no store has a complete copy, or the last error */
export async function exportBackup(
  backup: Backup,
  stores: readonly Store[],
  sink: ExportSink,
  identities: readonly string[] | undefined,
  { signal, logger, progress }: JobContext,
): Promise<ExportResult> {
  const { manifest, id, cluster } = backup;
  const { bytes: totalBytes, encryption } = manifest.stored;
  const key = dataKey(cluster, id, encryption);
  const { isReadCheck = false } = sink;
  const sources = isReadCheck ? storesInOrder(backup, { stores }).map(({ name }) => name) : possibleSourcesOf(backup);
  let failure: Error | undefined;
  for (const name of sources) {
    const store = stores.find((each) => each.name === name);
    if (store === undefined) continue;
    if (failure !== undefined && !(await sink.restart())) break;
    try {
      const message = `exporting ${id} from ${name}`;
      const onProgress = (bytes: number): void => progress({ step: 'read', message, bytes, totalBytes, subject: name });
      const hashes = await hashContent(store, key, { signal, identities, onPlain: (block) => sink.write(block), onProgress });
      compareContent(key, manifest, hashes);
      return { source: id, store: name, bytes: hashes.plainBytes, sha256: hashes.plainSha256 };
    } catch (thrown) {
      signal.throwIfAborted();
      failure = asError(thrown);
      if (!(failure instanceof WardenError) || failure.code === 'key-missing') throw failure;
      const mayBeOutputError = !isReadCheck && DISK_ERROR_CODES.has(failure.code);
      if (mayBeOutputError) throw failure;
      logger.warn({ id, store: name, error: failure }, 'failed to export this copy');
    }
  }
  if (failure !== undefined) throw failure;
  throw new WardenError('nothing-found', `no reachable store has a complete copy of ${id}`, {
    hint: `\`${command('etcd-warden', 'show', id)}\` lists its copies`,
  });
}

/**
 * Exports a snapshot file, which may be compressed or encrypted.
 * @throws WardenError `refused` when it has no trailer, which would prove that its bytes are
 *   unchanged
 */
export async function exportFile(
  path: string,
  sink: ExportSink,
  identities: readonly string[] | undefined,
  context: JobContext,
): Promise<ExportResult> {
  const { signal, progress, config } = context;
  const snapshot = await openSnapshotFile(path, { identities, signal, progress, scratchDirectory: scratchDirectory(config) });
  try {
    const sha256 = createHash('sha256');
    const take = (block: Buffer): Promise<void> => {
      sha256.update(block);
      return sink.write(block);
    };
    const { trailer, databaseBytes, databaseSha256 } = await readSnapshot(snapshot.file, path, take, context);
    if (!trailer)
      throw refused(
        `${path} has no trailer, so nothing proves that its bytes are unchanged`,
        'restore it with `etcdutl snapshot restore --skip-hash-check`, or use `etcd-warden import`, which checks all data',
      );
    await take(databaseSha256);
    return { source: path, store: undefined, bytes: databaseBytes + databaseSha256.length, sha256: sha256.digest('hex') };
  } finally {
    await snapshot.close();
  }
}

/** @throws WardenError the errors of {@link buildRecoveryPoint} and of the sink */
export async function exportPointInTime(
  point: RecoveryPoint,
  inputs: RecoveryPointInputs,
  sink: ExportSink,
  context: JobContext,
): Promise<ExportResult> {
  const name = `${point.backup.id} at revision ${point.revision}`;
  return exportSource(sourceOfRecoveryPoint(point, inputs, context, undefined), name, sink, context.signal);
}

/** Exports the data that a restore would read. Closes the source. */
export async function exportSource(source: RestoreSource, name: string, sink: ExportSink, signal: AbortSignal): Promise<ExportResult> {
  try {
    const sha256 = createHash('sha256');
    const take = (block: Buffer): Promise<void> => {
      sha256.update(block);
      return sink.write(block);
    };
    const restart = (): Promise<void> => Promise.resolve();
    const { databaseBytes, databaseSha256, store } = await source.readInto({ write: take, restart }, signal);
    // As in an etcd snapshot, the database is followed by its SHA-256.
    const trailer = Buffer.from(databaseSha256, 'hex');
    await take(trailer);
    return { source: name, store, bytes: databaseBytes + trailer.length, sha256: sha256.digest('hex') };
  } finally {
    await source.close();
  }
}
