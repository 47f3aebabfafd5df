/** Inspects the stores themselves: what buckets do with deleted backups, and which disk holds each local store. */
import { findHiddenBackups, type HiddenReport } from '../../catalog/hidden-backups.ts';
import type { ClusterConfig, StoreConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { hex } from '../../etcd/ids.ts';
import type { WantedCluster } from '../../platform/instances/match.ts';
import { findDataDirOnSameDevice } from '../../platform/shared-device.ts';
import { withStores } from '../../store/stores.ts';
import { pushAll } from '../../util/values.ts';
import type { CheckContext, Finding } from '../types.ts';
import { findEphemeralStores } from './ephemeral-stores.ts';
import { hiddenBackupsFinding } from './hidden-backups.ts';
import { type BucketFacts, evaluateDefaultHold, evaluateVersioning } from './old-versions.ts';

export interface StoreSettings {
  readonly findings: readonly Finding[];
  readonly gaps: readonly string[];
  /** Optional checks without a result. Unlike gaps, they never change the exit code. */
  readonly notes: readonly string[];
  /** Facts by store name. */
  readonly buckets: ReadonlyMap<string, BucketFacts>;
}

/**
 * @param storedName the name of the cluster in the stores, or undefined if that is unknown
 * @throws only when the signal aborts
 */
export async function inspectStoreSettings(
  { cluster, context, view }: CheckContext,
  stores: readonly StoreConfig[],
  storedName: string | undefined,
): Promise<StoreSettings> {
  const toQuery = stores.filter((store) => store.type !== 'local');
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
      if (store.type !== 'azure') pushAll(problems, evaluateDefaultHold(store, facts!));
      return { problems, unchecked: facts?.versions === 'not-kept' ? [] : unchecked };
    }),
  );
  const findings = inspected.flatMap(({ problems }) => problems);
  const endpoints = view.members.flatMap(({ askedAt }) => askedAt ?? []);
  pushAll(findings, await findSharedDevices(cluster, stores, { endpoints, clusterIds: [hex(view.clusterId)] }));
  for (const { message, ...limit } of await findEphemeralStores(stores)) findings.push({ ...limit, measured: message });
  return {
    findings,
    gaps: [...buckets.values()].flatMap(({ gaps }) => gaps),
    notes: inspected.flatMap(({ unchecked }) => unchecked),
    buckets,
  };
}

/** Other checks report a store that cannot be opened. */
async function searchStore(name: string, cluster: string | undefined, { config, logger, signal }: JobContext): Promise<HiddenReport> {
  return withStores(config, [name], logger, (opened) => findHiddenBackups(opened, cluster, signal)).catch(() => {
    signal.throwIfAborted();
    return { hidden: [], unchecked: [] };
  });
}

/**
 * Finds local stores that share a disk with etcd on this host. A rate-limited backup there is harmless if another store
 * has a copy elsewhere.
 */
async function findSharedDevices(
  { backup: { maxRate }, dataDir }: Pick<ClusterConfig, 'backup' | 'dataDir'>,
  stores: readonly StoreConfig[],
  wanted: WantedCluster,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const store of stores) {
    if (store.type !== 'local') continue;
    const shared = await findDataDirOnSameDevice(store.path, dataDir, wanted);
    if (shared === undefined) continue;
    const measured = `store ${store.name} (${store.path}) is on the same disk as ${shared}, the etcd data directory`;
    findings.push({ code: 'shared-device', subject: store.name, measured });
  }
  return maxRate > 0 && findings.length < stores.length ? [] : findings;
}
