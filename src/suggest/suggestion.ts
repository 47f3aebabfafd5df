/** Decides which of the available flags a suggested command lacks. */
import { type Call, type CommandName, isCommandName, isSelfContained, traitsOf, usesEtcd, usesStores } from '../config/command-traits.ts';
import { parseStoreAddress } from '../config/formats/store-address.ts';
import { flagOptions } from '../config/options/flags.ts';
import type { FlagsFor } from './complete.ts';
import { withQueryPlaceholders } from '../util/net/mask-query.ts';

export interface Suggestion extends Call {
  readonly name: CommandName;
  readonly usesEtcd: boolean;
  readonly usesStores: boolean;
  /** The values of its `--from` and `--to`. */
  readonly stores: readonly string[];
}

/** A flag, followed by its value if it has one. */
type Flag = readonly [name: string, ...value: string[]];

const STORE_TYPE_OF_FLAG: ReadonlyMap<string, string> = new Map(flagOptions('store').map(({ name, section }) => [`--${name}`, section]));
const STORE_FLAGS: ReadonlySet<string> = new Set(['--from', '--to']);

/** @param availableFor returns all flags with which the suggestion reaches the cluster and the stores */
export function missingFlagsFrom(availableFor: (suggestion: Suggestion) => readonly string[]): FlagsFor {
  return (args) => {
    const suggestion = suggestionOf(args);
    if (suggestion === undefined || isSelfContained(suggestion.name, suggestion)) return [];
    const available = groupFlags(availableFor(suggestion));
    const missing = available.filter(([flag]) => !hasFlag(suggestion, flag) && isUseful(suggestion, flag));
    return withStoreDirection(suggestion.name, withQueryPlaceholders(missing.flat()));
  };
}

/** Renames inherited store flags, so that a command reads as `backup --to` or `restore --from`. */
export function withStoreDirection(name: string, flags: readonly string[]): readonly string[] {
  if (!isCommandName(name)) return flags;
  const { stores } = traitsOf(name);
  if (stores === 'from-and-to') return flags;
  const storeFlag = stores === 'to' ? '--to' : '--from';
  return flags.map((flag) => (STORE_FLAGS.has(flag) ? storeFlag : flag));
}

/** @returns undefined for a sentence that only starts with `etcd-warden` */
function suggestionOf([name = '', ...words]: readonly string[]): Suggestion | undefined {
  if (!isCommandName(name)) return undefined;
  // Our messages put the positional arguments first.
  const firstFlag = words.findIndex(isFlag);
  const args = firstFlag === -1 ? words : words.slice(0, firstFlag);
  const given = groupFlags(words);
  const call = { args, flags: new Set(given.map(([flag]) => flag)) };
  const stores = given.flatMap(([flag, value]) => (STORE_FLAGS.has(flag) && value !== undefined ? [value] : []));
  return { ...call, name, stores, usesEtcd: usesEtcd(name, call), usesStores: usesStores(name, call) };
}

/** A key such as `--to x` is no flag. */
function isFlag(word: string): boolean {
  return /^--[a-z0-9-]+(?:=|$)/.test(word);
}

function groupFlags(words: readonly string[]): Flag[] {
  return words.flatMap((word, index): Flag[] => {
    if (!isFlag(word)) return [];
    const equals = word.indexOf('=');
    if (equals !== -1) return [[word.slice(0, equals), word.slice(equals + 1)]];
    const next = words[index + 1];
    return next === undefined || isFlag(next) ? [[word]] : [[word, next]];
  });
}

/** A suggestion that names its own stores inherits no others. */
function hasFlag({ flags, stores }: Suggestion, flag: string): boolean {
  return STORE_FLAGS.has(flag) ? stores.length > 0 : flags.has(flag);
}

function isUseful({ stores, ...suggestion }: Suggestion, flag: string): boolean {
  if (flag === '--cluster') return suggestion.usesEtcd || suggestion.usesStores;
  // A command refuses `--s3-region` without an S3 address.
  const type = STORE_TYPE_OF_FLAG.get(flag);
  if (type === undefined || stores.length === 0) return true;
  return stores.some((address) => parseStoreAddress(address, '/').kind === type);
}
