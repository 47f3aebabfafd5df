/** The command that saves the writes which only moved data has. */
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { readAttempts } from '../../platform/attempts/read.ts';
import type { GivenUp, LossAccount } from './account/types.ts';
import { pushAll } from '../../util/values.ts';
import { command } from '../../util/quote.ts';

/** @param keptData completes "writes that ... lacks" */
export function saveWarningsOf(givenUp: readonly GivenUp[], moved: DataPaths | undefined, keptData: string): string[] {
  // Without a revision, the data cannot be read.
  const onDisk = givenUp.find(({ kind, until }) => kind === 'disk' && until !== null);
  if (onDisk === undefined || moved === undefined) return [];
  const walFlag = moved.walDir === undefined ? [] : ['--from-wal-dir', moved.walDir];
  const save = command('etcd-warden', 'export', moved.dataDir, 'old.db', ...walFlag);
  const found = `the data that was moved aside ${onDisk.certainty === 'lost' ? 'has' : 'may have'} writes that ${keptData} lacks`;
  return [`${found}. \`${save}\` saves it for \`diff\` and \`get --put\``];
}

/** Call this after the restore has moved the data aside. */
export async function findRestoreSaveWarnings(replaced: readonly DataPaths[], loss: LossAccount | null): Promise<string[]> {
  if (loss === null) return [];
  const warnings: string[] = [];
  for (const paths of replaced) {
    const { setAside } = await readAttempts(paths);
    const moved = setAside.findLast(({ reason }) => reason === 'before-restore');
    const givenUp = loss.givenUp.filter(({ name }) => name === paths.dataDir);
    pushAll(warnings, saveWarningsOf(givenUp, moved, 'the restored data'));
  }
  return warnings;
}
