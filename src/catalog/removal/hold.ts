/** A hold makes retention keep a backup until the hold is released. */
import { setTimeout } from 'node:timers/promises';
import { asError, WardenError } from '../../errors.ts';
import { backupPrefix, parseKey } from '../../format/object-keys.ts';
import { encodeManifest, MANIFEST_READ_BYTES } from '../../format/manifest.ts';
import { packManifest } from '../../format/packed-manifest.ts';
import { queryStores } from '../../store/grace-period.ts';
import type { ObjectInfo, Store } from '../../store/types.ts';
import { backoffMs } from '../../util/backoff.ts';
import { poll, AGAIN } from '../../util/waiting.ts';
import { dateAfterStoredChecks, type FactContext, type FactOutcome, writeCheck } from '../facts.ts';
import type { Backup } from '../types.ts';

/** How long a removal may take to put the manifest back, or to delete the data. A slow store needs several seconds. */
const REMOVAL_WAIT_MS = 15_000;
const POLL_BACKOFF = { firstMs: 10, maxMs: 500 };

type Subject = Pick<Backup, 'cluster' | 'id'> & Partial<Pick<Backup, 'copies' | 'manifest'>>;
type WaitOptions = Pick<FactContext, 'signal' | 'timeoutMs'>;

/** When each store's manifest was written, as last seen. Undefined if it was missing. Stores that did not respond have no entry. */
type ManifestTimes = Map<string, number | undefined>;

/**
 * Succeeds only if a store has the manifest after the hold was written, so that a removal in progress sees the hold.
 * If the manifest was put back, the data must also outlast any other removal. The result reports other stores that
 * have just lost their copy.
 * @throws WardenError `nothing-found` if the backup was removed concurrently, or the error of the stores
 */
export async function holdBackup(
  stores: readonly Store[],
  subject: Subject,
  reason: string,
  context: FactContext,
): Promise<readonly FactOutcome[]> {
  const { cluster, id } = subject;
  const later = await dateAfterStoredChecks(['hold', 'release'], stores, subject, context);
  const seen: ManifestTimes = new Map();
  const manifest = await readPackedManifest(stores, subject, seen, context.signal);
  const fields = { ...(reason === '' ? {} : { reason }), ...(manifest === undefined ? {} : { manifest }) };
  const outcomes = await writeCheck(stores, cluster, { kind: 'hold', id, ...fields }, later);
  const written = stores.filter(({ name }) => outcomes.some(({ store, error }) => store === name && error === undefined));
  const found = await firstSuccess(written, context.signal, (store, signal) => confirmCopy(store, subject, seen, { ...context, signal }));
  if (found instanceof Error) throw found;
  const had = new Set(subject.copies?.flatMap(({ store, manifest: state }) => (state === 'present' ? [store] : [])));
  const checked = await Promise.all(
    written
      .filter(({ name }) => had.has(name))
      .map(async (store): Promise<FactOutcome> => {
        const error = await confirmCopy(store, subject, seen, context).then(
          () => undefined,
          (thrown: unknown) => asError(thrown),
        );
        return { store: store.name, error };
      }),
  );
  return outcomes.map((outcome) => checked.find(({ store }) => store === outcome.store) ?? outcome);
}

/** Reads the manifest from any store, because all stores have the same bytes. A hold is also valid without the manifest. */
async function readPackedManifest(
  stores: readonly Store[],
  { cluster, id, manifest }: Subject,
  seen: ManifestTimes,
  signal: AbortSignal,
): Promise<string | undefined> {
  const body = await firstSuccess(stores, signal, async (store, reading) => {
    const { manifest: found } = await listCopy(store, { cluster, id }, reading);
    seen.set(store.name, found?.modified.getTime());
    if (found === undefined) throw new WardenError('object-missing', `${store.name} has no manifest for ${id}`);
    return store.get(found.key, { signal: reading, maxLength: MANIFEST_READ_BYTES });
  });
  if (!(body instanceof Error)) return packManifest(body);
  // A removal has just deleted the manifest.
  return manifest && packManifest(encodeManifest(manifest));
}

/** Returns the first successful result, or an error if every store fails. */
async function firstSuccess<T>(
  stores: readonly Store[],
  signal: AbortSignal,
  work: (store: Store, signal: AbortSignal) => Promise<T>,
): Promise<T | Error> {
  const results = await queryStores(stores, signal, work, (sinceMs) => sinceMs);
  const all = [...results.values()];
  return all.find((result) => !(result instanceof Error)) ?? all[0]!;
}

/** @throws WardenError `nothing-found` if the copy on this store is being removed despite the hold */
async function confirmCopy(store: Store, subject: Subject, seen: ManifestTimes, options: WaitOptions): Promise<true> {
  const { modified } = await waitForManifest(store, subject, options);
  const wasPutBack = seen.has(store.name) && seen.get(store.name) !== modified.getTime();
  if (!wasPutBack) return true;
  // One removal has seen the hold. Another one may have read the holds earlier, and is about to delete the data.
  const { signal, timeoutMs = REMOVAL_WAIT_MS } = options;
  await setTimeout(timeoutMs, undefined, { signal });
  const { hasData } = await listCopy(store, subject, signal);
  if (!hasData) throw removedError(store, subject);
  seen.set(store.name, modified.getTime());
  return true;
}

/** Waits for a removal to put the manifest back, as long as the data still exists. */
async function waitForManifest(store: Store, subject: Subject, { signal, timeoutMs = REMOVAL_WAIT_MS }: WaitOptions): Promise<ObjectInfo> {
  return poll({ timeoutMs, intervalMs: ({ attempt }) => backoffMs(attempt, POLL_BACKOFF), signal }, async ({ isOverdue }) => {
    const { manifest, hasData } = await listCopy(store, subject, signal);
    if (manifest !== undefined) return manifest;
    if (!hasData) throw removedError(store, subject);
    if (isOverdue())
      throw new WardenError('nothing-found', `the removal of ${subject.id} from ${store.name} was interrupted`, {
        hint: 'the data is kept, because the hold was written. The next sweep by the daemon, or the next `etcd-warden backup`, makes the backup visible again',
      });
    return AGAIN;
  });
}

async function listCopy(
  store: Store,
  { cluster, id }: Subject,
  signal: AbortSignal,
): Promise<{ readonly manifest: ObjectInfo | undefined; readonly hasData: boolean }> {
  const objects = await Array.fromAsync(store.list(backupPrefix(cluster, id), { signal }));
  return {
    manifest: objects.find(({ key }) => parseKey(key)?.type === 'manifest'),
    hasData: objects.some(({ key }) => parseKey(key)?.type === 'data'),
  };
}

function removedError(store: Store, { id }: Subject): WardenError {
  return new WardenError('nothing-found', `${id} was removed from ${store.name} while the hold was being written`, {
    hint: 'hold a different backup: `etcd-warden list` shows all backups',
  });
}
