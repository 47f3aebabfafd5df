/** Reads the files that were stored with a backup, and compares them with its manifest. */
import { createHash } from 'node:crypto';
import type { Backup } from '../catalog/types.ts';
import type { JobContext } from '../context.ts';
import { asError, errorDetails, WardenError } from '../errors.ts';
import { filesKey } from '../format/object-keys.ts';
import type { Manifest, StoredFiles } from '../format/types.ts';
import { withStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import { filesOnlyStoresOf } from '../catalog/host-files.ts';

export interface FilesCheck {
  /** `failed`: damaged. `inconclusive`: the store did not respond. */
  readonly outcome: 'ok' | 'failed' | 'missing' | 'inconclusive';
  readonly reason?: string;
}

/** Twice the size that is ever written. A damaged or hostile manifest must not control memory use. */
const MAX_BYTES = 32 * 2 ** 20;

/**
 * Returns the whole object, which is small, still encrypted.
 * @throws WardenError `object-missing`, `verification-failed`, or the error of the store
 */
export async function readStoredFiles(
  { id, cluster }: Pick<Manifest, 'id' | 'cluster'>,
  files: StoredFiles,
  store: Store,
  signal: AbortSignal,
): Promise<Buffer> {
  const key = filesKey(cluster, id);
  const head = await store.head(key, { signal });
  if (head === undefined) throw new WardenError('object-missing', `${store.name} has no object ${key}`);
  const body = head.size === files.bytes && head.size <= MAX_BYTES ? await store.get(key, { signal, maxLength: files.bytes }) : undefined;
  if (body !== undefined && createHash('sha256').update(body).digest('hex') === files.sha256) return body;
  throw new WardenError('verification-failed', `${key} on ${store.name} does not match the checksum in the manifest`, {
    hint: 'use the files on another store, or those of another backup',
  });
}

/**
 * Checks the files on this store. Files in separate stores are checked there, together with the first copy of their
 * backup.
 * @returns undefined if there is nothing to check. Throws only when the signal aborts
 */
export async function checkStoredFiles({ copies, manifest }: Backup, store: Store, context: JobContext): Promise<FilesCheck | undefined> {
  const { files } = manifest;
  if (files === undefined) return undefined;
  if (copies.find((copy) => copy.store === store.name)?.files !== undefined) return check(manifest, files, store, context);
  const { config, logger, signal } = context;
  const filesOnlyStores = filesOnlyStoresOf(manifest, config);
  if (filesOnlyStores.length === 0 || copies.find((copy) => copy.manifest === 'present')?.store !== store.name) return undefined;
  try {
    const checks = await withStores(config, filesOnlyStores, logger, (opened) =>
      Promise.all(opened.map((each) => check(manifest, files, each, context))),
    );
    return checks.find(({ outcome }) => outcome !== 'ok') ?? checks[0];
  } catch (error) {
    signal.throwIfAborted();
    return { outcome: 'inconclusive', reason: asError(error).message };
  }
}

async function check(manifest: Manifest, files: StoredFiles, store: Store, { signal, logger }: JobContext): Promise<FilesCheck> {
  try {
    await readStoredFiles(manifest, files, store, signal);
    return { outcome: 'ok' };
  } catch (error) {
    signal.throwIfAborted();
    const { code, message } = errorDetails(error);
    logger.error({ id: manifest.id, store: store.name, error: asError(error) }, 'the files stored with the backup are unusable');
    return { outcome: code === 'verification-failed' ? 'failed' : code === 'object-missing' ? 'missing' : 'inconclusive', reason: message };
  }
}
