/** Inspects the stores themselves: what buckets do with deleted backups, and which disk holds each local store. */
import { findHiddenBackups, type HiddenReport } from '../../catalog/hidden-backups.ts';
import { storeAddressOf } from '../../config/store-locations.ts';
import type { ObjectStoreConfig, StoreConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { hex } from '../../etcd/ids.ts';
import { withStores } from '../../store/stores.ts';
import type { Finding, CheckContext } from '../types.ts';
import { hiddenBackupsFinding } from './hidden-backups.ts';
import { evaluateVersioning, type BucketFacts } from './old-versions.ts';
import { findSharedDevices } from './shared-devices.ts';
import { findNoVolumeWarning } from '../../store/local/no-volume.ts';

export interface StoreSettings {
  readonly findings: readonly Finding[];
  readonly gaps: readonly string[];
  /** Optional checks without a result. Unlike gaps, they never change the exit code. */
  readonly notes: readonly string[];
  /** Facts by store name. Buckets that passed an earlier doctor run are omitted. */
  readonly buckets: ReadonlyMap<string, BucketFacts>;
}

/**
 * @param storedName the name of the cluster in the stores, or undefined if that is unknown
 * @throws only when the signal aborts
 */
export async function inspectStoreSettings(
  checkContext: CheckContext,
  stores: readonly StoreConfig[],
  storedName: string | undefined,
): Promise<StoreSettings> {
  const { cluster, context, view } = checkContext;
  const passed = cachedPassedBuckets(checkContext);
  const toQuery = stores.flatMap((store) => (store.type === 'local' || passed.has(cacheKeyOf(store)) ? [] : [store]));
  const buckets = new Map<string, BucketFacts>();
  const inspected = await Promise.all(
    toQuery.map(async (store) => {
      const [facts, { hidden, unchecked }] = await Promise.all([
        store.type === 'azure' ? undefined : import('./buckets.ts').then(({ queryBucket }) => queryBucket(store, context)),
        searchStore(store.name, storedName, context),
      ]);
      if (facts !== undefined) buckets.set(store.name, facts);
      // The old versions may be the only copies, so there is no advice to expire them.
      const problems =
        hidden.length > 0 ? hidden.map(hiddenBackupsFinding) : store.type === 'azure' ? [] : evaluateVersioning(store, facts!);
      // Only buckets that pass are cached: an operator who adds the missing rule or permission wants to see the result soon.
      if (problems.length === 0 && (facts?.gaps.length ?? 0) === 0) passed.add(cacheKeyOf(store));
      return { problems, unchecked: facts?.versions === 'not-kept' ? [] : unchecked };
    }),
  );
  const findings = inspected.flatMap(({ problems }) => problems);
  if (checkContext.newestBackup !== undefined)
    checkContext.state.learned.backups = { backup: checkContext.newestBackup, value: [...passed] };
  const endpoints = view.members.flatMap(({ askedAt }) => askedAt ?? []);
  findings.push(...(await findSharedDevices(cluster, stores, { endpoints, clusterIds: [hex(view.clusterId)] })));
  findings.push(...(await findEphemeralStores(stores)));
  return {
    findings,
    gaps: [...buckets.values()].flatMap(({ gaps }) => gaps),
    notes: inspected.flatMap(({ unchecked }) => unchecked),
    buckets,
  };
}

async function findEphemeralStores(stores: readonly StoreConfig[]): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const store of stores) {
    const measured = store.type === 'local' ? await findNoVolumeWarning(store.name, store.path) : undefined;
    if (measured !== undefined) findings.push({ code: 'store-ephemeral', subject: store.name, measured });
  }
  return findings;
}

/** Other checks report a store that cannot be opened. */
async function searchStore(name: string, cluster: string | undefined, { config, logger, signal }: JobContext): Promise<HiddenReport> {
  return withStores(config, [name], logger, (opened) => findHiddenBackups(opened, cluster, signal)).catch(() => {
    signal.throwIfAborted();
    return { hidden: [], unchecked: [] };
  });
}

/** The cache is valid until the next backup, after which the daemon queries each bucket again. */
function cachedPassedBuckets({ by, state, newestBackup }: CheckContext): Set<string> {
  const { backup, value } = state.learned.backups ?? {};
  const isFresh = by === 'schedule' && newestBackup !== undefined && backup === newestBackup && Array.isArray(value);
  return new Set(isFresh ? value.filter((address): address is string => typeof address === 'string') : []);
}

function cacheKeyOf(store: ObjectStoreConfig): string {
  return [store.name, store.endpoint ?? '', storeAddressOf(store)].join(' ');
}
