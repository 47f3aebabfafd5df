/** A hold makes retention keep a backup until the hold is released. */
import { setTimeout } from 'node:timers/promises';
import { asError, WardenError } from '../../errors.ts';
import { backupPrefix, parseKey } from '../../format/object-keys.ts';
import { encodeManifest, MANIFEST_READ_BYTES } from '../../format/manifest.ts';
import { packManifest } from '../../format/packed-manifest.ts';
import { queryStores } from '../../store/grace-period.ts';
import type { Store } from '../../store/types.ts';
import { dateAfterStoredChecks, type FactContext, type FactOutcome, writeCheck } from '../facts.ts';
import { isPublished } from './removal-guard.ts';
import type { Backup } from '../types.ts';

/** A removal that finds the new hold puts the manifest back. On a slow store this takes several seconds. */
const MANIFEST_WAIT_TIMEOUT_MS = 15_000;
const INITIAL_POLL_INTERVAL_MS = 10;
const MAX_POLL_INTERVAL_MS = 500;

type Subject = Pick<Backup, 'cluster' | 'id'> & Partial<Pick<Backup, 'copies' | 'manifest'>>;

/**
 * Succeeds only if a store has the manifest after the hold was written, which guarantees that a removal in progress
 * sees the hold. The result reports other stores that have just lost their copy.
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
  const manifest = await readPackedManifest(stores, subject, context.signal);
  const fields = { ...(reason === '' ? {} : { reason }), ...(manifest === undefined ? {} : { manifest }) };
  const outcomes = await writeCheck(stores, cluster, { kind: 'hold', id, ...fields }, later);
  const written = stores.filter(({ name }) => outcomes.some(({ store, error }) => store === name && error === undefined));
  const found = await firstSuccess(written, context.signal, (store, signal) => waitForManifest(store, subject, { ...context, signal }));
  if (found instanceof Error) throw found;
  const had = new Set(subject.copies?.flatMap(({ store, manifest: state }) => (state === 'present' ? [store] : [])));
  const checked = await Promise.all(
    written
      .filter(({ name }) => had.has(name))
      .map(async (store): Promise<FactOutcome> => {
        const error = await waitForManifest(store, subject, context).then(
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
  signal: AbortSignal,
): Promise<string | undefined> {
  const body = await firstSuccess(stores, signal, async (store, reading) => {
    const objects = await Array.fromAsync(store.list(backupPrefix(cluster, id), { signal: reading }));
    const found = objects.find(({ key }) => parseKey(key)?.type === 'manifest');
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

/** Waits for a removal to put the manifest back, as long as the data still exists. */
async function waitForManifest(
  store: Store,
  { cluster, id }: Subject,
  { signal, timeoutMs = MANIFEST_WAIT_TIMEOUT_MS }: Pick<FactContext, 'signal' | 'timeoutMs'>,
): Promise<true> {
  const deadlineMs = performance.now() + timeoutMs;
  let pauseMs = INITIAL_POLL_INTERVAL_MS;
  while (!(await isPublished(store, cluster, id, signal))) {
    const [left] = await Array.fromAsync(store.list(backupPrefix(cluster, id), { signal }));
    if (left === undefined)
      throw new WardenError('nothing-found', `${id} was removed from ${store.name} while the hold was being written`, {
        hint: 'hold a different backup: `etcd-warden list` shows all backups',
      });
    if (performance.now() >= deadlineMs)
      throw new WardenError('nothing-found', `the removal of ${id} from ${store.name} was interrupted`, {
        hint: 'the data is kept, because the hold was written. The next sweep by the daemon, or the next `etcd-warden backup`, makes the backup visible again',
      });
    await setTimeout(pauseMs, undefined, { signal });
    pauseMs = Math.min(2 * pauseMs, MAX_POLL_INTERVAL_MS);
  }
  return true;
}
