/** Lists the keys of a restore's source, at the revision that is restored. */
import type { JobContext } from '../../context.ts';
import { databaseOf } from '../../data-dir/hold-link.ts';
import type { SideKey } from '../../inspect/diff.ts';
import type { OpenedSource } from './open-source.ts';
import type { RestoreInputs, RestoreOptions } from './types.ts';

/** The time limit of a search that only leads to a note. */
export const ADVISORY_SEARCH_MS = 30_000;

/**
 * Yields them in key order, without regard to `--only` and `--without`. A member's raft log is not read.
 * Without a key index, this reads the entire database.
 */
export async function* readSourceKeys(
  { source: selector, store }: Pick<RestoreOptions, 'source' | 'store'>,
  { source, revision, chosen }: Pick<OpenedSource, 'source' | 'revision' | 'chosen'>,
  inputs: RestoreInputs,
  context: JobContext,
): AsyncGenerator<SideKey, void, undefined> {
  context.progress({ step: 'look', message: 'searching the keys' });
  const [{ openData }, { snapshotSide }] = await Promise.all([import('../preview/open-data.ts'), import('../../inspect/diff.ts')]);
  const path = 'member' in selector ? databaseOf({ dataDir: selector.member.path }) : source.name;
  const stores = { ...inputs, changeStores: inputs.changeStores ?? inputs.stores, store };
  const data = await openData(chosen?.recoveryPoint ?? source.backup ?? { path }, stores, context);
  try {
    yield* snapshotSide(data.directory, revision ?? data.revision).keys({}, context.signal);
  } finally {
    await data.close();
  }
}
