/** Collects the flags that the commands in a restore plan repeat. */
import { resolve } from 'node:path';
import { camelCase, flagOptions } from '../../config/options/flags.ts';
import { tlsFlagsOf } from '../../platform/instances/connection.ts';
import type { PlanFlags } from '../../restore/flows/plan-input.ts';
import type { RestoreInputs } from '../../restore/prepare/prepare.ts';
import type { Store } from '../../store/types.ts';
import type { RestoreInvocation } from './flags.ts';

/** These flags are passed on to the commands in the plan. */
export const BACKUP_READ_FLAGS = ['identity-file', 'signing-trusted'];
export const ETCD_ACCESS_FLAGS = ['cacert', 'cert', 'key', 'tls-server-name', 'insecure-skip-tls-verify', 'user', 'password-file'];

export function planFlagsOf({ options, loaded }: Pick<RestoreInvocation, 'options' | 'loaded'>, { stores }: RestoreInputs): PlanFlags {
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
  };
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

type FlagScope = 'call' | 'store' | 'cluster';

/**
 * Converts the given flags back to command-line arguments. Paths become absolute, so that the commands work from any
 * directory.
 * @param names defaults to all flags of the scope
 */
export function givenFlags(
  options: Readonly<Record<string, unknown>>,
  scope: FlagScope,
  names: readonly string[] | undefined,
  { directory, stores }: { readonly directory: string; readonly stores: readonly Pick<Store, 'name' | 'kind' | 'location'>[] },
): string[] {
  const absolute = (flags: string, text: string): string => {
    const path = resolve(directory, text);
    if (flags.endsWith('<path>')) return path;
    // The name of a configured store takes precedence over a directory name.
    const isDirectory =
      !stores.some(({ name }) => name === text) && stores.some(({ kind, location }) => kind === 'local' && location === path);
    return flags.endsWith('<store>') && isDirectory ? path : text;
  };
  return flagOptions(scope).flatMap(({ name, key, flags }) => {
    const value = options[key];
    if (names?.includes(name) === false || value === undefined) return [];
    if (name.endsWith('-proxy') && hasPassword(value)) return [];
    if (typeof value === 'boolean') return value === flags.startsWith('--no-') ? [] : [flags];
    return (Array.isArray(value) ? value : [value]).flatMap((each) => [`--${name}`, absolute(flags, String(each))]);
  });
}

/** Such a proxy is never printed. The operator must provide it again, for example in HTTPS_PROXY. */
function hasPassword(proxy: unknown): boolean {
  return typeof proxy === 'string' && proxy.includes('@');
}
