/** Tells the paths that the user listed in `backup.files` from those that a preset adds. */
import { realpath } from 'node:fs/promises';
import { FILE_SETS } from '../../config/formats/file-sets.ts';
import { isWithin } from '../../util/mounts.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { orAbort } from '../../util/waiting.ts';
import type { FileProblem } from './read.ts';

/** A hung file system must not block the backup. */
const RESOLVE_TIMEOUT_MS = 5_000;

/** Returns the problems that leave the backup without the present content of a listed path, or of a file below it. */
export async function findListedLosses(
  configured: readonly string[],
  problems: readonly FileProblem[],
  signal: AbortSignal,
): Promise<FileProblem[]> {
  const losses = problems.filter(({ kind }) => kind === 'unread' || kind === 'stale');
  if (losses.length === 0) return [];
  const listed = configured.filter((each) => !Object.hasOwn(FILE_SETS, each));
  const limited = abortAfter(RESOLVE_TIMEOUT_MS, signal);
  // A listed symlink stands for its target.
  const targets = await Promise.all(listed.map((path) => orAbort(realpath(path), limited).catch(() => path)));
  const wanted = [...listed, ...targets];
  return losses.filter((loss) => wanted.some((path) => isWithin(loss.path, path)));
}
