/** Changes the settings of an etcd, whichever service runs it. */
import { dirname } from 'node:path';
import { NeedsManualSteps } from '../manual-steps.ts';
import { exists, findWriteObstacle, keepCopy, writeEdit } from '../../data-dir/files.ts';
import { stampOf } from '../../data-dir/moved-away.ts';
import { HELD } from '../static-pods.ts';
import type { SettingChange } from './settings-text.ts';
import type { EtcdService } from './types.ts';

/**
 * Tries the edits without writing them.
 * @param others more files that must be writable
 * @returns the files that would change
 * @throws WardenError `refused`
 */
export async function tryEdits(
  service: EtcdService,
  changes: readonly SettingChange[],
  signal: AbortSignal,
  others: readonly string[] = [],
): Promise<string[]> {
  const paths = (await service.planEdits(changes, signal)).map(({ path }) => path);
  for (const path of [...paths, ...others]) {
    const directory = (await exists(dirname(path))) ? dirname(path) : dirname(dirname(path));
    const reason = await findWriteObstacle(directory);
    if (reason !== undefined)
      throw new NeedsManualSteps(
        `cannot change the settings of ${service.name}: ${directory} is not writable (${reason})`,
        'make it writable',
      );
  }
  return paths;
}

/**
 * A static pod must be stopped.
 * @param keepOriginal is called before a file is changed or created
 * @returns the files that were changed
 */
export async function applyEdits(
  service: EtcdService,
  changes: readonly SettingChange[],
  keepOriginal: (path: string) => Promise<unknown>,
  signal: AbortSignal,
): Promise<string[]> {
  const edits = await service.planEdits(changes, signal);
  for (const edit of edits) {
    await keepOriginal(edit.path);
    await writeEdit(edit, signal);
  }
  await service.reload?.(signal);
  return edits.map(({ path }) => path);
}

/** Copies a file that is about to be edited, under a name that no service reads. Returns undefined for a new file. */
export async function keepBeside(path: string, now: Date): Promise<string | undefined> {
  return (await exists(path)) ? keepCopy(path, `${path.replace(HELD, '')}.replaced-${stampOf(now)}`) : undefined;
}
