/** Tests stores by writing, reading, listing and deleting a small object, or only by listing them. */
import { randomBytes } from 'node:crypto';
import { asError, errorDetails, WardenError, type ErrorDetails } from '../errors.ts';
import type { StoreNote, Store } from './types.ts';
import type { JobContext } from '../context.ts';
import { DENIED_DELETION_HINT } from './append-only.ts';
import type { RemoteStore } from './request-size.ts';

export const STEPS = ['reach', 'write', 'read', 'list', 'delete'] as const;

type Step = (typeof STEPS)[number];

/** The note for an empty store that is only read. */
const EMPTY_STORE_NOTE: StoreNote = { code: 'store-empty', message: 'the store is empty: check its location for typos' };

export interface StoreTestResult {
  readonly store: string;
  readonly location: string;
  readonly done: readonly Step[];
  readonly error: ErrorDetails | undefined;
  /** The store's notes. The name is part of the JSON output. */
  readonly remarks: readonly StoreNote[];
}

/** @param steps only `list` for stores that need not accept writes */
export async function testStores(
  stores: readonly Store[],
  context: Pick<JobContext, 'signal' | 'progress'>,
  steps: readonly Step[] = STEPS,
): Promise<StoreTestResult[]> {
  return Promise.all(stores.map((store) => testStore(store, context, steps)));
}

async function testStore(
  store: Store,
  { signal, progress }: Pick<JobContext, 'signal' | 'progress'>,
  steps: readonly Step[],
): Promise<StoreTestResult> {
  const { name, location } = store;
  const { key, body } = newTestObject();
  const done: Step[] = [];
  let isEmpty = false;
  const work: Readonly<Record<Step, () => Promise<void>>> = {
    reach: () => store.check(body.length, { signal }),
    write: async () => void (await store.put(key, body, { signal })),
    async read() {
      const stored = await store.get(key, { signal, maxLength: 1024 });
      if (!stored.equals(body))
        throw new WardenError('store-misbehaves', `${location} returned different bytes for ${key} than were just written`);
    },
    async list() {
      const isWritten = done.includes('write');
      for await (const object of store.list(isWritten ? key : '', { signal })) if (!isWritten || object.key === key) return;
      isEmpty = !isWritten;
      if (isEmpty) return;
      throw new WardenError('store-misbehaves', `${location} does not list ${key}, which was just written`);
    },
    async delete() {
      const result = await store.delete(key, { signal });
      if (result.outcome === 'kept')
        throw new WardenError('refused', `${location} refuses to delete ${key}: ${result.reason}`, {
          hint:
            result.isDenied === true ? DENIED_DELETION_HINT : 'backups work, but retention can remove them only when the store allows it',
        });
    },
  };
  let error: ErrorDetails | undefined;
  for (const step of steps) {
    if (step === 'delete' && store.isAppendOnly === true) continue;
    progress({ step: 'try', message: `testing the store ${name}: ${step}`, subject: name });
    try {
      await work[step]();
      done.push(step);
    } catch (thrown) {
      signal.throwIfAborted();
      error ??= errorDetails(asError(thrown));
      // After a successful write, the object must still be deleted.
      if (!done.includes('write')) break;
    }
  }
  return { store: name, location, done, error, remarks: [...(store.remarks ?? []), ...(isEmpty ? [EMPTY_STORE_NOTE] : [])] };
}

/**
 * Makes the requests of a backup that {@link testStores} does not: for a missing object, and those of an upload in parts.
 * @throws WardenError of the request that has failed
 */
export async function testUpload(store: RemoteStore, signal: AbortSignal): Promise<void> {
  if (store.putInParts === undefined) return;
  const { key, body } = newTestObject();
  await store.putInParts(key, body, { signal });
  // The other test reports a refused deletion.
  if (store.isAppendOnly !== true) await store.delete(key, { signal }).catch(() => signal.throwIfAborted());
}

function newTestObject(): { readonly key: string; readonly body: Buffer } {
  return {
    key: `etcd-warden-check-${randomBytes(6).toString('hex')}`,
    body: Buffer.from('written by `etcd-warden config check --connect`; may be deleted\n'),
  };
}
