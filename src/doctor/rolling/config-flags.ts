/** Builds the flags with which a printed command gets the configuration of a cluster. */
import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import { ETCD_ONLY, type FlagsFor } from '../advice/commands.ts';
import { storeFlags } from './store-flags.ts';

export function configFlagsOf({ file, clusters, stores }: Pick<Config, 'file' | 'clusters' | 'stores'>, cluster: ClusterConfig): FlagsFor {
  const withoutFile = (commandName: string): string[] => {
    const used = ETCD_ONLY.has(commandName) ? [] : cluster.backup.stores.flatMap((name) => stores[name] ?? []);
    return [...storeFlags(used), ...accessFlags(cluster)];
  };
  return (commandName, present = []) => {
    if (file === undefined) return withoutFile(commandName);
    if (refusesFile(commandName, present)) return ['--cluster', cluster.name, ...withoutFile(commandName)];
    const namesFile = file !== DEFAULT_FILE || missesDefaultFile(commandName, present, cluster);
    const namesCluster = Object.keys(clusters).length > 1;
    return [...(namesFile ? ['--config', file] : []), ...(namesCluster ? ['--cluster', cluster.name] : [])];
  };
}

/** Only `backup` accepts `--endpoints` together with a file. */
export function refusesFile(commandName: string, present: readonly string[]): boolean {
  return present.includes('--endpoints') && commandName !== 'backup';
}

/** Whether a command needs the default file, and has a flag with which that file is not read. */
export function missesDefaultFile(commandName: string, present: readonly string[], cluster: ClusterConfig | undefined): boolean {
  if (present.includes('--endpoints')) return true;
  // The sources of such a copy are the configured stores.
  if (commandName === 'copy') return present.includes('--to') && !present.includes('--from');
  const namesStore = present.includes('--to') || present.includes('--from');
  return namesStore && cluster?.backup.stores.length === 0;
}

function accessFlags({ endpoints, tls, user, password }: ClusterConfig): string[] {
  const passwordFile = password?.file;
  return [
    '--endpoints',
    endpoints.join(','),
    ...optionalFlag('--cacert', tls.caFile),
    ...optionalFlag('--cert', tls.certFile),
    ...optionalFlag('--key', tls.keyFile),
    ...optionalFlag('--tls-server-name', tls.serverName),
    ...(tls.insecureSkipVerify ? ['--insecure-skip-tls-verify'] : []),
    ...optionalFlag('--user', user),
    ...optionalFlag('--password-file', passwordFile),
  ];
}

function optionalFlag(flag: string, value: string | undefined): string[] {
  return value === undefined ? [] : [flag, value];
}
