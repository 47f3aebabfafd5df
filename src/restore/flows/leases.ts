/** Finds the keys with a lease that a restore brings back. */
import type { JobContext } from '../../context.ts';
import { databaseOf } from '../../data-dir/hold-link.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { isWanted } from '../build/database/records.ts';
import { LeasedKeys, UNKNOWN_LEASES_WARNING } from '../plan/lease-warning.ts';
import { isOwnKey } from '../prepare/leases.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from '../prepare/prepare.ts';

/** Without a key index, the search reads the entire database. */
const SEARCH_TIMEOUT_MS = 30_000;

/** @throws only when the signal aborts */
export async function findLeaseWarnings(
  options: Pick<RestoreOptions, 'source' | 'store'>,
  prepared: PreparedRestore,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<string[]> {
  // Kubernetes elects no leader by an etcd lease, and its keys must not be filtered.
  if (prepared.request.source.kubernetes === true || !prepared.mayHaveLeases) return [];
  try {
    return await withTimeout(SEARCH_TIMEOUT_MS, context.signal, (signal) => searchKeys(options, prepared, inputs, { ...context, signal }));
  } catch (error) {
    context.signal.throwIfAborted();
    context.logger.debug({ err: error }, 'could not search the data for keys with a lease');
    return [UNKNOWN_LEASES_WARNING];
  }
}

async function searchKeys(
  { source: selector, store }: Pick<RestoreOptions, 'source' | 'store'>,
  { request: { source, content }, chosen }: PreparedRestore,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<string[]> {
  const [{ openData }, { snapshotSide }] = await Promise.all([import('../preview/open-data.ts'), import('../../inspect/diff.ts')]);
  context.progress({ step: 'look', message: 'searching for keys with a lease' });
  // A member's raft log is left out: a lock in its last entries belongs to the current holder.
  const path = 'member' in selector ? databaseOf({ dataDir: selector.member.path }) : source.name;
  const stores = { ...inputs, changeStores: inputs.changeStores ?? inputs.stores, store };
  const data = await openData(chosen?.recoveryPoint ?? source.backup ?? { path }, stores, context);
  try {
    const leased = new LeasedKeys();
    for await (const { key, lease } of snapshotSide(data.directory, content.revision ?? data.revision).keys({}, context.signal)) {
      if (lease !== 0n && !isOwnKey(key, context.config)) leased.add(key, isWanted(key, content));
    }
    return leased.warnings();
  } finally {
    await data.close();
  }
}
