/** Completes suggested commands from the configuration of a cluster. The daemon has no command line to repeat. */
import { DEFAULT_KEY_PREFIX, UNNAMED_CLUSTER } from '../config/options/cluster.ts';
import { actsOnFlag } from '../config/options/flags.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { optionalFlag } from '../util/quote.ts';
import type { FlagsFor } from './complete.ts';
import { fileUseOf, missingFlagsFrom, protectionFlags, type Suggestion } from './suggestion.ts';
import { credentialFlags, nameableStores, storeFlags } from './store-flags.ts';

export type KnownConfig = Pick<Config, 'file' | 'clusters' | 'stores'> & Partial<Pick<Config, 'watched' | 'storePrefix' | 'settingsFor'>>;

export function configFlagsOf(config: KnownConfig, cluster: ClusterConfig): FlagsFor {
  return missingFlagsFrom((suggestion) => configuredFlags(config, cluster, suggestion));
}

export function configuredFlags({ file, clusters, stores }: KnownConfig, cluster: ClusterConfig, suggestion: Suggestion): string[] {
  const fileUse = fileUseOf(file, suggestion);
  if (file === undefined || fileUse === 'as-flags') {
    const isNamed = file !== undefined || cluster.name !== UNNAMED_CLUSTER;
    return [...(isNamed ? ['--cluster', cluster.name] : []), ...settingsAsFlags(stores, cluster, suggestion)];
  }
  const namesCluster = Object.keys(clusters).length > 1;
  return [...(fileUse === 'named' ? ['--config', file] : []), ...(namesCluster ? ['--cluster', cluster.name] : [])];
}

export function settingsAsFlags(stores: Config['stores'], cluster: ClusterConfig, suggestion: Suggestion): string[] {
  const { name, usesStores } = suggestion;
  // A watched cluster has no endpoints.
  const connects = actsOnFlag(name, 'endpoints') && cluster.endpoints.length > 0;
  const connection = connects ? connectionFlags(cluster) : [];
  if (!usesStores) return connection;
  const used = nameableStores(cluster.backup.stores.flatMap((store) => stores[store] ?? []));
  // The flag would make a leftover credential encrypt the backups.
  const wouldStartEncryption =
    name === 'backup' && cluster.encryption.recipients.length === 0 && cluster.encryption.identityOrigin !== 'named';
  const identity = actsOnFlag(name, 'identity-file') && !wouldStartEncryption ? cluster.encryption.identity : undefined;
  return [
    ...storeFlags(used),
    ...credentialFlags(used),
    ...optionalFlag('--identity-file', identity?.printablePath),
    ...cluster.signing.trusted.flatMap((key) => ['--signing-trusted', key]),
    ...connection,
    ...protectionFlags(cluster, name, suggestion),
  ];
}

export function connectionFlags({ endpoints, tls, user, password, keyPrefix }: ClusterConfig): string[] {
  return [
    '--endpoints',
    endpoints.join(','),
    ...optionalFlag('--cacert', tls.caFile),
    ...optionalFlag('--cert', tls.certFile),
    ...optionalFlag('--key', tls.keyFile),
    ...optionalFlag('--tls-server-name', tls.serverName),
    ...(tls.insecureSkipVerify ? ['--insecure-skip-tls-verify'] : []),
    ...optionalFlag('--user', user),
    ...optionalFlag('--password-file', password?.printablePath),
    ...(keyPrefix === DEFAULT_KEY_PREFIX ? [] : ['--key-prefix', keyPrefix]),
  ];
}
