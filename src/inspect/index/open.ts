/** Opens the key index of a backup. */
import { hashStored } from '../../archive/decode.ts';
import { openObject, type OpenOptions } from '../../archive/open.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { WardenError } from '../../errors.ts';
import { indexKey } from '../../format/object-keys.ts';
import type { Manifest } from '../../format/types.ts';
import type { KeyDirectory, OpenedSnapshot } from '../types.ts';
import { indexInvalid, type IndexSubject } from './format.ts';
import { readKeyIndex } from './reader.ts';

/**
 * @param values reads the values of the keys
 * @returns undefined for a snapshot file, or a backup without an index
 * @throws WardenError `index-invalid`, `key-missing`, and errors of the store
 */
export async function openKeyIndex(
  snapshot: OpenedSnapshot,
  { identities, signal }: OpenOptions,
  values: RandomAccess = snapshot.file,
): Promise<KeyDirectory | undefined> {
  const { backup, store } = snapshot;
  if (backup === undefined || store === undefined) return undefined;
  const { manifest } = backup;
  const key = indexKey(manifest.cluster, manifest.id, manifest.stored.encryption);
  try {
    const object = await asIndex(manifest.id, () => openObject(store, key, { signal, identities }));
    const index = {
      size: object.size,
      read: (offset: number, length: number, readSignal?: AbortSignal) =>
        asIndex(manifest.id, () => object.read(offset, length, readSignal)),
      close: () => object.close(),
    };
    return await readKeyIndex({ index, snapshot: values, subject: subjectOf(manifest), signal });
  } catch (error) {
    if (error instanceof WardenError && error.code === 'object-missing') return undefined;
    throw error;
  }
}

/** Reads the entire index, which is about 1% of the size of its backup. */
export async function isIndexSigned({ backup, store }: OpenedSnapshot, signed: ReadonlySet<string>, signal: AbortSignal): Promise<boolean> {
  if (backup === undefined || store === undefined) return true;
  const { cluster, id, stored } = backup.manifest;
  return signed.has((await hashStored(store, indexKey(cluster, id, stored.encryption), { signal })).storedSha256);
}

export function subjectOf({ id, plain }: Manifest): IndexSubject {
  return { id, sha256: plain.sha256, plainBytes: plain.bytes };
}

/** Converts decompression and decryption errors to `index-invalid`, because those layers do not know that they are reading an index. */
async function asIndex<Result>(id: string, read: () => Promise<Result>): Promise<Result> {
  try {
    return await read();
  } catch (error) {
    const damaged = error instanceof WardenError && (error.code === 'verification-failed' || error.code === 'not-seekable');
    throw damaged ? indexInvalid(error.message, id) : error;
  }
}
