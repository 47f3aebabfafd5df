/** Builds the commands that a plan prints, with the flags of the current invocation. */
import { completeCommand } from '../../suggest/complete.ts';
import { withStoreDirection } from '../../suggest/suggestion.ts';
import { type Platform, PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { command } from '../../util/quote.ts';
import type { Invocation } from '../command.ts';
import { configuredStoresOf, givenFlags, ETCD_ACCESS_FLAGS, BACKUP_READ_FLAGS } from '../../suggest/given-flags.ts';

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
