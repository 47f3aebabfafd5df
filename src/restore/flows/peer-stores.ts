/** Decides how the other hosts of a plan read the data. They may have no configuration, and cannot read a directory on this host. */
import { basename, dirname } from 'node:path';
import { realFiles } from '../../config/load/file-access.ts';
import { findCredentialPath, UNIT_CREDENTIALS } from '../../config/load/secret.ts';
import { envNameOfFlag } from '../../config/options/option.ts';
import { FROM_ENVIRONMENT, type NamedSecret } from '../../config/store-secrets.ts';
import type { Secret, StoreConfig } from '../../config/types.ts';
import { namedSignerOf } from '../../format/sshsig.ts';
import { orUndefined } from '../../util/fallback.ts';
import { withQueryPlaceholders } from '../../util/net/mask-query.ts';
import type { PeerSource } from '../plan/types.ts';
import type { PreparedRestore, RestoreInputs } from '../prepare/prepare.ts';

interface PeerStores extends Pick<PeerSource, 'segments'> {
  /** The names of the object stores that have the backup, or a needed part of the change log. */
  readonly shared: readonly string[];
  /** False if a copy lacks the signature, which `sign` stores apart from the backup. This host has verified it. */
  readonly hasSignatures: boolean;
}

/** @param trusted the public keys of `signing.trusted` */
export function peerStoresOf(
  { request, chosen }: PreparedRestore,
  { stores, changeStores = stores }: RestoreInputs,
  trusted: readonly string[],
): PeerStores {
  const { backup } = request.source;
  const isShared = (name: string): boolean => changeStores.some((store) => store.name === name && store.kind !== 'local');
  const complete = backup?.copies.filter(({ manifest, data }) => manifest === 'present' && data === 'present') ?? [];
  const withBackup = complete.map(({ store }) => store).filter(isShared);

  const { segments = [], others = [] } = chosen?.recoveryPoint ?? {};
  const needed = [...segments, ...others];
  const withSegments = needed.flatMap((segment) => segment.stores.filter(isShared));
  const onlyHere = needed.filter((segment) => !segment.stores.some(isShared));
  const copies = changeStores.map(({ name, location }) => ({
    address: location,
    objects: onlyHere.filter((segment) => segment.stores[0] === name).map(({ key }) => key),
  }));
  const signature = backup?.manifest.signature;
  const isManifestSigned = signature !== undefined && trusted.includes(namedSignerOf(signature));
  return {
    shared: [...new Set([...withBackup, ...withSegments])],
    segments: copies.filter(({ objects }) => objects.length > 0),
    hasSignatures: withBackup.length > 0 || isManifestSigned,
  };
}

/** The effective settings of the shared stores. */
interface PortableSettings {
  readonly flags: readonly string[];
  readonly stores: readonly StoreConfig[];
  readonly secrets: readonly NamedSecret[];
}

interface ThisHost extends Pick<PeerSource, 'config'> {
  readonly portable: PortableSettings;
  /** Returns the transfer flags of the command line for this type of store. */
  readonly givenFlagsOf: (type: StoreConfig['type']) => readonly string[];
}

export function findPeerSource({ request }: PreparedRestore, { shared, segments }: PeerStores, host: ThisHost): PeerSource {
  const { backup, encrypted } = request.source;
  const { portable } = host;
  const keys = locateKeys(portable, encrypted);
  const buckets = portable.stores.filter((store) => store.type !== 'local');
  const given = [...new Set(buckets.map(({ type }) => type))].flatMap(host.givenFlagsOf);
  // A proxy from the configuration file, or with a password, is not among the flags.
  const proxyFlags = buckets.flatMap(({ type, proxy }) => (proxy === undefined ? [] : `${type}-proxy`));
  const hiddenProxies = proxyFlags.filter((flag) => !given.includes(`--${flag}`)).map(envNameOfFlag);
  const isEncryptedFile = backup === undefined && encrypted;
  return {
    flags: [...withQueryPlaceholders(portable.flags), ...given, ...keys.files.flatMap(({ flag, path }) => [flag, path])],
    files: [...new Set([...keys.files.map(({ path }) => path), ...buckets.flatMap(({ caFile }) => caFile ?? [])])],
    variables: [...keys.variables, ...hiddenProxies],
    needsOwnLogin: portable.stores.length > 0 && !keys.hasStoreKeys,
    config: shared.length > 0 || isEncryptedFile ? host.config : undefined,
    segments,
  };
}

interface KeyLocations {
  readonly files: readonly { readonly flag: string; readonly path: string }[];
  readonly variables: readonly string[];
  readonly hasStoreKeys: boolean;
}

/** Each host gets a key in the way that this shell has it. */
function locateKeys({ stores, secrets }: PortableSettings, isEncrypted: boolean): KeyLocations {
  const exported = stores.flatMap(({ type }) => Object.entries(FROM_ENVIRONMENT[type])).filter(([, variable]) => process.env[variable]);
  const identity = secrets.filter(({ credential }) => credential === 'age-identity');
  const storeKeys = secrets.filter((each) => !identity.includes(each));
  const isExported = ({ credential, secret }: NamedSecret): boolean =>
    exported.some(([name, variable]) => name === credential && process.env[variable] === orUndefined(() => secret.read()));
  const usesExported = storeKeys.every(isExported);

  const files: KeyLocations['files'][number][] = [];
  const variables = new Set(usesExported ? exported.map(([, variable]) => variable) : []);
  for (const { flag, secret } of [...(usesExported ? [] : storeKeys), ...(isEncrypted ? identity : [])]) {
    const path = findFile(secret);
    if (path === undefined) variables.add(envNameOfFlag(flag.slice('--'.length, -'-file'.length)));
    else files.push({ flag, path });
  }
  return { files, variables: [...variables], hasStoreKeys: storeKeys.length + exported.length > 0 };
}

/** Prefers a path that stays valid while the service is stopped. */
function findFile({ source }: Secret): string | undefined {
  if (source === undefined) return undefined;
  return dirname(source.path) === UNIT_CREDENTIALS ? findCredentialPath(basename(source.path), {}, realFiles) : source.path;
}
