/** Tests whether the stores accept the backups: plain ones, those in parts, and those beyond a limit on requests such as nginx's default of 1 MiB. */
import { readGate } from '../catalog/encryption-gate.ts';
import { readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from '../catalog/load.ts';
import type { JobContext } from '../context.ts';
import { asError, errorDetails, explained } from '../errors.ts';
import { type StoreTestResult, testStores, testUpload } from '../store/connection-test.ts';
import type { RemoteStore, RequestSizeOptions } from '../store/request-size.ts';
import type { Store, StoreNote } from '../store/types.ts';
import { maximum } from '../util/values.ts';
import { formatBytes } from '../util/units.ts';

/** Like {@link testStores}. A size limit is a warning, unless the newest backup of a cluster exceeds it. */
export async function testStoresForBackups(stores: readonly Store[], context: JobContext): Promise<StoreTestResult[]> {
  const tested = await testStores(stores, context);
  const results = tested.map(async (basic, index) => {
    const store = stores[index]!;
    const plain = await withPlainDataRefusal(basic, store, stores, context);
    const sized = await withSizeLimit(plain, store, stores, context);
    return withUploadFailure(sized, store, context);
  });
  return Promise.all(results);
}

async function withUploadFailure(result: StoreTestResult, store: Store, { signal, progress }: JobContext): Promise<StoreTestResult> {
  // Another part would only stall too, through all retries.
  const hasStalled = result.remarks.some(({ code }) => code === 'upload-slow');
  if (!result.done.includes('read') || hasStalled) return result;
  progress({ step: 'try', message: `testing the store ${store.name}: upload in parts`, subject: store.name });
  try {
    await testUpload(store, signal);
    return result;
  } catch (error) {
    signal.throwIfAborted();
    // This stops backups, so it replaces an error about a refused deletion.
    return { ...result, error: errorDetails(error) };
  }
}

/** A directory that other users can read fails the test if a cluster would store plain data there. */
async function withPlainDataRefusal(
  result: StoreTestResult,
  store: Store,
  stores: readonly Store[],
  context: JobContext,
): Promise<StoreTestResult> {
  const { config, signal } = context;
  if (!result.done.includes('write')) return result;
  try {
    if ((await store.probeIsExposed?.({ signal })) !== true) return result;
    for (const cluster of Object.values(config.clusters).filter(({ backup }) => backup.stores.includes(store.name))) {
      const own = stores.filter(({ name }) => cluster.backup.stores.includes(name));
      const gate = await readGate(cluster.name, cluster, own, context);
      if (gate.recipients.length === 0) await gate.admitPlainData(store, signal);
    }
    return result;
  } catch (error) {
    signal.throwIfAborted();
    return { ...result, error: errorDetails(error) };
  }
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
  return sizes.length === 0 ? undefined : maximum(sizes);
}
