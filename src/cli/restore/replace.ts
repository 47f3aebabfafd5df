/** Decides whether a restore may move existing data aside, and prompts for it. */
import { refused } from '../../errors.ts';
import type { OldData } from '../../restore/flows/old-data.ts';
import type { RestoreInvocation } from './flags.ts';
import { confirm } from '../output/prompt.ts';

/**
 * Without a terminal, --replace is enough, unless it would move a different cluster out of a directory that nobody named.
 * @throws WardenError `refused`
 */
export async function confirmReplacement(
  invocation: RestoreInvocation,
  { directories, doubts, warnings: [foreign] }: OldData,
  { source, isDirectoryNamed }: { readonly source: string; readonly isDirectoryNamed: boolean },
): Promise<void> {
  const { prompt, json, options } = invocation;
  const isAsked = prompt !== undefined && !json && options.yes !== true;
  if (foreign !== undefined && !isDirectoryNamed && !isAsked)
    throw refused(foreign, 'if you want to replace that cluster, name its directory with --data-dir');
  if (prompt === undefined) return;
  const what = `replace ${directories.join(', ')}`;
  const question = `${what} with ${source}? The old data is kept as NAME.before-restore-TIME.`;
  const facts = doubts.map(({ message }) => message);
  await confirm(invocation, [what, ...facts].join('; '), [...facts, question].join('. '), '--plan');
}
