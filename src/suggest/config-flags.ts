/** Completes suggested commands from the configuration of a cluster. The daemon has no command line to repeat. */
import type { ClusterConfig, Config } from '../config/types.ts';
import { optionalFlag } from '../util/quote.ts';
import type { FlagsFor } from './complete.ts';
import { fileUseOf } from './file-use.ts';
import { storeFlags } from './store-flags.ts';
import { missingFlagsFrom, type Suggestion } from './suggestion.ts';

export type KnownConfig = Pick<Config, 'file' | 'clusters' | 'stores'>;

export function configFlagsOf(config: KnownConfig, cluster: ClusterConfig): FlagsFor {
  return missingFlagsFrom((suggestion) => configuredFlags(config, cluster, suggestion));
}

export function configuredFlags({ file, clusters, stores }: KnownConfig, cluster: ClusterConfig, suggestion: Suggestion): string[] {
  if (file === undefined) return settingsAsFlags(stores, cluster, suggestion);
  const fileUse = fileUseOf(file, suggestion);
  if (fileUse === 'refused') return ['--cluster', cluster.name, ...settingsAsFlags(stores, cluster, suggestion)];
  const namesCluster = Object.keys(clusters).length > 1;
  return [...(fileUse === 'named' ? ['--config', file] : []), ...(namesCluster ? ['--cluster', cluster.name] : [])];
}

function settingsAsFlags(stores: Config['stores'], cluster: ClusterConfig, { usesStores }: Suggestion): string[] {
  const used = usesStores ? cluster.backup.stores.flatMap((name) => stores[name] ?? []) : [];
  return [...storeFlags(used), ...accessFlags(cluster)];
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
