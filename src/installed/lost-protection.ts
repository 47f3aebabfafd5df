/** Flags put the default file aside. This keeps the encryption and the signatures that it gives the cluster of this host. */
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { findHostCluster, findStoreUsers, isReadable, loadDefaultFile, withClusterSettings } from '../config/load/host-config.ts';
import type { LoadedConfig, LoadInput } from '../config/load/load.ts';
import { UNNAMED_CLUSTER } from '../config/options/cluster.ts';
import type { ClusterConfig } from '../config/types.ts';

const IGNORED = `${DEFAULT_FILE} is ignored with --to, --from or --endpoints`;

/** A second etcd on this host often has one of these names too: without --cluster, and from `init` or the examples. */
const COMMON_NAMES: ReadonlySet<string> = new Set([UNNAMED_CLUSTER, 'main']);

/** Gives a command that stores backups the recipients and the signing key that its flags lack. */
export async function withHostProtection(command: string, loaded: LoadedConfig, input: LoadInput): Promise<LoadedConfig> {
  const [used] = Object.values(loaded.config.clusters);
  if (loaded.config.file !== undefined || used === undefined || used.backup.stores.length === 0) return loaded;
  for (const configured of Object.values(loadDefaultFile(input)?.clusters ?? {})) {
    const encryption = input.flags?.['acceptLessProtection'] === true ? undefined : inheritedEncryptionOf(configured, used);
    const key = used.signing.key === undefined ? configured.signing.key : undefined;
    if (encryption === undefined && key === undefined) continue;
    if (!(await isSameCluster(command, configured, used, loaded, input))) continue;
    const encrypting = encryption === undefined ? loaded : withClusterSettings(loaded, { encryption });
    // A copy keeps the signatures of its source.
    if (key === undefined || command === 'copy') return encrypting;
    if (isReadable(key)) return withClusterSettings(encrypting, { signing: { ...used.signing, key } });
    const warning = `new backups are not signed, because the signing key of the cluster ${configured.name} (${key.origin}) cannot be read: run the command as root, or add --signing-key-file`;
    return { ...encrypting, warnings: [...encrypting.warnings, warning] };
  }
  return loaded;
}

/** @returns undefined if the flags have their own key, or the file has none */
function inheritedEncryptionOf(configured: ClusterConfig, { encryption: used }: ClusterConfig): ClusterConfig['encryption'] | undefined {
  const { recipients, identity, identityOrigin } = configured.encryption;
  if (used.recipients.length > 0) return undefined;
  if (recipients.length > 0) return { ...used, recipients };
  const lendsIdentity = identityOrigin === 'named' && used.identityOrigin !== 'named';
  return lendsIdentity ? { ...used, identity, identityOrigin } : undefined;
}

async function isSameCluster(
  command: string,
  configured: ClusterConfig,
  used: ClusterConfig,
  loaded: LoadedConfig,
  input: LoadInput,
): Promise<boolean> {
  if (isEvidently(configured, used.name, loaded, input)) return true;
  // A snapshot file or a stored backup may be of any etcd.
  if (command === 'import' || command === 'copy') return false;
  // Without endpoints and a name, a recovery means the cluster of this host.
  const meansHostCluster = used.name === UNNAMED_CLUSTER ? !used.hasGivenEndpoints : used.name === configured.name;
  if (command === 'recover' && meansHostCluster) return true;
  // A recovery often runs without endpoints, so the default one says nothing about its cluster.
  if (command === 'recover' && !used.hasGivenEndpoints) return false;
  const { haveSharedEndpoint } = await import('../platform/instances/shared-endpoint.ts');
  return haveSharedEndpoint(configured.endpoints, used.endpoints);
}

/** Whether the command uses a store of the configured cluster, or a name that only that cluster would have. */
function isEvidently(configured: ClusterConfig, name: string, loaded: LoadedConfig, input: LoadInput): boolean {
  if (name === configured.name && !COMMON_NAMES.has(name)) return true;
  return findHostCluster(loaded, input)?.name === configured.name;
}

/**
 * Gives a command that reads backups the trusted keys that its flags lack. The signing key comes with them, because the
 * records that the command stores would otherwise be ignored.
 */
export function withHostTrust(loaded: LoadedConfig, input: LoadInput): LoadedConfig {
  const [used] = Object.values(loaded.config.clusters);
  if (loaded.config.file !== undefined || used === undefined || used.signing.trusted.length > 0) return loaded;
  const owners = findBackupOwners(loaded, input);
  const trusted = [...new Set(owners.flatMap(({ signing }) => signing.trusted))];
  if (trusted.length === 0) return loaded;
  const ownerKey = owners.length === 1 ? owners[0]!.signing.key : undefined;
  const key = used.signing.key ?? (ownerKey !== undefined && isReadable(ownerKey) ? ownerKey : undefined);
  return withClusterSettings(loaded, { signing: { key, trusted } });
}

/** Returns the clusters of the default file whose backups the command may read. */
function findBackupOwners(loaded: LoadedConfig, input: LoadInput): ClusterConfig[] {
  const { cluster } = loaded.selected;
  const users = findStoreUsers(loaded, input);
  if (cluster === undefined) return users;
  const mayBeNamed = COMMON_NAMES.has(cluster) ? users : Object.values(loadDefaultFile(input)?.clusters ?? {});
  const named = mayBeNamed.filter(({ name }) => name === cluster);
  // `backup --to` stores the backups of a configured cluster without its name.
  return named.length === 0 && cluster === UNNAMED_CLUSTER ? users : named;
}

/**
 * For a store that the file does not have, which may hold copies or another etcd's backups. Scripts export unattended, so that warning needs more evidence.
 * @param cluster the name in the store. Backups that were taken without the file have none, and may be of any cluster.
 */
export function findUncheckedSignatureWarning(
  command: string,
  loaded: LoadedConfig,
  cluster: string,
  input: LoadInput,
): string | undefined {
  const { config } = loaded;
  const checksSignatures = ({ signing }: ClusterConfig): boolean => signing.trusted.length > 0;
  if (config.file !== undefined || Object.values(config.clusters).some(checksSignatures)) return undefined;
  const checking = Object.values(loadDefaultFile(input)?.clusters ?? {}).filter(checksSignatures);
  const configured = checking.find(({ name }) => cluster === name || cluster === UNNAMED_CLUSTER);
  if (configured === undefined) return undefined;
  if (command === 'export' && !isEvidently(configured, cluster, loaded, input)) return undefined;
  return `signatures are not checked, although the cluster ${configured.name} has signing.trusted, because ${IGNORED}: use --config ${DEFAULT_FILE}, or add --signing-trusted`;
}
