/**
 * Lets a host check backups in stores to which it has read-only access. Objects that such a store rejects are kept in a local
 * directory and appear to be in the store. This applies only to check results and dismissals: a hold, for example, would
 * protect nothing if it existed only here.
 */
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { statePath } from '../config/state-directory.ts';
import { storeIdOf } from '../config/store-locations.ts';
import type { Config } from '../config/types.ts';
import { readSmallFile, removeSmallFile, replaceSmallFile } from '../disk/small-file.ts';
import { WardenError } from '../errors.ts';
import { isErrno } from '../util/errno.ts';
import { mayFollow } from '../util/links.ts';
import { compareKeys } from './keys.ts';
import { statObject, walk } from './local/list.ts';
import type { RemoteStore } from './request-size.ts';
import type { ObjectInfo } from './types.ts';

const RESULT_KEY = /^.+\/(?:checks\/[^/]+\/[^/]+-(?:verify|drill|ended)-[^/]+|changes\/[^/]+\/[^/]+\.damaged)$/;

export function withLocalResults(store: RemoteStore, directory: string): RemoteStore {
  const localPathOf = (key: string): string | undefined => (RESULT_KEY.test(key) ? join(directory, key) : undefined);
  const call = {
    name: store.name,
    kind: store.kind,
    location: store.location,
    spoolDirectory: store.spoolDirectory,
    prepareSpoolDirectory: store.prepareSpoolDirectory,
    check: store.check.bind(store),
    readSpace: store.readSpace?.bind(store),
    identifyDirectory: store.identifyDirectory,
    upload: store.upload.bind(store),
    stream: store.stream.bind(store),
    delete: store.delete.bind(store),
    sweep: store.sweep.bind(store),
    close: store.close.bind(store),
  };
  return {
    ...call,
    // Some stores collect their notes while they are in use.
    get remarks() {
      return store.remarks ?? [];
    },
    versions: store.versions,
    isAppendOnly: store.isAppendOnly,
    readExpiry: store.readExpiry,
    checkRequestSize: store.checkRequestSize,
    putInParts: store.putInParts,
    ...(store.retryReason === undefined ? {} : { retryReason: store.retryReason.bind(store) }),
    ...(store.requireModifiable === undefined ? {} : { requireModifiable: store.requireModifiable.bind(store) }),
    async put(key, body, options) {
      const path = localPathOf(key);
      try {
        return await store.put(key, body, options);
      } catch (error) {
        if (path === undefined || !isReadOnly(error)) throw error;
        await replaceSmallFile(path, body.toString('utf8'), { synced: true });
        return { key, size: body.length, crc32: crc32(body).toString(16).padStart(8, '0'), confirmed: 'checksum', onlyHere: true };
      }
    },
    async get(key, options) {
      const path = localPathOf(key);
      if (path !== undefined && (await statLocalObject(path, key)) !== undefined) return Buffer.from(await readSmallFile(path));
      return store.get(key, options);
    },
    async head(key, options) {
      const path = localPathOf(key);
      return (path === undefined ? undefined : await statLocalObject(path, key)) ?? store.head(key, options);
    },
    list: (prefix, options) =>
      mergeSorted(
        store.list(prefix, options),
        listLocalObjects(directory, { prefix, startAfter: options.startAfter ?? '', signal: options.signal }),
      ),
    async forget(key) {
      const path = localPathOf(key);
      if (path !== undefined) await removeSmallFile(path);
    },
  };
}

function isReadOnly(error: unknown): boolean {
  return error instanceof WardenError && (error.code === 'store-denied' || isErrno(error.cause, 'EROFS'));
}

/** Results behind a refused link count as missing, so that the store stays usable. */
async function statLocalObject(path: string, key: string): Promise<ObjectInfo | undefined> {
  return (await mayFollow(path)) ? statObject(path, key) : undefined;
}

async function* listLocalObjects(directory: string, window: Parameters<typeof walk>[1]): AsyncGenerator<ObjectInfo> {
  if (!(await mayFollow(directory))) return;
  try {
    yield* walk(directory, window);
  } catch (error) {
    if (!isErrno(error, 'ENOENT')) throw error;
  }
}

/** Merges two listings that are already sorted. */
async function* mergeSorted(remote: AsyncIterable<ObjectInfo>, local: AsyncGenerator<ObjectInfo>): AsyncGenerator<ObjectInfo> {
  let next = await local.next();
  for await (const info of remote) {
    for (; next.done !== true && compareKeys(next.value.key, info.key) < 0; next = await local.next()) yield next.value;
    yield info;
  }
  for (; next.done !== true; next = await local.next()) yield next.value;
}

// Chooses the directory for the results that a read-only store rejects. It is named after the store's first name, because
// older results have nothing else. A file for each location points to it, so that the results follow a renamed store:
//
//     results/bucket/...                the results
//     results/4f0c2a9be1d7.location     "bucket"

const DIRECTORY_NAME = /^[a-z0-9][a-z0-9.-]*$/;

/** Never rejects. */
export async function findResultsDirectory(
  name: string,
  { stateDir, stores, rootStores = stores, storePrefix = '' }: Pick<Config, 'stateDir' | 'stores' | 'rootStores' | 'storePrefix'>,
): Promise<string> {
  const root = statePath(stateDir, 'results');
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
