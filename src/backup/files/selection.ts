/**
 * Turns `backup.files` into the paths to store, and determines whether they are enough to build a new control plane. The preset
 * `kubeadm` includes what the flags of etcd and the API server name.
 */
import { lstat, realpath } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { FILE_SETS, pathsOfFiles } from '../../config/formats/file-sets.ts';
import { asError } from '../../errors.ts';
import type { FilesGap } from '../../format/files-gap.ts';
import { type FlagFile, listFlagFiles } from '../../platform/instances/api-server.ts';
import { isMissing } from '../../platform/instances/files.ts';
import { mayBeHiddenIn, sandboxOf } from '../../platform/sandbox.ts';
import { isWithin } from '../../util/mounts.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { orAbort } from '../../util/waiting.ts';
import { READ_LIMITS } from './read.ts';

export interface FileSelection {
  readonly paths: readonly string[];
  /**
   * The single files among {@link paths} that only a flag names. Their names often include that of the host. The manifest
   * omits them, or a backup from another host would seem to have lost them.
   */
  readonly unlisted: readonly string[];
  /** A file behind a symlink is here under both of its paths. */
  readonly flagFiles: readonly FlagFile[];
  /** Why the flags could not be read. */
  readonly failure?: string;
}

const SEARCH_TIMEOUT_MS = 10_000;
/** A directory such as /etc/ssl/etcd/ssl belongs to the cluster, and has the certificates of its other hosts too. /etc/ssl/private does not. */
const OWN_CERTIFICATES = /\/(?:etcd|kube|k8s)[^/]*\/(?:ssl|pki|tls|certs)$/;
const CA_FLAG = /ca-?file$|-authority$/;

/**
 * @param urls the client URLs of the cluster
 * @throws only when the signal aborts
 */
export async function selectFiles(
  configured: readonly string[],
  urls: readonly string[],
  signal: AbortSignal,
  root = '/',
): Promise<FileSelection> {
  // A hung file system must not block the backup.
  const limited = abortAfter(SEARCH_TIMEOUT_MS, signal);
  try {
    return await orAbort(selectByFlags(configured, urls, limited, root), limited);
  } catch (error) {
    signal.throwIfAborted();
    return { paths: pathsOfFiles(configured), unlisted: [], flagFiles: [], failure: asError(error).message };
  }
}

async function selectByFlags(
  configured: readonly string[],
  urls: readonly string[],
  signal: AbortSignal,
  root: string,
): Promise<FileSelection> {
  const flagFiles = await withLinkTargets(await listFlagFiles(urls, signal, root), root);
  if (!configured.includes('kubeadm')) return { paths: pathsOfFiles(configured), unlisted: [], flagFiles };

  // A control plane from binaries may have no /etc/kubernetes.
  const hasApiServer = flagFiles.some(({ component }) => component === 'kube-apiserver');
  const lacksPreset = hasApiServer && (await keepExisting(pathsOfFiles(['kubeadm']), root)).length === 0;
  const paths = [...pathsOfFiles(lacksPreset ? configured.filter((each) => each !== 'kubeadm') : configured)];

  const unlisted: string[] = [];
  const wanted = flagFiles.flatMap(({ flag, path }) => (CA_FLAG.test(flag) ? [path, caKeyPathOf(path)] : [path]));
  // A file that only seems to be missing stays selected, so that the backup reports it.
  const mayBeHidden = flagFiles.map(({ path }) => path).filter((path) => mayBeHiddenIn(sandboxOf(), path));
  for (const file of [...(await keepExisting(wanted, root)), ...mayBeHidden]) {
    if ([...paths, ...unlisted].some((path) => isWithin(file, path))) continue;
    if (OWN_CERTIFICATES.test(dirname(file))) paths.push(dirname(file));
    else unlisted.push(file);
  }
  return { paths: [...paths, ...unlisted], unlisted, flagFiles };
}

async function withLinkTargets(files: readonly FlagFile[], root: string): Promise<FlagFile[]> {
  const all = [...files];
  for (const file of files) {
    const target = await realpath(join(root, file.path)).catch(() => undefined);
    if (target !== undefined && target !== join(root, file.path)) all.push({ ...file, path: join('/', relative(root, target)) });
  }
  return all;
}

async function keepExisting(paths: readonly string[], root: string): Promise<string[]> {
  const areMissing = await Promise.all(paths.map((path) => isMissing(join(root, path))));
  return paths.filter((_, index) => !areMissing[index]);
}

// Determines whether the stored files are enough to build a new control plane. The reader reports files that it could not read.

/** The names in kubeadm and k0s, in MicroK8s, and in clusters that were set up with cfssl. */
const SERVICE_ACCOUNT_KEY = /^(?:sa|service-?account)(?:\.key|-key\.pem)$/;
const CA_CERTIFICATE = /^ca\.(?:crt|pem)$/;
const ETCD_CA = /\/etcd\/(?:(?:ssl|pki|tls|certs)\/)?[^/]+$/;
/** RKE2 and k3s keep their CAs and keys in etcd, encrypted with this token. */
const SERVER_TOKEN = /\/server\/token$/;
const ETCD_MANIFEST = /\/manifests\/etcd\.yaml$/;
/** A client certificate for the API servers, such as apiserver-etcd-client.crt, is also on hosts that run only etcd. */
const OF_CONTROL_PLANE = /^(?:kube-)?(?:apiserver|controller-manager|scheduler)\.|^(?:admin\.conf|sa\.pub|sa\.key)$/;

/** Returns where kubeadm and cfssl keep the key of a CA. No flag of etcd or the API server names it. */
function caKeyPathOf(certificate: string): string {
  return certificate.endsWith('.pem') ? certificate.replace(/\.pem$/, '-key.pem') : certificate.replace(/(?:\.crt)?$/, '.key');
}

function pathsOfFlag(flagFiles: readonly FlagFile[], wanted: string): string[] {
  return flagFiles.filter(({ flag }) => flag === wanted).map(({ path }) => path);
}

/** Returns where the keys of the stored cluster CAs would be. An external CA has no key there. */
function caKeyPaths(stored: readonly string[], flagFiles: readonly FlagFile[]): string[] {
  const usual = stored.filter((path) => CA_CERTIFICATE.test(basename(path)) && !ETCD_CA.test(path));
  const byFlag = pathsOfFlag(flagFiles, 'client-ca-file').filter((path) => stored.includes(path));
  return [...usual, ...byFlag].map(caKeyPathOf);
}

/** The key can have any name. kubeasz signs tokens with the key of its CA. */
function hasServiceAccountKey(stored: readonly string[], flagFiles: readonly FlagFile[]): boolean {
  const byFlag = pathsOfFlag(flagFiles, 'service-account-signing-key-file');
  return stored.some((path) => byFlag.includes(path) || SERVICE_ACCOUNT_KEY.test(basename(path)));
}

/** Whether this host is part of kubeadm's external etcd. The stored manifest of etcd shows that the others would be readable too. */
function runsOnlyEtcd(stored: readonly string[], flagFiles: readonly FlagFile[]): boolean {
  const hasApiServer = flagFiles.some(({ component }) => component === 'kube-apiserver');
  const hasControlPlane = hasApiServer || stored.some((path) => OF_CONTROL_PLANE.test(basename(path)));
  return !hasControlPlane && stored.some((path) => ETCD_MANIFEST.test(path));
}

/** Only a key that certainly does not exist means an external CA. A hung file system must not block the backup. */
function mayExist(path: string, signal: AbortSignal): Promise<boolean> {
  const found = lstat(path).then(
    () => true,
    (error: NodeJS.ErrnoException) => error.code !== 'ENOENT',
  );
  return orAbort(found, abortAfter(READ_LIMITS.ms, signal)).catch(() => {
    signal.throwIfAborted();
    return true;
  });
}

/**
 * @param configured `backup.files`, with its presets
 * @param isRequired whether the data belongs to Kubernetes, and the check is enabled. A preset is always checked on a control-plane node
 */
export async function findFilesGap(
  configured: readonly string[],
  stored: readonly string[],
  isRequired: boolean,
  signal: AbortSignal,
  flagFiles: readonly FlagFile[] = [],
): Promise<FilesGap | undefined> {
  const isEtcdHost = runsOnlyEtcd(stored, flagFiles);
  const preset = isEtcdHost ? undefined : configured.find((each) => Object.hasOwn(FILE_SETS, each));
  if (preset === undefined && !isRequired) return undefined;
  if (stored.some((path) => SERVER_TOKEN.test(path))) return undefined;
  const caKeys = caKeyPaths(stored, flagFiles);
  const [accountKey = 'sa.key'] = pathsOfFlag(flagFiles, 'service-account-signing-key-file');
  const omitted = stored.some((path) => caKeys.includes(path)) ? undefined : caKeys[0];
  const missing = [
    ...(caKeys.length === 0 ? ['the cluster CA (ca.crt, ca.key)'] : []),
    ...(omitted !== undefined && (await mayExist(omitted, signal)) ? [`the CA key (${omitted})`] : []),
    ...(hasServiceAccountKey(stored, flagFiles) ? [] : [`the service account key (${accountKey})`]),
  ];
  if (missing.length === 0) return undefined;
  if (preset !== undefined) {
    const what = preset === 'kubeadm' ? missing.join(' and ') : 'the server token';
    return { code: 'files-incomplete', message: `backup.files has the preset ${preset}, but the stored files lack ${what}` };
  }
  const setting = sandboxOf() === 'pod' ? 'controlPlane.backupFiles=true in the Helm chart' : 'backup.files';
  const remedy = isEtcdHost ? 'this host runs only etcd, so copy them from a control-plane node, and set' : `set ${setting}, or`;
  return {
    code: 'control-plane-keys-missing',
    message: `this backup of Kubernetes lacks ${missing.join(' and ')}, so it can be restored on the existing nodes, but cannot rebuild the cluster: ${remedy} kubernetes.checkFiles: false if you keep these files elsewhere`,
  };
}
