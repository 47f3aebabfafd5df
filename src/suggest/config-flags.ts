/** Builds the flags with which a printed command gets the configuration of a cluster. */
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { ETCD_ONLY, type FlagsFor } from './complete.ts';
import { optionalFlag } from '../util/quote.ts';
import { storeFlags } from './store-flags.ts';

export function configFlagsOf({ file, clusters, stores }: Pick<Config, 'file' | 'clusters' | 'stores'>, cluster: ClusterConfig): FlagsFor {
  const withoutFile = (commandName: string): string[] => {
    const used = ETCD_ONLY.has(commandName) ? [] : cluster.backup.stores.flatMap((name) => stores[name] ?? []);
    return [...storeFlags(used), ...accessFlags(cluster)];
  };
  return (commandName, present = []) => {
    if (file === undefined) return withoutFile(commandName);
    const fileUse = fileUseOf(file, cluster, commandName, present);
    if (fileUse === 'refused') return ['--cluster', cluster.name, ...withoutFile(commandName)];
    const namesCluster = Object.keys(clusters).length > 1;
    return [...(fileUse === 'named' ? ['--config', file] : []), ...(namesCluster ? ['--cluster', cluster.name] : [])];
  };
}

/** How a printed command gets the configuration file. `implied` means by default, and `named` with `--config`. */
export type FileUse = 'none' | 'implied' | 'named' | 'refused';

/** @param present the flags that the command already has */
export function fileUseOf(
  file: string | undefined,
  cluster: ClusterConfig | undefined,
  commandName: string,
  present: readonly string[],
): FileUse {
  if (file === undefined) return 'none';
  if (present.includes('--endpoints')) return takesEndpointsWithFile(commandName) ? 'named' : 'refused';
  if (file !== DEFAULT_FILE) return 'named';
  return missesDefaultFile(commandName, present, cluster) ? 'named' : 'implied';
}

/** These are the commands with `endpointsFlag`, whose definitions this layer cannot import. */
export function takesEndpointsWithFile(commandName: string): boolean {
  return commandName === 'backup';
}

/** Whether a command needs the default file, and has a flag with which that file is not read. */
function missesDefaultFile(commandName: string, present: readonly string[], cluster: ClusterConfig | undefined): boolean {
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
