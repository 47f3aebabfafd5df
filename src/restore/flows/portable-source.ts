/**
 * Builds the flags with which a command in another place reads the same backup. That place has neither this
 * configuration file nor this environment, so the flags carry the effective settings, whatever their origin.
 */
import { azureEndpoint } from '../../config/formats/store-address.ts';
import type { LoadedConfig } from '../../config/load/load.ts';
import { OBJECT_STORE_TYPES } from '../../config/options/store.ts';
import { type NamedSecret, secretsOf } from '../../config/store-secrets.ts';
import type { ClusterConfig, StoreConfig } from '../../config/types.ts';
import { nameableStores, storeFlags } from '../../suggest/store-flags.ts';
import type { PreparedRestore, RestoreInputs } from '../prepare/prepare.ts';
import { resolveAccess } from '../../store/azure/credentials.ts';
import { optionalFlag } from '../../util/quote.ts';

/** These flags depend on the network, so other places get them only from the command line. */
export const TRANSFER_FLAGS = OBJECT_STORE_TYPES.flatMap((type) =>
  ['proxy', 'request-timeout', 'connect-timeout', 'retries'].map((name) => `${type}-${name}`),
);

/** The configuration and the flags of the current command. */
export interface GivenSettings {
  readonly loaded: LoadedConfig;
  readonly options: Readonly<Record<string, unknown>>;
}

export interface PortableSource {
  /** The flags for the cluster, the stores and the trusted signing keys. The only files that they name are CA files. */
  readonly flags: readonly string[];
  readonly stores: readonly StoreConfig[];
  /** The secrets that the configuration provides, with their credential names and the flags for their files. */
  readonly secrets: readonly NamedSecret[];
  /** Whether a store logs in with Azure Workload Identity. */
  readonly azureIdentity: boolean;
}

export interface ReadBackups {
  readonly stores: readonly string[];
  readonly cluster: string | undefined;
  readonly isEncrypted: boolean;
  /** False if no signature can be verified there. */
  readonly hasSignatures?: boolean;
}

export function backupsReadBy({ request: { source } }: PreparedRestore, inputs: RestoreInputs): ReadBackups {
  const holding = source.backup?.copies.filter(({ data }) => data === 'present').map(({ store }) => store) ?? [];
  const stores = [...holding, ...[...inputs.stores, ...(inputs.changeStores ?? [])].map(({ name }) => name)];
  return { stores, cluster: source.backup?.cluster, isEncrypted: source.encrypted };
}

export async function readPortableSource(
  { loaded, options }: GivenSettings,
  settings: ClusterConfig | undefined,
  { stores: listed, cluster, isEncrypted, hasSignatures = true }: ReadBackups,
): Promise<PortableSource> {
  const names = new Set(listed);
  const resolved = await Promise.all([...names].flatMap((name) => loaded.config.stores[name] ?? []).map(resolveStore));
  const stores = nameableStores(resolved);
  const identity = isEncrypted || settings?.encryption.identity?.file !== undefined ? settings?.encryption.identity : undefined;
  const secrets = [
    ...stores.flatMap(secretsOf),
    ...(identity === undefined ? [] : [{ credential: 'age-identity', flag: '--identity-file', secret: identity }]),
  ];
  const trusted = hasSignatures ? (settings?.signing.trusted ?? []) : [];
  // This host has verified a signature that the copy lacks. The file of another host would ask for it.
  const isVerifiedHere = !hasSignatures && cluster !== undefined && (settings?.signing.trusted ?? []).length > 0;
  return {
    flags: [
      ...storeFlags(stores).map((flag) => (flag === '--to' ? '--from' : flag)),
      ...optionalFlag('--cluster', cluster),
      ...trusted.flatMap((key) => ['--signing-trusted', key]),
      ...(options['noConfig'] === true ? ['--no-config'] : []),
      ...(options['includeDeleted'] === true && stores.length > 0 ? ['--include-deleted'] : []),
      ...(options['acceptUnsigned'] === true || isVerifiedHere ? ['--accept-unsigned'] : []),
    ],
    stores,
    secrets: secrets.filter((each) => each === secrets.find(({ flag }) => flag === each.flag)),
    azureIdentity: stores.some((store) => store.type === 'azure' && resolveAccess(store).credentials.kind === 'workload-identity'),
  };
}

/** Fills in what the environment and the AWS profile contribute. The profile itself exists only here. */
async function resolveStore(store: StoreConfig): Promise<StoreConfig> {
  if (store.type === 'local' || store.type === 'gs') return store;
  if (store.type === 'azure') {
    const { endpoint, account } = resolveAccess(store);
    return { ...store, account, endpoint: endpoint === azureEndpoint(account) ? undefined : endpoint };
  }
  const { isPathStyle, readSharedSettings } = await import('../../store/s3/shared-settings.ts');
  const shared = await readSharedSettings(store.profile);
  const endpoint = store.endpoint ?? shared.endpoint;
  const pathStyle = isPathStyle(store, shared);
  return { ...store, profile: undefined, region: store.region ?? shared.region, endpoint, pathStyle };
}
