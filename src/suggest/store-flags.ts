/** Builds the flags that select the same stores without a configuration file. */
import { flagName } from '../config/options/option.ts';
import { OPTIONS } from '../config/options/table.ts';
import { storeAddressOf } from '../config/store-locations.ts';
import type { Config, StoreConfig } from '../config/types.ts';
import { command } from '../util/quote.ts';

/**
 * The options to repeat as flags. A proxy URL may contain a password, and usually comes from the environment. The
 * remaining options only affect performance.
 */
const REPEATED: ReadonlySet<string> = new Set(
  'region endpoint pathStyle caFile profile storageClass encryption kmsKeyId kmsKeyName account accessTier clientId'.split(' '),
);

export function storeFlags(stores: readonly StoreConfig[]): string[] {
  // Stores of the same type share their flags.
  const kinds = new Map(stores.map((store) => [store.type, store]));
  return [...stores.flatMap((store) => ['--to', storeAddressOf(store)]), ...[...kinds.values()].flatMap(settingsOf)];
}

/** In backticks, a command inherits the flags of this run, such as credentials. It must not inherit a file, which refuses other clusters. */
export function listCommandOf({ file, stores }: Pick<Config, 'file' | 'stores'>, storeName: string, cluster: string): string {
  const store = stores[storeName]!;
  const line = command('etcd-warden', 'list', '--from', storeAddressOf(store), ...settingsOf(store), '--cluster', cluster);
  return file === undefined ? `\`${line}\`` : line;
}

function settingsOf(store: StoreConfig): string[] {
  const values = new Map<string, unknown>(Object.entries(store));
  return OPTIONS[store.type].flatMap((option) => {
    const flag = flagName(option);
    const value = values.get(option.path);
    if (flag === undefined || !REPEATED.has(option.path) || value === option.default) return [];
    // `pathStyle` takes a value. It is true by default only with an endpoint.
    if (typeof value === 'boolean') return value || values.get('endpoint') !== undefined ? [`--${flag}`, String(value)] : [];
    return typeof value === 'string' ? [`--${flag}`, value] : [];
  });
}
