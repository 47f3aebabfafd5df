/** Collects the flags that the commands in a restore plan repeat. */
import type { CommandName } from '../../config/command-traits.ts';
import { camelCase, type FlagScope } from '../../config/options/flags.ts';
import { tlsFlagsOf } from '../../platform/instances/connection.ts';
import type { PlanFlags } from '../../restore/flows/plan-input.ts';
import { BACKUP_READ_FLAGS, configuredStoresOf, ETCD_ACCESS_FLAGS, givenFlags } from '../../suggest/given-flags.ts';
import { protectionFlags } from '../../suggest/protection.ts';
import { settingsForFile } from '../selection.ts';
import type { RestoreInvocation } from './flags.ts';

export function planFlagsOf({ options, loaded }: Pick<RestoreInvocation, 'options' | 'loaded'>): PlanFlags {
  const stores = configuredStoresOf(loaded.config);
  const given = (scope: FlagScope, names?: readonly string[]): string[] =>
    givenFlags(options, scope, names, { directory: process.cwd(), stores });
  return {
    source: [
      ...given('call'),
      ...given('store'),
      ...given('cluster', BACKUP_READ_FLAGS),
      ...(options.acceptUnsigned === true ? ['--accept-unsigned'] : []),
    ],
    access: [...given('call', ['config', 'cluster']), ...given('cluster', ETCD_ACCESS_FLAGS)],
    detectedTls: loaded.local === undefined ? [] : tlsFlagsOf(loaded.local),
    signing: protectionFlagsOf(loaded, 'restore'),
    backup: [...protectionFlagsOf(loaded, 'recover'), ...given('cluster', ['key-prefix'])],
  };
}

/** Empty with a configuration file, which the commands read themselves. */
function protectionFlagsOf(loaded: RestoreInvocation['loaded'], name: CommandName): string[] {
  const settings = loaded.config.file === undefined ? settingsForFile(loaded) : undefined;
  return settings === undefined ? [] : protectionFlags(settings, name, { args: [], flags: new Set() });
}

/** These flags affect the members, their paths, or the data. */
const PLAN_FLAGS = [
  'image',
  'credentials',
  'platform',
  'member',
  'name',
  'initial-advertise-peer-urls',
  'initial-cluster',
  'initial-cluster-token',
  'data-dir',
  'wal-dir',
  'owner',
  'attempt',
  'etcd-version',
  'bump-revision',
  'only',
  'without',
  'defragmented',
  'builder',
  'etcdutl',
  'store',
  'accept-suspect',
  'accept-unsigned',
];

/** Returns the `restore` flags that another plan for the same members also needs. */
export function ownFlags(options: Readonly<Record<string, unknown>>): string[] {
  const flags = PLAN_FLAGS.flatMap((name) => {
    const value = options[camelCase(name)];
    if (value === undefined || value === false) return [];
    return value === true ? [`--${name}`] : (Array.isArray(value) ? value : [value]).flatMap((each) => [`--${name}`, String(each)]);
  });
  return options['bump'] === false ? [...flags, '--no-bump'] : flags;
}
