/**
 * Moves a member's data and replaces a file, in a child process to which SELinux appears enabled. It takes the paths as
 * a JSON argument.
 */
import { moveData } from '../../../src/data-dir/data-dir.ts';
import { writeEdit } from '../../../src/data-dir/files.ts';

export interface LabelSpec {
  readonly dataDir: string;
  readonly file: string;
}

if (import.meta.main) {
  const { dataDir, file } = JSON.parse(process.argv[2]!) as LabelSpec;
  const signal = AbortSignal.timeout(30_000);
  await moveData({ dataDir, walDir: undefined }, 'NOW', signal);
  await writeEdit({ path: file, text: 'changed\n' }, signal);
}
