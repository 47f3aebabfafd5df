/** Finds the suggested commands in a message, and decides which of the available flags each one lacks. */
import {
  type Call,
  type CommandName,
  isCommandName,
  isSelfContained,
  leadsToBackup,
  traitsOf,
  usesEtcd,
  usesStores,
} from '../config/command-traits.ts';
import { parseStoreAddress } from '../config/formats/store-address.ts';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { actsOnFlag, flagOptions } from '../config/options/flags.ts';
import { PROTECTION_FLAGS, type ProtectionFlag, protectionValuesOf } from '../config/protection.ts';
import type { ClusterConfig } from '../config/types.ts';
import { HINT_LABEL } from '../errors.ts';
import { type ConnectionSettings, etcdctlFlags, unsetConflictingEnv } from '../etcd/client/etcdctl.ts';
import { withQueryPlaceholders } from '../util/net/mask-query.ts';
import { command } from '../util/quote.ts';
import { completeCommand, type FlagsFor } from './complete.ts';

export interface Suggestion extends Call {
  readonly name: CommandName;
  readonly usesEtcd: boolean;
  readonly usesStores: boolean;
  /** The values of its `--from` and `--to`. */
  readonly stores: readonly string[];
  /** The value of its `--cluster`. */
  readonly cluster: string | undefined;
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
  const cluster = given.find(([flag]) => flag === '--cluster')?.[1];
  return { ...call, name, stores, cluster, usesEtcd: usesEtcd(name, call), usesStores: usesStores(name, call) };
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

/** A command is in backticks, or is all that a hint consists of. */
const START = `(?<=\`|^${HINT_LABEL})`;
/** The arguments end with the line, or at a backtick that is not quoted. A key may contain one. */
const ARGS = /(?:'[^'\n]*'|\\.|[^`\n])+/.source;
const OWN_COMMAND = new RegExp(`${START}etcd-warden ${ARGS}`, 'gm');
/** Matches etcdctl commands that connect to a cluster. */
const ETCDCTL_COMMAND = new RegExp(`${START}etcdctl (?:alarm|del|get|member|role|user) ${ARGS}`, 'gm');

export function completeText(text: string, flagsFor: FlagsFor, cluster: ConnectionSettings | undefined): string {
  return text
    .replaceAll(OWN_COMMAND, (line) => completeCommand(line, flagsFor))
    .replaceAll(ETCDCTL_COMMAND, (line) => completeEtcdctl(line, cluster));
}

function completeEtcdctl(line: string, cluster: ConnectionSettings | undefined): string {
  if (line.includes(' --endpoints=')) return line;
  if (cluster === undefined) return unsetConflictingEnv(line);
  // Only root may change users and roles, and such hints are shown to a user who lacks a permission.
  const needsRoot = /^etcdctl (?:role|user) /.test(line);
  const flags = etcdctlFlags(needsRoot ? { ...cluster, user: 'root' } : cluster);
  return unsetConflictingEnv(`${line} ${command(...flags)}`);
}

// Decides how a suggested command gets the configuration file.

/** `implied` means by default, and `named` with `--config`. `as-flags` spells its settings out, because a flag of the suggestion excludes a file. */
export type FileUse = 'none' | 'implied' | 'named' | 'as-flags';

export function fileUseOf(file: string | undefined, suggestion: Suggestion): FileUse {
  if (file === undefined) return 'none';
  if (suggestion.flags.has('--endpoints')) return traitsOf(suggestion.name).takesEndpointsWithFile === true ? 'named' : 'as-flags';
  // With `--from` or `--to`, a command does not read the default file, and would lose the connection and the keys.
  const namesStore = suggestion.stores.length > 0;
  return file === DEFAULT_FILE && !namesStore ? 'implied' : 'named';
}

// Keeps a suggested command from protecting a backup less than the command or the daemon that prints it.

/** Returns the names of the flags that this call needs, or passes on to the commands that it prints. */
export function protectionFlagNames(name: CommandName, call: Call): ProtectionFlag[] {
  if (leadsToBackup(name, call)) return PROTECTION_FLAGS.filter((flag) => actsOnFlag(name, flag));
  return traitsOf(name).signsRecords === true ? ['signing-key-file'] : [];
}

/** Returns those flags with the values of the cluster, whether they come from flags, the environment or a file. */
export function protectionFlags(cluster: ClusterConfig, name: CommandName, call: Call): string[] {
  const values = protectionValuesOf(cluster);
  return protectionFlagNames(name, call).flatMap((flag) => values[flag].flatMap((value) => [`--${flag}`, value]));
}
