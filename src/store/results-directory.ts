/**
 * Chooses the directory for the results that a read-only store rejects. It is named after the store's first name, because
 * older results have nothing else. A file for each location points to it, so that the results follow a renamed store:
 *
 *     results/bucket/...                the results
 *     results/4f0c2a9be1d7.location     "bucket"
 */
import { join } from 'node:path';
import { storeIdOf } from '../config/store-locations.ts';
import type { Config } from '../config/types.ts';
import { readSmallFile, replaceSmallFile } from '../disk/small-file.ts';

const DIRECTORY_NAME = /^[a-z0-9][a-z0-9.-]*$/;

/** Never rejects. */
export async function findResultsDirectory(
  name: string,
  { stateDir, stores, rootStores = stores, storePrefix = '' }: Pick<Config, 'stateDir' | 'stores' | 'rootStores' | 'storePrefix'>,
): Promise<string> {
  const root = join(stateDir, 'results');
  const id = storeIdOf(rootStores[name]);
  const known = await readPointer(root, id);
  if (known !== undefined) return join(root, known, storePrefix);

  // A store that has moved keeps its results, unless its old location is still in use under another name.
  const otherIds = Object.values(rootStores)
    .map(storeIdOf)
    .filter((other) => other !== id);
  const taken = await Promise.all(otherIds.map((other) => readPointer(root, other)));
  const directory = taken.includes(name) ? `${name}.${id}` : name;
  // A user who cannot write the state directory can still read the results.
  await replaceSmallFile(pointerPathOf(root, id), directory, { synced: true }).catch(() => undefined);
  return join(root, directory, storePrefix);
}

async function readPointer(root: string, id: string): Promise<string | undefined> {
  const text = await readSmallFile(pointerPathOf(root, id)).catch(() => '');
  return DIRECTORY_NAME.test(text) ? text : undefined;
}

function pointerPathOf(root: string, id: string): string {
  return join(root, `${id}.location`);
}
