/**
 * Lets a host check backups in stores to which it has read-only access. Objects that such a store rejects are kept in a
 * local directory and appear to be in the store. This applies only to check results and dismissals: a hold, for
 * example, would protect nothing if it existed only here.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { WardenError } from '../errors.ts';
import { compareKeys } from './keys.ts';
import { isErrno } from './local/errors.ts';
import { infoOf, walk } from './local/list.ts';
import { readSmallFile, replaceSmallFile } from './local/small-file.ts';
import type { ObjectInfo, Store } from './types.ts';

const RESULT = /^[^/]+\/checks\/[^/]+\/[^/]+-(?:verify|drill|ended)-[^/]+$/;

export function withOwnResults(store: Store, folder: string): Store {
  const own = (key: string): string | undefined => (RESULT.test(key) ? join(folder, key) : undefined);
  const call = {
    name: store.name,
    kind: store.kind,
    location: store.location,
    spoolFolder: store.spoolFolder,
    check: store.check.bind(store),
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
    ...(store.trouble === undefined ? {} : { trouble: store.trouble.bind(store) }),
    ...(store.requireSettled === undefined ? {} : { requireSettled: store.requireSettled.bind(store) }),
    async put(key, body, options) {
      const path = own(key);
      try {
        return await store.put(key, body, options);
      } catch (error) {
        if (path === undefined || !isReadOnly(error)) throw error;
        await replaceSmallFile(path, body.toString('utf8'), { synced: true });
        return { key, size: body.length, crc32: crc32(body).toString(16).padStart(8, '0'), confirmed: 'checksum', onlyHere: true };
      }
    },
    async get(key, options) {
      const path = own(key);
      if (path !== undefined && (await infoOf(path, key)) !== undefined) return Buffer.from(await readSmallFile(path));
      return store.get(key, options);
    },
    async head(key, options) {
      const path = own(key);
      return (path === undefined ? undefined : await infoOf(path, key)) ?? store.head(key, options);
    },
    list: (prefix, { signal, startAfter = '' }) =>
      inOrder(
        store.list(prefix, startAfter === '' ? { signal } : { signal, startAfter }),
        ownObjects(folder, { prefix, startAfter, signal }),
      ),
    async forget(key) {
      const path = own(key);
      if (path !== undefined) await rm(path, { force: true });
    },
  };
}

function isReadOnly(error: unknown): boolean {
  return error instanceof WardenError && (error.code === 'store-denied' || isErrno(error.cause, 'EROFS'));
}

async function* ownObjects(folder: string, window: Parameters<typeof walk>[1]): AsyncGenerator<ObjectInfo> {
  try {
    yield* walk(folder, window);
  } catch (error) {
    if (!isErrno(error, 'ENOENT')) throw error;
  }
}

/** Merges two listings that are already sorted. */
async function* inOrder(theirs: AsyncIterable<ObjectInfo>, ours: AsyncGenerator<ObjectInfo>): AsyncGenerator<ObjectInfo> {
  let next = await ours.next();
  for await (const info of theirs) {
    for (; next.done !== true && compareKeys(next.value.key, info.key) < 0; next = await ours.next()) yield next.value;
    yield info;
  }
  for (; next.done !== true; next = await ours.next()) yield next.value;
}
