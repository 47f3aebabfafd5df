/** Lists the keys of a restore's source, at the revision that is restored. */
import type { JobContext } from '../../context.ts';
import { databaseOf } from '../../data-dir/paths.ts';
import type { SideKey } from '../../inspect/diff.ts';
import type { OpenedSource } from './open-source.ts';
import type { RestoreInputs, RestoreOptions } from './types.ts';

/** The time limit of a search that only leads to a note. */
export const ADVISORY_SEARCH_MS = 30_000;

/**
 * Yields them in key order, without regard to `--only` and `--without`. A member's raft log is not read.
 * Without a key index, this reads the entire database. For a point in time, it builds the database.
 * @param neededSuffix yields nothing if a quicker search shows that no key ends with it
 */
export async function* readSourceKeys(
  { source: selector, store }: Pick<RestoreOptions, 'source' | 'store'>,
  { source, revision, chosen }: Pick<OpenedSource, 'source' | 'revision' | 'chosen'>,
  inputs: RestoreInputs,
  context: JobContext,
  neededSuffix?: Buffer,
): AsyncGenerator<SideKey, void, undefined> {
  context.progress({ step: 'look', message: 'searching the keys' });
  const { mayHaveKeySuffix, openData } = await import('../preview/open-data.ts');
  const { snapshotSide } = await import('../../inspect/diff.ts');
  const path = 'member' in selector ? databaseOf({ dataDir: selector.member.path }) : source.name;
  const stores = { ...inputs, changeStores: inputs.changeStores ?? inputs.stores, store };
  const location = chosen?.recoveryPoint ?? source.backup ?? { path };
  // The full search can use another copy in place of a damaged one.
  const isWorthwhile = neededSuffix === undefined || (await mayHaveKeySuffix(neededSuffix, location, stores, context).catch(() => true));
  if (!isWorthwhile) return;
  const data = await openData(location, stores, context);
  try {
    yield* snapshotSide(data.directory, revision ?? data.revision).keys({}, context.signal);
  } finally {
    await data.close();
  }
}
