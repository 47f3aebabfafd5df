/** Decides how the other hosts of a plan read the data. They may have no configuration, and cannot read a directory on this host. */
import { basename, dirname } from 'node:path';
import { realFiles } from '../../config/load/file-access.ts';
import { findCredentialPath, UNIT_CREDENTIALS } from '../../config/load/secret.ts';
import { envNameOfFlag } from '../../config/options/option.ts';
import { FROM_ENVIRONMENT, type NamedSecret } from '../../config/store-secrets.ts';
import type { ClusterConfig, Secret } from '../../config/types.ts';
import { namedSignerOf } from '../../format/signatures.ts';
import { givenFlags } from '../../suggest/given-flags.ts';
import { orUndefined } from '../../util/values.ts';
import { withQueryPlaceholders } from '../../util/net/mask-query.ts';
import type { PeerSource } from '../plan/types.ts';
import type { PreparedRestore, RestoreInputs } from '../prepare/prepare.ts';
import { type GivenSettings, type PortableSource, readPortableSource, TRANSFER_FLAGS } from './portable-source.ts';

interface PeerStores extends Pick<PeerSource, 'segments'> {
  /** The names of the object stores that have the backup, or a needed part of the change log. */
  readonly shared: readonly string[];
  /** False if a copy lacks the signature, which `sign` stores apart from the backup. This host has verified it. */
  readonly hasSignatures: boolean;
}

/** @param trusted the public keys of `signing.trusted` */
function peerStoresOf(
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

export async function readPeerSource(
  given: GivenSettings,
  settings: ClusterConfig | undefined,
  prepared: PreparedRestore,
  inputs: RestoreInputs,
): Promise<PeerSource> {
  const { backup, encrypted } = prepared.request.source;
  const { config, selected } = given.loaded;
  const { shared, segments, hasSignatures } = peerStoresOf(prepared, inputs, settings?.signing.trusted ?? []);
  const read = { stores: shared, cluster: backup?.cluster, isEncrypted: encrypted, hasSignatures };
  const portable = await readPortableSource(given, settings, read);
  const keys = locateKeys(portable, encrypted);
  const buckets = portable.stores.filter((store) => store.type !== 'local');
  const usedFlags = [...TRANSFER_FLAGS, 's3-profile'].filter((flag) => buckets.some(({ type }) => flag.startsWith(`${type}-`)));
  const transfer = givenFlags(given.options, 'store', usedFlags, { directory: process.cwd(), stores: [] });
  // A proxy from the configuration file, or with a password, is not among the flags.
  const proxyFlags = buckets.flatMap(({ type, proxy }) => (proxy === undefined ? [] : `${type}-proxy`));
  const hiddenProxies = proxyFlags.filter((flag) => !transfer.includes(`--${flag}`)).map(envNameOfFlag);
  const isEncryptedFile = backup === undefined && encrypted;
  const needsConfig = shared.length > 0 || isEncryptedFile;
  return {
    flags: [...withQueryPlaceholders(portable.flags), ...transfer, ...keys.files.flatMap(({ flag, path }) => [flag, path])],
    files: [...new Set([...keys.files.map(({ path }) => path), ...buckets.flatMap(({ caFile }) => caFile ?? [])])],
    variables: [...keys.variables, ...hiddenProxies],
    needsOwnLogin: portable.stores.length > 0 && !keys.hasStoreKeys,
    config: needsConfig && config.file !== undefined ? { file: config.file, stores: selected.from } : undefined,
    segments,
  };
}

interface KeyLocations {
  readonly files: readonly { readonly flag: string; readonly path: string }[];
  readonly variables: readonly string[];
  readonly hasStoreKeys: boolean;
}

/** Each host gets a key in the way that this shell has it. */
function locateKeys({ stores, secrets }: PortableSource, isEncrypted: boolean): KeyLocations {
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
