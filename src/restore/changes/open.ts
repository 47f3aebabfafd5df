/** Opens the keys at a point in time between two backups. */
import { scratchFolder } from '../../config/scratch-folder.ts';
import { scanDirectory } from '../../inspect/scan.ts';
import { inspectScratch } from '../../inspect/scratch.ts';
import type { KeyDirectory, OpenedSnapshot } from '../../inspect/types.ts';
import type { SourceContext } from '../source.ts';
import { buildMoment, isEncrypted, type MomentInputs } from './database.ts';
import type { Moment } from './types.ts';
import { backupAt } from './source.ts';

export interface OpenedMoment {
  readonly snapshot: OpenedSnapshot;
  readonly directory: KeyDirectory;
  close(): Promise<void>;
}

/** @throws WardenError as `buildMoment` */
export async function openMoment(moment: Moment, inputs: MomentInputs, context: SourceContext): Promise<OpenedMoment> {
  const { identities, stores } = inputs;
  const database = await buildMoment(moment, inputs, context);
  const snapshot: OpenedSnapshot = {
    name: moment.backup.id,
    file: { ...database.file, encrypted: database.encrypted, compressed: false, close: () => Promise.resolve() },
    backup: backupAt(moment),
    store: stores.find(({ name }) => name === database.store),
    close: () => Promise.resolve(),
  };
  const scratch = inspectScratch(scratchFolder(context.config), { encrypted: isEncrypted(moment) });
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
