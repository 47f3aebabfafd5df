/** Opens the change log stores, which can differ from the backup stores. */
import type { Catalog } from '../../catalog/types.ts';
import { withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { withFailedListing } from '../../store/failed-listing.ts';
import type { BackupSource } from '../selection.ts';
import type { Invocation } from '../command.ts';

/** With `--from`, only the stores that it names are read. */
export async function withChangeStores<Result>(
  { loaded, context }: Pick<Invocation, 'loaded' | 'context'>,
  { stores, settings, catalog }: Pick<BackupSource, 'stores' | 'settings'> & { readonly catalog?: Pick<Catalog, 'unreachable'> },
  work: (stores: readonly Store[]) => Promise<Result>,
): Promise<Result> {
  const known = stores.map(({ name }) => name);
  const others = loaded.selected.from.length > 0 ? [] : (settings?.changes.stores ?? []).filter((name) => !known.includes(name));
  const listed = stores.map((store) => {
    const failure = catalog?.unreachable.find(({ store: name }) => name === store.name);
    return failure === undefined ? store : withFailedListing(store, failure.error);
  });
  if (others.length === 0) return work(listed);
  return withStores(loaded.config, others, context.logger, (more) => work([...listed, ...more]));
}
