/** Checks output paths that evidently mean something else, such as `host:/srv/snapshot.db`. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Misreading, misreadingOf, misreadWarningOf, showMisread } from '../../config/formats/misread-path.ts';
import { usageError } from '../../errors.ts';
import type { CommandRequest } from './request.ts';

/**
 * @returns warnings about files
 * @throws WardenError `usage` instead of creating such a directory
 */
export function checkOutputPaths({ definition, args, options }: CommandRequest): string[] {
  const { files = [], directories = [] } = definition.outputs?.(args, options) ?? {};
  const [directory] = findMisread(directories);
  if (directory !== undefined)
    throw usageError(
      `${showMisread(directory.text)} looks like ${directory.looksLike}, not like a directory`,
      'give a directory on this host or on a mount; for a directory of this name, put ./ before it',
    );
  return findMisread(files.filter((file) => file !== '-')).map((file) => misreadWarningOf(file.text, resolve(file.text), file));
}

function findMisread(paths: readonly (string | undefined)[]): (Misreading & { readonly text: string })[] {
  return paths.flatMap((text = '') => {
    const misreading = misreadingOf(text);
    return misreading === undefined || existsSync(text) ? [] : [{ ...misreading, text }];
  });
}
