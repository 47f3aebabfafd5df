/** Builds the commands that a plan prints, with the flags of the current invocation. */
import type { CommandName } from '../../config/command-traits.ts';
import type { FlagScope } from '../../config/options/flags.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { tlsFlagsOf } from '../../platform/instances/connection.ts';
import { type Platform, PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { PlanFlags } from '../../restore/flows/plan-input.ts';
import { completeCommand } from '../../suggest/complete.ts';
import { BACKUP_READ_FLAGS, configuredStoresOf, ETCD_ACCESS_FLAGS, givenFlags } from '../../suggest/given-flags.ts';
import { protectionFlags, withStoreDirection } from '../../suggest/suggestion.ts';
import { command } from '../../util/quote.ts';
import { camelCase } from '../../util/words.ts';
import type { Invocation } from '../command.ts';
import { DATABASE_FLAGS, type RestoreInvocation } from './flags.ts';

export function storeFlags({ options, loaded }: Invocation): string[] {
  const given = { directory: process.cwd(), stores: configuredStoresOf(loaded.config) };
  const own = (['call', 'store'] as const).flatMap((scope) => givenFlags(options, scope, undefined, given));
  return [...own, ...givenFlags(options, 'cluster', BACKUP_READ_FLAGS, given)];
}

/**
 * Returns a function that builds another command of the plan. Each command gets the stores and the connection, because
 * all of them mean the cluster of the plan. Its traits decide on the rest, such as the keys that protect a backup.
 */
export function commandBuilderFor(
  { options, loaded, context: { flagsFor = () => [] } }: Invocation,
  platform?: Platform,
): (...args: readonly string[]) => string {
  const given = { directory: process.cwd(), stores: configuredStoresOf(loaded.config) };
  const accessFlags = givenFlags(options, 'cluster', ETCD_ACCESS_FLAGS, given);
  const { certificates } = platform === undefined ? {} : PLATFORM_TABLE[platform];
  const defaultTlsFlags =
    loaded.local !== undefined || certificates === undefined
      ? []
      : ['--cacert', certificates.ca, '--cert', certificates.cert, '--key', certificates.key];
  const flags = [
    ...(['call', 'store'] as const).flatMap((scope) => givenFlags(options, scope, undefined, given)),
    ...givenFlags(options, 'cluster', ['endpoints', 'key-prefix', ...BACKUP_READ_FLAGS], given),
    ...(loaded.config.file === undefined && accessFlags.length === 0 ? defaultTlsFlags : accessFlags),
  ];
  return (name, ...args) => completeCommand(command('etcd-warden', name, ...args, ...withStoreDirection(name, flags)), flagsFor);
}

// Collects the flags that the commands in a restore plan repeat.

export function planFlagsOf(
  { options, loaded }: Pick<RestoreInvocation, 'options' | 'loaded'>,
  settings: ClusterConfig | undefined,
): PlanFlags {
  const stores = configuredStoresOf(loaded.config);
  const given = (scope: FlagScope, names?: readonly string[]): string[] =>
    givenFlags(options, scope, names, { directory: process.cwd(), stores });
  // With a configuration file, the commands read it themselves.
  const own = loaded.config.file === undefined ? settings : undefined;
  return {
    source: [
      ...given('call'),
      ...given('store'),
      ...given('cluster', BACKUP_READ_FLAGS),
      ...(options.acceptUnsigned === true ? ['--accept-unsigned'] : []),
    ],
    access: [...given('call', ['config', 'no-config', 'cluster']), ...given('cluster', ETCD_ACCESS_FLAGS)],
    detectedTls: loaded.local === undefined ? [] : tlsFlagsOf(loaded.local),
    signing: protectionFlagsOf(own, 'restore'),
    backup: [...protectionFlagsOf(own, 'recover'), ...given('cluster', ['key-prefix'])],
  };
}

function protectionFlagsOf(settings: ClusterConfig | undefined, name: CommandName): string[] {
  return settings === undefined ? [] : protectionFlags(settings, name, { args: [], flags: new Set() });
}

type Options = Readonly<Record<string, unknown>>;

/** These flags shape the new cluster and its data, so they mean the same on every host. */
const DATA_FLAGS = ['etcd-version', 'bump-revision', ...DATABASE_FLAGS.map(([spelling]) => spelling.slice('--'.length).split(' ')[0]!)];
const CLUSTER_FLAGS = ['initial-cluster', ...DATA_FLAGS];
const ACCEPT_FLAGS = ['salvage', 'accept-missing-writes', 'accept-suspect', 'accept-no-auth'];
const HOST_FLAGS = ['image', 'credentials', 'platform', 'member', 'name', 'initial-advertise-peer-urls', 'data-dir', 'wal-dir', 'owner'];
const SOURCE_FLAGS = ['store', 'accept-suspect', 'accept-unsigned', 'accept-no-auth'];

/** Returns the flags that another plan for the same members also needs. */
export function ownFlags(options: Options): string[] {
  return repeated(options, [...HOST_FLAGS, ...CLUSTER_FLAGS, ...SOURCE_FLAGS]);
}

/** Returns the flags of `recover --plan` for the same members. What the operator accepted for one backup does not apply to other data. */
export function newestDataFlags({ member = [], name = [], ...options }: RestoreInvocation['options']): string[] {
  const [only, another] = [...member, ...name];
  const isOneMember = another === undefined && only !== 'all';
  return repeated({ ...options, member: isOneMember ? only : undefined }, [...HOST_FLAGS, ...CLUSTER_FLAGS, 'survivor']);
}

/** Returns the flags for the plan of a disk on another host. */
export function otherHostFlags(options: Options): string[] {
  return repeated(options, [...CLUSTER_FLAGS, 'platform', 'owner', ...ACCEPT_FLAGS]);
}

/** Returns the flags that the `recover` commands of a runbook repeat. */
export function recoverFlagsOf(options: Options): Record<'dataFlags' | 'hostFlags' | 'localFlags', string[]> {
  return {
    dataFlags: repeated(options, [
      'lost',
      ...DATA_FLAGS,
      ...ACCEPT_FLAGS,
      'accept-unsigned',
      'skip-hash-check',
      'initial-advertise-peer-urls',
    ]),
    hostFlags: repeated(options, ['platform', 'owner']),
    localFlags: repeated(options, ['store', 'onto', 'etcd']),
  };
}

function repeated(options: Options, names: readonly string[]): string[] {
  return names.flatMap((name) => {
    if (name.startsWith('no-')) return options[camelCase(name.slice('no-'.length))] === false ? [`--${name}`] : [];
    const value = options[camelCase(name)];
    if (value === undefined || value === false) return [];
    return value === true ? [`--${name}`] : (Array.isArray(value) ? value : [value]).flatMap((each) => [`--${name}`, String(each)]);
  });
}
