/** Warns if flags put the default file aside, and with it the encryption or the signatures of this host's cluster. */
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { findHostCluster, loadDefaultFile } from '../config/load/host-config.ts';
import { type LoadedConfig, type LoadInput, UNNAMED_CLUSTER } from '../config/load/load.ts';
import type { ClusterConfig } from '../config/types.ts';

const IGNORED = `${DEFAULT_FILE} is ignored with --to, --from or --endpoints`;

/** For a command that stores new backups. */
export async function findUnprotectedBackupWarning(loaded: LoadedConfig, input: LoadInput): Promise<string | undefined> {
  const [used] = Object.values(loaded.config.clusters);
  if (loaded.config.file !== undefined || used === undefined || used.backup.stores.length === 0) return undefined;
  for (const configured of Object.values(loadDefaultFile(input)?.clusters ?? {})) {
    const lost = lostProtectionsOf(configured, used);
    if (lost.length === 0 || !(await isSameCluster(configured, used, loaded, input))) continue;
    const [states, flags] = [lost.map(({ state }) => state).join(' and '), lost.map(({ flag }) => flag).join(' and ')];
    return `new backups are ${states}, unlike those of the cluster ${configured.name}, because ${IGNORED}: use --config ${DEFAULT_FILE}, or add ${flags}`;
  }
  return undefined;
}

function lostProtectionsOf(configured: ClusterConfig, used: ClusterConfig): { state: string; flag: string }[] {
  const losesEncryption = configured.encryption.recipients.length > 0 && used.encryption.recipients.length === 0;
  const losesSignature = configured.signing.key !== undefined && used.signing.key === undefined;
  return [
    ...(losesEncryption ? [{ state: 'not encrypted', flag: '--recipients' }] : []),
    ...(losesSignature ? [{ state: 'not signed', flag: '--signing-key-file' }] : []),
  ];
}

async function isSameCluster(configured: ClusterConfig, used: ClusterConfig, loaded: LoadedConfig, input: LoadInput): Promise<boolean> {
  if (used.name === configured.name && used.name !== UNNAMED_CLUSTER) return true;
  if (findHostCluster(loaded, input)?.name === configured.name) return true;
  // Without endpoints and a name, the command means the cluster of this host.
  if (!loaded.hasConnection && used.name === UNNAMED_CLUSTER) return true;
  if (!used.hasGivenEndpoints) return false;
  const { haveSharedEndpoint } = await import('../platform/instances/shared-endpoint.ts');
  return haveSharedEndpoint(configured.endpoints, used.endpoints);
}

/**
 * For a command that restores a backup.
 * @param cluster the name in the store. Backups that were taken without the file have none, and may be of any cluster.
 */
export function findUncheckedSignatureWarning({ config }: LoadedConfig, cluster: string, input: LoadInput): string | undefined {
  const checksSignatures = ({ signing }: ClusterConfig): boolean => signing.trusted.length > 0;
  if (config.file !== undefined || Object.values(config.clusters).some(checksSignatures)) return undefined;
  const checking = Object.values(loadDefaultFile(input)?.clusters ?? {}).filter(checksSignatures);
  const configured = checking.find(({ name }) => cluster === name || cluster === UNNAMED_CLUSTER);
  if (configured === undefined) return undefined;
  return `signatures are not checked, although the cluster ${configured.name} has signing.trusted, because ${IGNORED}: use --config ${DEFAULT_FILE}, or add --signing-trusted`;
}
