/** Inspects the stores themselves: what buckets do with deleted backups, and which disk holds each local store. */
import type { S3StoreConfig, StoreConfig } from '../../config/types.ts';
import { hex } from '../../etcd/ids.ts';
import type { Finding, CheckContext } from '../types.ts';
import { evaluateVersioning, type BucketFacts } from './old-versions.ts';
import { findSharedDevices } from './shared-devices.ts';

export interface StoreSettings {
  readonly findings: readonly Finding[];
  readonly gaps: readonly string[];
  /** Facts by store name. Buckets that passed an earlier doctor run are omitted. */
  readonly buckets: ReadonlyMap<string, BucketFacts>;
}

/** @throws only when the signal aborts */
export async function inspectStoreSettings(checkContext: CheckContext, stores: readonly StoreConfig[]): Promise<StoreSettings> {
  const { cluster, context, view } = checkContext;
  const passed = cachedPassedBuckets(checkContext);
  const toQuery = stores.filter((store): store is S3StoreConfig => store.type === 's3' && !passed.has(addressOf(store)));
  const buckets = new Map<string, BucketFacts>();
  const findings: Finding[] = [];
  if (toQuery.length > 0) {
    const { queryBucket } = await import('./buckets.ts');
    const facts = await Promise.all(toQuery.map((store) => queryBucket(store, context)));
    for (const [index, store] of toQuery.entries()) {
      const known = facts[index]!;
      buckets.set(store.name, known);
      const problems = evaluateVersioning(store, known);
      findings.push(...problems);
      // Only buckets that pass are cached: an operator who adds the missing rule or permission wants to see the result soon.
      if (problems.length === 0 && known.gaps.length === 0) passed.add(addressOf(store));
    }
  }
  if (checkContext.newestBackup !== undefined)
    checkContext.state.learned.backups = { backup: checkContext.newestBackup, value: [...passed] };
  const endpoints = view.members.flatMap(({ askedAt }) => askedAt ?? []);
  findings.push(...(await findSharedDevices(cluster, stores, { endpoints, clusterIds: [hex(view.clusterId)] })));
  return { findings, gaps: [...buckets.values()].flatMap(({ gaps }) => gaps), buckets };
}

/** The cache is valid until the next backup, after which the daemon queries each bucket again. */
function cachedPassedBuckets({ by, state, newestBackup }: CheckContext): Set<string> {
  const { backup, value } = state.learned.backups ?? {};
  const isFresh = by === 'schedule' && newestBackup !== undefined && backup === newestBackup && Array.isArray(value);
  return new Set(isFresh ? value.filter((address): address is string => typeof address === 'string') : []);
}

function addressOf({ name, endpoint = '', bucket, prefix }: S3StoreConfig): string {
  return [name, endpoint, bucket, prefix].join(' ');
}
