/** Opens the keys at a point in time between two backups. */
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { scanDirectory } from '../../inspect/key-directory.ts';
import { inspectScratch } from '../../inspect/scratch.ts';
import type { KeyDirectory, OpenedSnapshot } from '../../inspect/types.ts';
import type { SourceContext } from '../build/snapshot-source.ts';
import { backupAt, buildRecoveryPoint, isEncrypted, type RecoveryPointInputs } from './database.ts';
import type { RecoveryPoint } from './recovery-point.ts';

export interface OpenedRecoveryPoint {
  readonly snapshot: OpenedSnapshot;
  readonly directory: KeyDirectory;
  close(): Promise<void>;
}

/** @throws WardenError as `buildRecoveryPoint` */
export async function openRecoveryPoint(
  point: RecoveryPoint,
  inputs: RecoveryPointInputs,
  context: SourceContext,
): Promise<OpenedRecoveryPoint> {
  const { identities, stores } = inputs;
  const database = await buildRecoveryPoint(point, inputs, context);
  const snapshot: OpenedSnapshot = {
    name: point.backup.id,
    file: { ...database.file, encrypted: database.encrypted, compressed: false, close: () => Promise.resolve() },
    backup: backupAt(point),
    store: stores.find(({ name }) => name === database.store),
    close: () => Promise.resolve(),
  };
  const scratch = inspectScratch(scratchDirectory(context.config), { encrypted: isEncrypted(point) });
  const directory = scanDirectory(snapshot, { scratch, identities, progress: context.progress });
  return {
    snapshot,
    directory,
    async close() {
      await directory.close();
      await database.close();
    },
  };
}
