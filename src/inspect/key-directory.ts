/** Opens the keys of a snapshot through its key index, or by reading the whole file. */
import { ScratchCache } from '../archive/scratch-cache.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { blame } from '../boltdb/errors.ts';
import { WardenError } from '../errors.ts';
import { readHead } from '../mvcc/head.ts';
import { command } from '../util/quote.ts';
import { verifyHint } from '../catalog/copies.ts';
import { isIndexSigned, openKeyIndex } from './index/open.ts';
import { scanDirectory } from './scan.ts';
import { inspectScratch } from './scratch.ts';
import type { KeyDirectory, OpenedSnapshot, OpenSnapshotOptions } from './types.ts';

/**
 * The caller closes the key directory before the snapshot.
 * @returns `indexed` if a lookup reads only a few blocks instead of the whole file
 */
export async function openKeyDirectory(
  snapshot: OpenedSnapshot,
  options: Omit<OpenSnapshotOptions, 'catalog' | 'stores' | 'store'>,
): Promise<{ readonly directory: KeyDirectory; readonly indexed: boolean }> {
  const { identities, signal, note } = options;
  const scratch = inspectScratch(options.scratchDirectory, { encrypted: snapshot.file.encrypted });
  const cache = snapshot.file.compressed ? new ScratchCache(snapshot.file, scratch) : undefined;
  try {
    const directory = await openKeyIndex(snapshot, { identities, signal }, cache);
    if (directory !== undefined) {
      const isIndexUnsigned = options.signedObjects !== undefined && !(await isIndexSigned(snapshot, options.signedObjects, signal));
      if (isIndexUnsigned)
        note?.(
          `the key index of ${snapshot.name} has no trusted signature, so keys may be missing from this result; \`${command('etcd-warden', 'verify', snapshot.name, '--repair-index')}\` rebuilds the index`,
        );
      return { directory: directoryOf(snapshot, directory, cache), indexed: true };
    }
  } catch (error) {
    // Without the private key, the snapshot itself is unreadable too.
    signal.throwIfAborted();
    if (!(error instanceof WardenError) || error.code === 'key-missing') throw error;
    const hint = error.code === 'index-invalid' && error.hint !== undefined ? ` (${error.hint})` : '';
    note?.(`${error.message}; reading the whole file instead${hint}`);
  }
  await checkRevision(snapshot, signal);
  const directory = scanDirectory(snapshot, { scratch, identities, progress: options.progress, values: cache });
  return { directory: directoryOf(snapshot, directory, cache), indexed: false };
}

/** Names the snapshot in errors, and closes the cache too. */
function directoryOf({ name, backup }: OpenedSnapshot, directory: KeyDirectory, cache: ScratchCache | undefined): KeyDirectory {
  function fail(error: unknown): never {
    throw blame(error, name, backup && 'use another backup: `etcd-warden list` shows all backups');
  }
  return {
    isRemote: directory.isRemote,
    expect: (range) => directory.expect?.(range),
    async *entries(range, signal) {
      try {
        yield* directory.entries(range, signal);
      } catch (error) {
        fail(error);
      }
    },
    find: (key, signal) => directory.find(key, signal).catch(fail),
    value: (entry, revision, signal) => directory.value(entry, revision, signal).catch(fail),
    async close() {
      await Promise.all([directory.close(), cache?.close()]);
    },
  };
}

/**
 * Detects an older object stored under the name of this backup. A key index makes this check unnecessary, because it
 * contains the hash of its snapshot.
 * @throws WardenError `verification-failed`
 */
async function checkRevision({ backup, name, file }: OpenedSnapshot, signal: AbortSignal): Promise<void> {
  if (backup === undefined) return;
  const { revision } = await readHead(await openBolt(file, signal), signal);
  if (String(revision) === backup.manifest.revision) return;
  throw new WardenError(
    'verification-failed',
    `${name} ends at revision ${revision}, but its manifest records ${backup.manifest.revision}`,
    {
      hint: verifyHint(name),
    },
  );
}
