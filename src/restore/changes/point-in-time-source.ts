/** Provides a point in time between two backups as a source for restores and exports. */
import { createHash } from 'node:crypto';
import { createSweeper } from '../../archive/free-memory.ts';
import type { Backup } from '../../catalog/types.ts';
import { release } from '../../store/release-buffer.ts';
import type { SourceContext } from '../build/snapshot-source.ts';
import type { RestoreSource } from '../build/types.ts';
import {
  buildRecoveryPoint,
  buildRecoveryPointInto,
  isEncrypted,
  type RecoveryPointDatabase,
  type RecoveryPointInputs,
} from './database.ts';
import type { RecoveryPoint } from './recovery-point.ts';

const BLOCK_BYTES = 2 ** 20;

/** Kubernetes changes compress about as well as a Kubernetes database. The exact length is known only after the build. */
const PLAIN_PER_STORED = 5;

export interface RecoveryPointSource extends RestoreSource {
  readonly backup: Backup;
  /** Builds the database on first use, and keeps it until `close`. */
  database(): Promise<RecoveryPointDatabase>;
}

export function sourceOfRecoveryPoint(
  point: RecoveryPoint,
  inputs: RecoveryPointInputs,
  context: SourceContext,
  kubernetes: boolean | undefined,
): RecoveryPointSource {
  const { backup, segments, revision } = point;
  let building: Promise<RecoveryPointDatabase> | undefined;
  const database = (): Promise<RecoveryPointDatabase> => (building ??= buildRecoveryPoint(point, inputs, context));
  return {
    name: backup.id,
    backup: backupAt(point),
    // Every host must derive the same token, regardless of how the command specified the point in time.
    identity: `${backup.id}@${revision}`,
    databaseBytes: segments.reduce((sum, { bytes }) => sum + PLAIN_PER_STORED * bytes, backup.manifest.plain.bytes),
    proof: undefined,
    encrypted: isEncrypted(point),
    // This is only for the plan. If the change log adds the first Kubernetes keys, the restore detects them in the data.
    kubernetes,
    database,
    async readInto(sink, signal) {
      const { file, store, provedAt, doubts } = await database();
      const sha256 = createHash('sha256');
      const sweep = createSweeper();
      for (let at = 0; at < file.size; at += BLOCK_BYTES) {
        const block = await file.read(at, Math.min(BLOCK_BYTES, file.size - at), signal);
        sha256.update(block);
        await sink.write(block);
        sweep(block.length);
        release(block);
      }
      return { databaseBytes: file.size, databaseSha256: sha256.digest('hex'), compared: true, store, provedAt, doubts };
    },
    buildInto: (file, signal) => buildRecoveryPointInto(file, point, inputs, { ...context, signal }),
    close: async () => (await building?.catch(() => undefined))?.close(),
  };
}

/** Describes the backup as if it had been taken at the point in time. Omits the fields that the changes invalidate. */
export function backupAt({ backup, revision }: Pick<RecoveryPoint, 'backup' | 'revision'>): Backup {
  const { keyCount: _keyCount, proof: _proof, ...manifest } = backup.manifest;
  return { ...backup, proof: undefined, manifest: { ...manifest, revision: String(revision) } };
}
