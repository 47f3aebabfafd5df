/** Reads a backup from its best copy, and fails over to the next copy on an error. */
import { openObject, type OpenArchive, type OpenObjectOptions } from '../archive/open.ts';
import type { Backup, Copy } from '../catalog/types.ts';
import { asError, WardenError } from '../errors.ts';
import { dataKey } from '../format/object-keys.ts';
import { command } from '../util/quote.ts';
import type { Store } from '../store/types.ts';
import { verifyHint } from '../catalog/copies.ts';
import type { OpenedSnapshot, OpenSnapshotOptions } from './types.ts';

type CopyOptions = Pick<OpenSnapshotOptions, 'stores' | 'identities' | 'signal' | 'store' | 'note'> & Pick<OpenObjectOptions, 'endBytes'>;

interface OpenedCopy {
  readonly store: Store;
  readonly archive: OpenArchive;
}

/** @throws WardenError `nothing-found` if no store has a complete copy, and the error of the last copy if all fail */
export async function openCopies(backup: Backup, options: CopyOptions): Promise<OpenedSnapshot> {
  const { note } = options;
  const remaining = storesInOrder(backup, options);
  if (remaining.length === 0)
    throw new WardenError('nothing-found', `the chosen stores have no complete copy of ${backup.id}`, {
      hint: `\`${command('etcd-warden', 'show', backup.id)}\` lists all copies`,
    });
  if (backup.suspect !== undefined) note?.(`${backup.id} is suspect: ${backup.suspect}`);
  let current = await openNext(undefined);
  const first = current;
  const { size, encrypted, compressed } = first.archive;

  /** @throws the last error if no copy is left */
  async function openNext(before: { readonly failed: Store; readonly error: Error } | undefined): Promise<OpenedCopy> {
    let failure = before;
    for (let store = remaining.shift(); store !== undefined; store = remaining.shift()) {
      if (failure !== undefined)
        note?.(`${failure.failed.name}: ${failure.error.message}; reading ${backup.id} from ${store.name} instead`);
      try {
        return { store, archive: await openCopy(backup, store, options) };
      } catch (thrown) {
        options.signal.throwIfAborted();
        const error = asError(thrown);
        // All copies are encrypted with the same keys.
        if (error instanceof WardenError && error.code === 'key-missing') throw error;
        failure = { failed: store, error };
      }
    }
    throw withBackupContext(backup, failure!);
  }

  let replacing: Promise<OpenedCopy> | undefined;
  /** Concurrent reads that fail share one replacement. */
  async function replace(failed: OpenedCopy, error: Error): Promise<OpenedCopy> {
    if (current !== failed) return current;
    replacing ??= openNext({ failed: failed.store, error }).finally(() => (replacing = undefined));
    const next = await replacing;
    if (current === failed) {
      current = next;
      await failed.archive.close();
    }
    return current;
  }

  return {
    name: backup.id,
    backup,
    store: first.store,
    file: {
      size,
      encrypted,
      compressed,
      isRemote: first.store.kind !== 'local',
      async read(offset, length, signal) {
        for (let copy = current; ;) {
          try {
            return await copy.archive.read(offset, length, signal);
          } catch (thrown) {
            options.signal.throwIfAborted();
            signal?.throwIfAborted();
            if (offset < 0 || length < 0 || offset + length > size) throw thrown; // This read would fail on every copy.
            copy = await replace(copy, asError(thrown));
          }
        }
      },
      close: () => current.archive.close(),
    },
    close: () => current.archive.close(),
  };
}

/** Adds the backup ID and the store, because an archive error names only an offset. */
function withBackupContext({ id }: Backup, { failed, error }: { readonly failed: Store; readonly error: Error }): Error {
  if (!(error instanceof WardenError) || error.message.includes(id)) return error;
  const hint = error.hint ?? 'to use a different backup, pass its ID: `etcd-warden list` shows all backups';
  return new WardenError(error.code, `${id} on ${failed.name}: ${error.message}`, { hint, cause: error });
}

async function openCopy({ id, cluster, manifest }: Backup, store: Store, options: CopyOptions): Promise<OpenArchive> {
  const key = dataKey(cluster, id, manifest.stored.encryption);
  // A copy counts as complete only if its listed size is that of the manifest.
  const archive = await openObject(store, key, options, manifest.stored.bytes);
  if (archive.size === manifest.plain.bytes) return archive;
  await archive.close();
  const message = `${key} has ${archive.size} uncompressed bytes, but its manifest records ${manifest.plain.bytes}`;
  throw new WardenError('verification-failed', message, { hint: verifyHint(id) });
}

/** Verified copies come first, and local ones before remote ones. Copies with a failed check are the last resort. */
export function storesInOrder(backup: Backup, { stores, store: only }: Pick<CopyOptions, 'stores' | 'store'>): Store[] {
  const complete = backup.copies.flatMap((copy) => {
    const store = stores.find(({ name }) => name === copy.store);
    const usable = copy.manifest === 'present' && copy.data === 'present' && (only === undefined || copy.store === only);
    return usable && store !== undefined ? [{ copy, store }] : [];
  });
  return complete.sort((a, b) => rank(a) - rank(b)).map(({ store }) => store);
}

function rank({ copy, store }: { readonly copy: Copy; readonly store: Store }): number {
  return (copy.check?.outcome === 'failed' ? 4 : 0) + (copy.verified ? 0 : 2) + (store.kind === 'local' ? 0 : 1);
}
