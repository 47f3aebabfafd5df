/** Tests whether the backups fit a limit on the size of requests, such as nginx's default of 1 MiB. */
import { readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from '../catalog/load.ts';
import type { JobContext } from '../context.ts';
import { asError, errorDetails, explained } from '../errors.ts';
import { type StoreTestResult, testStores } from '../store/connection-test.ts';
import type { RemoteStore, RequestSizeOptions } from '../store/request-size.ts';
import type { Store, StoreNote } from '../store/types.ts';
import { formatBytes } from '../util/units.ts';
import { notesFor, writersOf } from './readable-warning.ts';

/** Like {@link testStores}. A size limit is a warning, unless the newest backup of a cluster exceeds it. */
export async function testStoresForBackups(stores: readonly Store[], context: JobContext): Promise<StoreTestResult[]> {
  const clusters = Object.values(context.config.clusters);
  const tested = await testStores(stores, context);
  const results = tested.map((result) => ({ ...result, remarks: notesFor(result.remarks, writersOf(result.store, clusters)) }));
  return Promise.all(results.map((result, index) => withSizeLimit(result, stores[index]!, stores, context)));
}

async function withSizeLimit(
  result: StoreTestResult,
  store: Store,
  stores: readonly Store[],
  context: JobContext,
): Promise<StoreTestResult> {
  const { signal, progress } = context;
  if (!result.done.includes('write')) return result;
  progress({ step: 'try', message: `testing the store ${store.name}: size`, subject: store.name });
  const { rejection: partRejection, stall } = await probeSize(store, { signal });
  if (stall !== undefined) return { ...result, remarks: [...result.remarks, stall] };
  if (partRejection === undefined) return result;

  const backupBytes = await readBackupBytes(store, stores, context);
  const backupProbe = backupBytes === undefined ? undefined : await probeSize(store, { signal, backupBytes });
  // This stops backups, so it replaces an error about a refused deletion.
  if (backupProbe?.rejection !== undefined) return { ...result, error: errorDetails(backupProbe.rejection) };

  const evidence = backupBytes === undefined ? 'no stored backup shows their size' : `the newest has ${formatBytes(backupBytes)}, and fits`;
  const message = `large backups will fail (${evidence}): ${explained(partRejection)}`;
  return { ...result, remarks: [...result.remarks, { code: 'request-size-limited', message }] };
}

interface SizeProbe {
  /** Set if the request is too large. */
  readonly rejection?: Error;
  /** Set if it got no response. */
  readonly stall?: StoreNote | undefined;
}

async function probeSize(store: RemoteStore, options: RequestSizeOptions): Promise<SizeProbe> {
  try {
    return { stall: await store.checkRequestSize?.(options) };
  } catch (error) {
    options.signal.throwIfAborted();
    return { rejection: asError(error) };
  }
}

/**
 * Returns the largest size among the newest backups of the clusters that use the target. Their other stores count too,
 * because a backup that does not fit is only there.
 */
async function readBackupBytes(target: Store, stores: readonly Store[], context: JobContext): Promise<number | undefined> {
  const sizes: number[] = [];
  for (const { name, backup } of Object.values(context.config.clusters)) {
    if (!backup.stores.includes(target.name)) continue;
    const own = stores.filter((store) => backup.stores.includes(store.name));
    const { backups } = await readTrustedCatalog(own, name, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS });
    const newest = backups.at(-1);
    if (newest !== undefined) sizes.push(newest.manifest.stored.bytes);
  }
  return sizes.length === 0 ? undefined : Math.max(...sizes);
}
