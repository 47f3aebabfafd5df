/** Collects what the other hosts of a plan need to read the backup. They may have no configuration. */
import { basename, dirname } from 'node:path';
import { realFiles } from '../../config/load/file-access.ts';
import { findCredentialPath, UNIT_CREDENTIALS } from '../../config/load/secret.ts';
import { envNameOfFlag } from '../../config/options/option.ts';
import { FROM_ENVIRONMENT } from '../../config/store-secrets.ts';
import type { ClusterConfig, Secret } from '../../config/types.ts';
import { peerStoresOf } from '../../restore/flows/peer-stores.ts';
import type { PeerSource } from '../../restore/plan/types.ts';
import type { PreparedRestore, RestoreInputs } from '../../restore/prepare/prepare.ts';
import { orUndefined } from '../../util/fallback.ts';
import type { RestoreInvocation } from './flags.ts';
import { givenFlags } from '../../suggest/given-flags.ts';
import { type PortableSource, readPortableSource, TRANSFER_FLAGS } from './portable-flags.ts';
import { withQueryPlaceholders } from '../../util/net/mask-query.ts';

interface PlanCall {
  readonly invocation: RestoreInvocation;
  readonly settings: ClusterConfig | undefined;
  readonly inputs: RestoreInputs;
}

export async function readPeerSource({ invocation, settings, inputs }: PlanCall, prepared: PreparedRestore): Promise<PeerSource> {
  const { backup, encrypted } = prepared.request.source;
  const { shared, segments, hasSignatures } = peerStoresOf(prepared, inputs, settings?.signing.trusted ?? []);
  const read = { stores: shared, cluster: backup?.cluster, isEncrypted: encrypted, hasSignatures };
  const portable = await readPortableSource(invocation, settings, read);
  const keys = locateKeys(portable, encrypted);

  const isForUsedStore = (flag: string): boolean => portable.stores.some(({ type }) => flag.startsWith(`${type}-`));
  const repeated = [...TRANSFER_FLAGS, 's3-profile'].filter(isForUsedStore);
  const given = givenFlags(invocation.options, 'store', repeated, { directory: process.cwd(), stores: [] });
  const caFiles = portable.stores.flatMap((store) => (store.type === 'local' ? [] : (store.caFile ?? [])));
  // A proxy from the configuration file, or with a password, is not among the flags.
  const proxyFlags = portable.stores.flatMap((store) => (store.type === 'local' || store.proxy === undefined ? [] : `${store.type}-proxy`));
  const hiddenProxies = proxyFlags.filter((flag) => !given.includes(`--${flag}`)).map(envNameOfFlag);
  const isEncryptedFile = backup === undefined && encrypted;
  const { config, selected } = invocation.loaded;
  const file = shared.length > 0 || isEncryptedFile ? config.file : undefined;
  return {
    flags: [...withQueryPlaceholders(portable.flags), ...given, ...keys.files.flatMap(({ flag, path }) => [flag, path])],
    files: [...new Set([...keys.files.map(({ path }) => path), ...caFiles])],
    variables: [...keys.variables, ...hiddenProxies],
    needsOwnLogin: portable.stores.length > 0 && !keys.hasStoreKeys,
    config: file === undefined ? undefined : { file, stores: selected.from },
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
  const isExported = ({ credential, secret }: PortableSource['secrets'][number]): boolean =>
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
