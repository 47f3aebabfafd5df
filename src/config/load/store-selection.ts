/** Finds the stores for `--to` and `--from`. */
import { createHash } from 'node:crypto';
import { resolve } from 'node:path';
import { azureEndpoint, parseStoreAddress, STORE_ADDRESSES, type StoreAddress } from '../formats/store-address.ts';
import type { LoadContext } from './context.ts';
import type { Environment, Flags } from './given-values.ts';
import { envNameOfFlag, type Origin } from '../options/option.ts';
import { maskText } from './problems.ts';
import { withoutLineBreaks } from '../../util/line-breaks.ts';
import { closest, didYouMean } from '../../util/suggestions.ts';
import type { StoreConfig } from '../types.ts';

export interface StoreChoice {
  readonly address: StoreAddress;
  /** The address as it was typed. */
  readonly text: string;
  readonly origin: Origin;
}

/**
 * `--from` and `--to` mean the same, except for the `copy` command.
 * @param configured the names of the stores in the configuration file; undefined without a file
 */
export function readStoreChoices(
  loading: LoadContext,
  configured: readonly string[] | undefined,
): { readonly from: readonly StoreChoice[]; readonly to: readonly StoreChoice[] } {
  const { flags, env, copy, problems } = loading;
  const read = (flag: 'from' | 'to'): StoreChoice[] =>
    givenStoresOf(flag, flags, configured === undefined ? env : {}).flatMap(
      ({ text, origin }) => readChoice(loading, text, origin, configured) ?? [],
    );
  const from = read('from');
  const to = read('to');
  if (copy) return { from, to };
  if (from.length > 0 && to.length > 0) {
    problems.push({
      path: '--from',
      origin: { kind: 'flag', name: 'from' },
      expected: 'only one of --from and --to, because they mean the same here',
      suggestion: 'both name a store; `restore` writes to --data-dir, and `export` to the file after the ID',
    });
  }
  const both = from.length > 0 ? from : to;
  return { from: both, to: both };
}

/** Returns the values of `--from` and `--to` that may be the name of a store. */
export function storeWordsOf(flags: Flags, env: Environment): string[] {
  const given = [...givenStoresOf('from', flags, env), ...givenStoresOf('to', flags, env)];
  return given.map(({ text }) => text).filter((text) => /^[\w-]+$/.test(text));
}

function givenStoresOf(flag: 'from' | 'to', flags: Flags, env: Environment): { text: string; origin: Origin }[] {
  const value = flags[flag];
  const origin: Origin = { kind: 'flag', name: flag };
  if (value !== undefined) return [value].flat().map((text) => ({ text: withoutLineBreaks(text as string), origin }));
  const name = envNameOfFlag(flag);
  const text = env[name];
  return text === undefined || text === '' ? [] : [{ text: withoutLineBreaks(text), origin: { kind: 'environment', name } }];
}

function readChoice(
  { cwd, problems }: LoadContext,
  text: string,
  origin: Origin,
  configured: readonly string[] | undefined,
): StoreChoice | undefined {
  const path = origin.kind === 'flag' ? `--${origin.name}` : '';
  const address = parseStoreAddress(text, cwd);
  if (address.kind === 'bad') {
    problems.push({ path, origin, value: JSON.stringify(maskText(text)), expected: address.expected, suggestion: address.suggestion });
    return undefined;
  }
  if (address.kind !== 'name' || configured?.includes(address.name) === true) return { address, text, origin };
  if (configured === undefined) return { address: { kind: 'local', path: resolve(cwd, text) }, text, origin };
  problems.push({
    path,
    origin,
    value: JSON.stringify(text),
    expected: `a store name (${configured.join(', ') || 'the configuration has none'}), ${STORE_ADDRESSES}`,
    suggestion: didYouMean(closest(text, configured)) ?? `for a directory, write ./${text}`,
  });
  return undefined;
}

/** Finds the configured store at an address. Its credentials and settings then apply. */
export function storeAt(address: StoreAddress, stores: Readonly<Record<string, StoreConfig>>): StoreConfig | undefined {
  return Object.values(stores).find((store) => {
    if (address.kind === 'name') return store.name === address.name;
    if (address.kind === 'local') return store.type === 'local' && store.path === address.path;
    if (address.kind !== 'azure') return store.type === address.kind && store.bucket === address.bucket && store.prefix === address.prefix;
    const isSame = store.type === 'azure' && store.container === address.container && store.prefix === address.prefix;
    return isSame && (address.endpoint === undefined || address.endpoint === (store.endpoint ?? azureEndpoint(store.account ?? '')));
  });
}

/**
 * Names a store that is not configured. The same address must always get the same name, because manifests contain the
 * names of the intended stores.
 */
export function nameFor(address: Exclude<StoreAddress, { kind: 'name' }>, taken: Readonly<Record<string, unknown>>): string {
  if (!Object.hasOwn(taken, address.kind)) return address.kind;
  return `${address.kind}-${createHash('sha256').update(locationOf(address)).digest('hex').slice(0, 6)}`;
}

function locationOf(address: Exclude<StoreAddress, { kind: 'name' }>): string {
  if (address.kind === 'local') return address.path;
  if (address.kind !== 'azure') return `${address.bucket}/${address.prefix}`;
  return `${address.endpoint ?? ''}/${address.container}/${address.prefix}`;
}
