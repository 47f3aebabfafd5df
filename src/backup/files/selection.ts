/** Turns `backup.files` into the paths to store. The preset `kubeadm` includes what the flags of etcd and the API server name. */
import { realpath } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { pathsOfFiles } from '../../config/formats/file-sets.ts';
import { asError } from '../../errors.ts';
import { isWithin } from '../../util/mounts.ts';
import { isMissing } from '../../platform/instances/files.ts';
import { type FlagFile, listFlagFiles } from '../../platform/instances/api-server.ts';
import { mayBeHiddenIn, sandboxOf } from '../../platform/sandbox.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { orAbort } from '../../util/waiting.ts';
import { caKeyPathOf } from './completeness.ts';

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
