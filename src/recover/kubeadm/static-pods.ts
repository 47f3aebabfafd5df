/** Plans the static pods of a new control plane: their manifests, and the files that they read. */
import { join } from 'node:path';
import { refused } from '../../errors.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { exists } from '../../platform/instances/files.ts';
import { manifestPathOf, MANIFESTS } from '../../platform/static-pods.ts';
import { isWithin } from '../../util/mounts.ts';
import type { OldNetwork } from './addresses.ts';
import {
  describeApiServer,
  type FileContent,
  type FileSet,
  generatedText,
  KUBEADM_TMP,
  type LazyFileSet,
  readHostFiles,
  textIn,
  THIS_HOST,
} from './file-sets.ts';
import { type ChosenKeys, type ClusterData, type DataReader, type EncryptionFile, isForeign, tryEncryption } from './keys.ts';
import { KUBELET_KUBECONFIG } from './kubeadm.ts';
import { describePod, ENCRYPTION_FLAG, type Pod, PODS, withAddress, withEncryption, withFlags } from './manifests.ts';

type Manifests = Record<Pod, string>;

export interface PlannedPods {
  readonly manifests: Readonly<Manifests>;
  /** What kubeadm has generated and what the pods mount, without the manifests and the kubelet's kubeconfig. */
  readonly files: ReadonlyMap<string, FileContent>;
  readonly usesOldManifests: boolean;
  /** The names of the sets from which mounted files were taken. */
  readonly mountedFrom: readonly string[];
}

/** @throws WardenError `refused` if a pod would lack a file, or the API server could not read the data */
export async function planStaticPods(
  { certificatesDir, data, encryption }: RecoveredCluster,
  old: OldControlPlane,
  { name, address, generated }: NewNode,
  { stored, readData, root }: { readonly stored: readonly LazyFileSet[]; readonly readData: DataReader; readonly root: string },
): Promise<PlannedPods> {
  // Prefer the old manifests: they also have what was edited or patched, which the ClusterConfiguration lacks.
  const usesOldManifests = await hasSameRelease(old.host, generated);
  const manifests = {} as Manifests;
  for (const pod of PODS) {
    const path = manifestPathOf(pod);
    const oldText = usesOldManifests ? textIn(old.host, path) : undefined;
    manifests[pod] = withAddress(oldText ?? generatedText(generated, path), old.addresses, address);
  }
  manifests.etcd = await asOnlyMember(manifests.etcd, name);

  const files = new Map(generated.files);
  for (const path of [KUBELET_KUBECONFIG, ...PODS.map(manifestPathOf)]) files.delete(path);

  // Put the encryption configuration where the API server expects it, or add the flag.
  if (encryption !== undefined) {
    const { inputs } = await describePod(manifests['kube-apiserver']);
    const expectedPath = inputs.get(ENCRYPTION_FLAG);
    if (expectedPath === undefined) manifests['kube-apiserver'] = withEncryption(manifests['kube-apiserver'], encryption.path);
    files.set(expectedPath ?? encryption.path, { content: Buffer.from(encryption.text), mode: 0o600 });
  }

  const mountedFrom = await addMountedFiles(files, manifests, [old.host, ...stored], { certificatesDir, data, root });
  if (encryption === undefined) await checkUnusedEncryption(manifests['kube-apiserver'], files, readData, root);
  return { manifests, files, usesOldManifests, mountedFrom };
}

async function hasSameRelease(old: FileSet, generated: FileSet): Promise<boolean> {
  const before = await describeApiServer(old);
  const after = await describeApiServer(generated);
  if (before.image === '') return false;
  // This host's own manifests always count: a recovery does not change the release that it runs.
  if (old.name === THIS_HOST) return true;
  const minorOf = (image: string): string | undefined => /:v(\d+\.\d+)\./.exec(image)?.[1];
  return minorOf(before.image) === minorOf(after.image);
}

async function asOnlyMember(manifest: string, name: string): Promise<string> {
  const urls = (await describePod(manifest)).flags.get('initial-advertise-peer-urls')?.split(',') ?? [];
  const members = urls.map((url) => `${name}=${url}`).join(',');
  return withFlags(manifest, { name, 'initial-cluster': members, 'initial-cluster-state': undefined });
}

/**
 * Adds the stored files that the pods mount, such as an audit policy. A file that this host has is kept.
 * @returns the names of the sets that it used
 */
async function addMountedFiles(
  files: Map<string, FileContent>,
  manifests: Manifests,
  sets: readonly (FileSet | LazyFileSet)[],
  { certificatesDir, data, root }: { readonly certificatesDir: string; readonly data: ClusterData; readonly root: string },
): Promise<string[]> {
  const pods = await Promise.all(PODS.map(async (pod) => ({ pod, ...(await describePod(manifests[pod])) })));
  const mounts = pods.flatMap(({ volumes }) => volumes.map(({ path }) => path)).filter((path) => !isWithin(path, '/var/log'));
  const isPlanned = (path: string): boolean => [...files.keys()].some((each) => isWithin(each, path));
  const isWanted = (path: string): boolean =>
    mounts.some((mount) => isWithin(path, mount)) &&
    !isWithin(path, KUBEADM_TMP) &&
    !path.startsWith(MANIFESTS) &&
    path !== KUBELET_KUBECONFIG;
  const findMissing = async (): Promise<string[]> => {
    const missing = new Map<string, string>();
    for (const { pod, inputs, volumes } of pods)
      for (const path of [...inputs.values(), ...volumes.filter(({ required }) => required).map((volume) => volume.path)])
        if (!isPlanned(path) && !(await exists(join(root, path)))) missing.set(path, `${path} (${pod})`);
    return [...missing.values()];
  };
  const used = new Set<string>();
  let missing: string[] = [];
  for (const each of sets) {
    const set = typeof each === 'function' ? await each() : each;
    if (isForeign(set, certificatesDir, data)) continue;
    for (const [path, file] of set.files)
      if (isWanted(path) && !files.has(path) && !(await exists(join(root, path)))) {
        files.set(path, file);
        used.add(set.name);
      }
    missing = await findMissing();
    if (missing.length === 0) return [...used];
  }
  throw refused(
    `the control plane needs files that are neither stored nor on this host: ${missing.join(', ')}`,
    'create them on this host, and run the same command. Afterwards, add them to backup.files',
  );
}

/** A configuration from after the data can lack the identity provider, which reads values that are not encrypted. */
async function checkUnusedEncryption(
  manifest: string,
  files: ReadonlyMap<string, FileContent>,
  readData: DataReader,
  root: string,
): Promise<void> {
  const path = (await describePod(manifest)).inputs.get(ENCRYPTION_FLAG);
  if (path === undefined) return;
  const text = files.get(path)?.content.toString() ?? textIn(await readHostFiles([path], root), path) ?? '';
  const { fault } = await tryEncryption({ path, text, from: THIS_HOST }, readData);
  if (fault !== undefined)
    throw refused(`the API server could not read the data: ${fault}`, `put a corrected configuration at ${path}, and run the same command`);
}

/** What the data to recover says about its Kubernetes cluster. */
export interface RecoveredCluster {
  readonly data: ClusterData;
  /** Undefined if the data is not encrypted at rest. */
  readonly encryption: EncryptionFile | undefined;
  readonly configuration: JsonObject;
  readonly version: string;
  readonly certificatesDir: string;
}

/** What this host and the backups still have of the old control plane. */
export interface OldControlPlane extends OldNetwork {
  readonly keys: ChosenKeys;
  /** The files of one control-plane host. The set is empty if none were found. */
  readonly host: FileSet;
}

/** This host as a control-plane node. */
export interface NewNode {
  readonly name: string;
  /** The host is a node of the cluster already, so its kubelet keeps its settings. */
  readonly hasJoined: boolean;
  readonly address: string;
  /** The URL of its API server. */
  readonly server: string;
  /** The files that kubeadm has generated for it. */
  readonly generated: FileSet;
  /** From kubeadm's preflight checks. */
  readonly warnings: readonly string[];
}
