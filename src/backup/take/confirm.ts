/** Checks that a store holds what was uploaded. If the store has no checksum, the object is read back. */
import { hashStored } from '../../archive/decode.ts';
import { WardenError } from '../../errors.ts';
import type { Manifest } from '../../format/types.ts';
import type { Store, StoredObject } from '../../store/types.ts';
import type { ProgressEvent } from '../../context.ts';

/** @throws WardenError `verification-failed`, or the error of reading the object */
export async function confirmStored(
  object: StoredObject,
  key: string,
  expected: Manifest['stored'],
  store: Store,
  { signal, progress }: { readonly signal: AbortSignal; readonly progress: (event: ProgressEvent) => void },
): Promise<void> {
  if (object.size !== expected.bytes) throw mismatchError(key, `${object.size} bytes`, `${expected.bytes} bytes`);
  if (object.crc32 !== expected.crc32) throw mismatchError(key, `CRC32 ${object.crc32}`, `CRC32 ${expected.crc32}`);
  if (object.confirmed === 'checksum') return;
  const message = `checking the copy on ${store.name}`;
  const read = await hashStored(store, key, {
    signal,
    onProgress: (bytes) => progress({ step: 'read', message, bytes, totalBytes: expected.bytes, subject: store.name }),
  });
  if (read.storedSha256 !== expected.sha256) throw mismatchError(key, `SHA-256 ${read.storedSha256}`, `SHA-256 ${expected.sha256}`);
}

function mismatchError(key: string, found: string, written: string): WardenError {
  return new WardenError('verification-failed', `${key} has ${found}, but the uploaded data had ${written}`, {
    hint: 'the store modifies objects; this object is not listed as a backup, and a later run removes it',
  });
}
