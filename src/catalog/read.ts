/** Determines which backups exist, where they are stored, and which of them are verified. */
import { formatDurationShort } from '../util/units.ts';
import { type ErrorCode, WardenError } from '../errors.ts';
import { queryStores } from '../store/grace-period.ts';
import { withRecovery } from '../store/recovery.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import { assembleCatalog } from './assemble.ts';
import { announcementsIn } from './generations/announcements.ts';
import { decodeFact, factsOfKind } from './generations/facts.ts';
import { scanStore, type ScanOptions, type StoreScan } from './scan.ts';
import { effectiveTrustOf, signedObjects, trustedScans } from './signing/trust.ts';
import type { Catalog, Trust } from './types.ts';

export interface ReadOptions extends Pick<ScanOptions, 'cache' | 'reread'> {
  readonly signal: AbortSignal;
  /** By default, signatures are not checked. Use `readTrustedCatalog` in load.ts, which follows the configuration. */
  readonly trust?: Trust | undefined;
  /**
   * How long to wait for the other stores after the first store has been read. A number counts from the last response,
   * so a large store that keeps responding gets more time. A function receives the partial catalog. Slower stores are
   * reported in `unreachable`: as `store-unavailable` after a number, because they have stopped responding, and
   * otherwise as `store-slow`. The default is to wait for every store.
   */
  readonly timeoutMs?: number | ((soFar: Catalog) => number) | undefined;
  /** Retries a store that has failed, for as long as no store has responded and another is still being read. */
  readonly awaitsRecovery?: boolean | undefined;
  /** The objects of the cluster, for stores that were just listed. */
  readonly listed?: ReadonlyMap<Store, readonly ObjectInfo[]> | undefined;
}

/**
 * A store that cannot be listed is reported in `unreachable`.
 * @throws only when the signal aborts
 */
export async function readCatalog(
  stores: readonly Store[],
  cluster: string,
  { signal, cache, reread, trust: given, timeoutMs = Infinity, awaitsRecovery = false, listed }: ReadOptions,
): Promise<Catalog> {
  const startedMs = performance.now();
  let lastResponseMs = startedMs;
  const onResponse = (): void => void (lastResponseMs = performance.now());

  /** The order of `stores` decides whose manifest is shown. */
  function assemble(results: ReadonlyMap<Store, StoreScan | Error>): Catalog {
    const scans: StoreScan[] = [];
    const unreachable: { store: string; error: Error }[] = [];
    for (const store of stores) {
      const result = results.get(store);
      if (result instanceof Error) unreachable.push({ store: store.name, error: result });
      else if (result !== undefined) scans.push(result);
    }
    const trust = effectiveTrustOf(given, scans);
    if (trust === undefined) return assembleCatalog(cluster, scans, unreachable);
    const signed = signedObjects(scans, cluster, trust);
    const everyFact = scans.flatMap(({ acceptances }) => acceptances.map(decodeFact));
    return {
      ...assembleCatalog(cluster, trustedScans(scans, cluster, trust, signed), unreachable),
      trust,
      signedObjects: signed,
      everyRestore: [...announcementsIn(everyFact), ...factsOfKind(everyFact, 'succession')],
    };
  }

  const shared = stores.length > 1 ? new Map<string, object>() : undefined;
  const scanning = { cache, reread, onResponse, shared, signatures: given !== undefined };
  const scan = (store: Store, reading: AbortSignal): Promise<StoreScan> =>
    scanStore(store, cluster, { ...scanning, signal: reading, listed: listed?.get(store) });
  const results = await queryStores<StoreScan>(stores, signal, awaitsRecovery ? withRecovery(scan) : scan, (sinceMs, soFar) =>
    typeof timeoutMs === 'number' ? Math.max(sinceMs, lastResponseMs) + timeoutMs : sinceMs + timeoutMs(assemble(soFar)),
  );
  const tookMs = performance.now() - startedMs;
  const code = typeof timeoutMs === 'number' ? 'store-unavailable' : 'store-slow';
  return assemble(new Map(stores.map((store) => [store, results.get(store) ?? lateStoreError(store, code, tookMs)])));
}

function lateStoreError(store: Store, code: ErrorCode, tookMs: number): WardenError {
  const trouble = store.retryReason?.();
  const why = trouble === undefined ? '' : `: ${trouble}`;
  return new WardenError(
    code,
    `${store.name} could not be listed within ${formatDurationShort(tookMs)}, although another store could${why}`,
    {
      hint: 'this run continues without that store; `etcd-warden config check --connect` tests it',
    },
  );
}
