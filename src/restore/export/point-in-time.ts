/** Exports the data at a point in time between two backups as a plain snapshot. */
import { createHash } from 'node:crypto';
import type { JobContext } from '../../context.ts';
import type { RecoveryPointInputs } from '../changes/database.ts';
import type { RecoveryPoint } from '../changes/types.ts';
import { sourceOfRecoveryPoint } from '../changes/point-in-time-source.ts';
import type { RestoreSource } from '../build/types.ts';
import type { ExportResult, ExportSink } from './backup.ts';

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
