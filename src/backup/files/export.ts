/** Reads the files that were stored with a backup. */
import { missingIdentityHint } from '../../archive/age/age.ts';
import { decodeBytes } from '../../archive/decode.ts';
import { readTar } from '../../archive/tar.ts';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { filesKey } from '../../format/object-keys.ts';
import type { StoredFiles } from '../../format/types.ts';
import { withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { readStoredFiles } from '../../verify/stored-files.ts';
import { READ_LIMITS } from './read.ts';
import { unpackFiles, type UnpackResult, type UnpackOptions } from './unpack.ts';
import { filesOnlyStoresOf } from '../../catalog/host-files.ts';

export interface FilesArchive {
  readonly store: string;
  readonly files: StoredFiles;
  /** Streams the plain tar archive. Can be called more than once. */
  readonly stream: () => AsyncIterable<Buffer>;
}

/**
 * @param stores the open stores; other stores that are configured for the files are tried too
 * @throws WardenError `nothing-found` when the backup has no files, `key-missing`, or why no store
 *   could deliver them
 */
export async function openFiles(
  { id, cluster, manifest }: Backup,
  stores: readonly Store[],
  identities: readonly string[] | undefined,
  { config, logger, signal }: JobContext,
): Promise<FilesArchive> {
  const { files } = manifest;
  if (files === undefined)
    throw new WardenError('nothing-found', `the backup ${id} has no host files`, {
      hint: 'set backup.files to store files with each backup; `etcd-warden show ID` shows whether an older backup has them',
    });
  if (identities === undefined)
    throw new WardenError('key-missing', `the files of ${id} are encrypted, and no identity is configured`, {
      hint: missingIdentityHint(),
    });
  let lastError: Error | undefined;
  const readFrom = async (candidates: readonly Store[]): Promise<FilesArchive | undefined> => {
    for (const store of candidates) {
      try {
        const body = await readStoredFiles(manifest, files, store, signal);
        return { store: store.name, files, stream: () => decodeBytes(once(body), filesKey(cluster, id), { signal, identities }) };
      } catch (error) {
        signal.throwIfAborted();
        // The error for a damaged copy is more useful than the error from a store that never had the files.
        if (lastError === undefined || !isMissing(error)) lastError = asError(error);
      }
    }
    return undefined;
  };
  const intended = files.stores ?? manifest.stores;
  const possible = new Set([...intended, ...filesOnlyStoresOf(manifest, config)]);
  const closed = [...possible].filter((name) => Object.hasOwn(config.stores, name) && !stores.some((store) => store.name === name));
  const found = (await readFrom(stores)) ?? (closed.length === 0 ? undefined : await withStores(config, closed, logger, readFrom));
  if (found !== undefined) return found;
  if (lastError !== undefined && !isMissing(lastError)) throw lastError;
  throw new WardenError('nothing-found', `none of the queried stores has the files of ${id}`, {
    hint: `the files were meant for: ${intended.join(', ')}; add that store with --from, in addition to the store with the backup`,
  });
}

export function unpackArchive({ stream }: FilesArchive, directory: string, options: UnpackOptions): Promise<UnpackResult> {
  return unpackFiles(() => readTar(stream(), READ_LIMITS.bytes), directory, options);
}

async function* once(body: Buffer): AsyncGenerator<Buffer> {
  yield body;
}

function isMissing(error: unknown): boolean {
  return error instanceof WardenError && error.code === 'object-missing';
}
