/** Plans a control plane for a new host, or for one whose address has changed. Planning changes nothing on the host. */
import { X509Certificate } from 'node:crypto';
import { BlockList, isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { nameOf } from '../../kubernetes/encryption/needed-keys.ts';
import { isObject, listOf, partOf, textOf } from '../../kubernetes/json.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { isWithin } from '../../local-data/mounts.ts';
import { exists } from '../../platform/instances/files.ts';
import { parseYaml } from '../../platform/settings.ts';
import { MANIFESTS } from '../../platform/static-pods.ts';
import { refused } from '../../restore-build/errors.ts';
import { DEFAULT_PORT } from './api-server.ts';
import { endpointUrlOf, hostOf, KUBERNETES_DIRECTORY, urlOf } from './client.ts';
import type { ClusterData, DataReader } from './cluster-data.ts';
import { type FileContent, type FileSet, KUBEADM_TMP, type LazyFileSet, readHostFiles, textIn, THIS_HOST } from './file-sets.ts';
import type { PlannedFile } from './install.ts';
import { chooseEncryption, chooseKeys, isForeign, type KeyName, tryEncryption } from './keys.ts';
import { checkVersions, render } from './kubeadm.ts';
import { KUBELET_FLAGS, KUBELET_KUBECONFIG, planKubeletAddress, planKubeletCredentials, readNodeName } from './kubelet.ts';
import { describePod, ENCRYPTION_FLAG, type Pod, PODS, withAddress, withEncryption, withFlags } from './manifests.ts';

export interface RebuildRequest {
  readonly readData: DataReader;
  /** The best first. */
  readonly stored: readonly LazyFileSet[];
  /** Create the CAs and keys that cannot be found. */
  readonly newCa: boolean;
  readonly name?: string | undefined;
  readonly address?: string | undefined;
  /** A `unix://` URL. */
  readonly criSocket?: string | undefined;
  /** The pods of this host that the recovery stops. */
  readonly stopped?: readonly string[];
  /** The hosts of the old members that do not take part. */
  readonly lostHosts?: readonly string[];
  /** Holds the keys for some seconds. */
  readonly scratchDirectory: string;
  readonly root?: string;
}

/** What the later steps and their texts need. It is plain JSON without secrets. */
export interface RebuildFacts {
  /** The name of the node, and of its etcd member. */
  readonly name: string;
  readonly address: string;
  /** The URL of this host's API server. */
  readonly server: string;
  readonly version: string;
  readonly certificatesDir: string;
  /** The URL that nodes and clients use. Undefined if that is the address of a control-plane host. */
  readonly endpoint: string | undefined;
  /** The URL that they used instead, if it is not `server`. */
  readonly oldServer: string | undefined;
  /** `this host`, and backup IDs. */
  readonly filesFrom: readonly string[];
  readonly createdKeys: readonly KeyName[];
  /** Set for the releases of kubeadm that expect it in an annotation of the node. */
  readonly criSocket: string | undefined;
  readonly warnings: readonly string[];
}

export interface Rebuild {
  readonly facts: RebuildFacts;
  /** Certificates, kubeconfigs, the files of the kubelet, and whatever the manifests mount. */
  readonly files: readonly PlannedFile[];
  /** The caller decides when each pod starts. */
  readonly manifests: Readonly<Record<Pod, string>>;
}

export const PKI = `${KUBERNETES_DIRECTORY}/pki`;
const manifestPath = (pod: Pod): string => `${MANIFESTS}/${pod}.yaml`;

/** Whether an etcd manifest listens on an address that this host does not have, so that etcd cannot start. */
export async function hasLostAddress(etcdManifest: string): Promise<boolean> {
  return (await listenAddressesOf(etcdManifest)).some((address) => !isOwnAddress(address));
}

export function isOwnAddress(address: string): boolean {
  return ownAddresses().some((own) => own.address === address);
}

/** @throws WardenError `refused` with what is missing */
export async function planRebuild(request: RebuildRequest, signal: AbortSignal, kubeadm = { checkVersions, render }): Promise<Rebuild> {
  const { readData, stored, root = '/' } = request;
  const setsWith = (host: FileSet): LazyFileSet[] => [() => Promise.resolve(host), ...stored];
  const own = await describePod(textIn(await readHostFiles([], root), manifestPath('kube-apiserver')) ?? '');
  const { data, file: encryption } = await chooseEncryption(setsWith(await readHostFiles([...own.inputs.values()], root)), readData);
  const cluster = await clusterConfigurationOf(data);
  const version = textOf(cluster['kubernetesVersion']);
  await kubeadm.checkVersions(version, signal);

  const certificatesDir = textOf(cluster['certificatesDir']).replace(/\/+$/, '') || PKI;
  const host = await readHostFiles([certificatesDir], root);
  const keys = await chooseKeys(setsWith(host), certificatesDir, data, request.newCa);
  const old = await findOldHost(setsWith(host), certificatesDir, data);
  const oldFlags = (await describePod(textIn(old, manifestPath('kube-apiserver')) ?? '')).flags;
  const configured = textOf(cluster['controlPlaneEndpoint']);
  const published = /^\s*server: (https:\/\/\S+)/m.exec(data.texts.clusterInfo ?? '')?.[1];
  const direct = configured === '' && published !== undefined && isIP(hostOf(published)) !== 0 ? published : undefined;
  const oldAddresses = [
    ...new Set([
      ...(await listenAddressesOf(textIn(old, manifestPath('etcd')) ?? '')),
      oldFlags.get('advertise-address') ?? '',
      direct === undefined ? '' : hostOf(direct),
    ]),
  ].filter((address) => isIP(address) !== 0);
  const port = Number(oldFlags.get('secure-port') ?? (direct && new URL(direct).port)) || DEFAULT_PORT;
  const configuredUrl = configured === '' ? undefined : endpointUrlOf(configured, port);
  const isLost = (url: string): boolean => request.lostHosts?.includes(hostOf(url)) === true && !isOwnAddress(hostOf(url));
  const lostEndpoint = configuredUrl !== undefined && isLost(configuredUrl) ? configuredUrl : undefined;

  const joined = isForeign(host, certificatesDir, data) ? undefined : await readNodeName(root);
  if (joined === undefined && !data.texts.kubelet)
    throw refused('the data has no readable ConfigMap kube-system/kubelet-config', 'recover on a host that was a node of the cluster');
  if (joined !== undefined && (request.name ?? joined) !== joined)
    throw refused(`this host is the node ${joined}, so it cannot be named ${request.name}`, 'omit --node-name');
  const name = request.name ?? joined ?? hostname().toLowerCase();
  const chosenAddress = chooseAddress(request.address, oldAddresses);
  const { files, warnings } = await kubeadm.render(
    {
      cluster: {
        ...withNames(cluster, textIn(old, `${certificatesDir}/apiserver.crt`)),
        ...(lostEndpoint !== undefined && { controlPlaneEndpoint: '' }),
      },
      kubelet: joined === undefined ? data.texts.kubelet : undefined,
      certificatesDir,
      keys: keys.files,
      name,
      address: chosenAddress,
      port,
      criSocket: request.criSocket,
      stopped: request.stopped ?? [],
      scratchDirectory: request.scratchDirectory,
    },
    signal,
  );
  const generated: FileSet = { name: 'kubeadm', files: new Map(files) };
  for (const path of [KUBELET_KUBECONFIG, ...PODS.map(manifestPath)]) files.delete(path);
  const address = chosenAddress ?? advertisedIn(textIn(generated, manifestPath('kube-apiserver'))!);
  if (oldAddresses.length > 0 && !oldAddresses.some((each) => isIP(each) === isIP(address)))
    throw refused(
      `the cluster used ${oldAddresses[0]}, and ${address} is of another IP family`,
      'give this host an address of that family',
    );

  // The old manifests also have what was edited or patched, which the ClusterConfiguration lacks.
  const isOldUsable = await hasSameRelease(old, generated);
  const manifests = {} as Record<Pod, string>;
  for (const pod of PODS) {
    const text = (isOldUsable ? textIn(old, manifestPath(pod)) : undefined) ?? textIn(generated, manifestPath(pod))!;
    manifests[pod] = withAddress(text, oldAddresses, address);
  }
  manifests.etcd = await asOnlyMember(manifests.etcd, name);
  if (encryption !== undefined) {
    const used = (await describePod(manifests['kube-apiserver'])).inputs.get(ENCRYPTION_FLAG);
    if (used === undefined) manifests['kube-apiserver'] = withEncryption(manifests['kube-apiserver'], encryption.path);
    files.set(used ?? encryption.path, { content: Buffer.from(encryption.text), mode: 0o600 });
  }
  const mountedFrom = await addMountedFiles(files, manifests, [old, ...stored], { certificatesDir, data, root });
  if (encryption === undefined) await checkUnusedEncryption(manifests['kube-apiserver'], files, readData, root);

  const server = urlOf(address, port);
  const planned: PlannedFile[] = [
    ...[...files].map(([path, file]) => ({ path, ...file })).filter(({ path, content }) => !host.files.get(path)?.content.equals(content)),
    ...(joined === undefined ? [] : await planKubeletAddress(oldAddresses, address, root)),
    ...planKubeletCredentials(textIn(generated, KUBELET_KUBECONFIG)!, server),
  ];
  const otherPods = [...old.files.keys()].filter(
    (path) => dirname(path) === MANIFESTS && !generated.files.has(path) && !host.files.has(path),
  );
  const plugins = new Set(data.neededKeys.filter(({ provider }) => provider.startsWith('kms')).map(nameOf));
  const hostEndpoint = direct === undefined ? published : undefined;
  const facts: RebuildFacts = {
    name,
    address,
    server,
    version,
    certificatesDir,
    endpoint: lostEndpoint === undefined ? (configuredUrl ?? hostEndpoint) : undefined,
    oldServer: lostEndpoint ?? (direct === server ? undefined : direct),
    filesFrom: [...new Set([...keys.from, ...(encryption ? [encryption.from] : []), ...(isOldUsable ? [old.name] : []), ...mountedFrom])],
    createdKeys: keys.missing,
    criSocket: /--container-runtime-endpoint=([^\s"]+)/.exec(textIn(generated, KUBELET_FLAGS) ?? '')?.[1],
    warnings: [
      ...warnings,
      ...(isOldUsable ? [] : [`no manifests of ${version} were stored, so any manual edits and patches of the old ones are lost`]),
      ...otherPods.map((path) => `the static pod ${basename(path)} is not started: it is among the files of ${old.name}`),
      ...[...plugins].map((plugin) => `the API server needs ${plugin} on this host`),
    ],
  };
  return { facts, files: planned, manifests };
}

async function clusterConfigurationOf({ texts }: ClusterData): Promise<JsonObject> {
  const byHand = '`etcd-warden restore --plan` prints the steps for other platforms';
  if (texts.cluster === undefined)
    throw refused('the data has no ConfigMap kube-system/kubeadm-config, so it is not of a kubeadm cluster', byHand);
  const cluster = (await parseYaml(texts.cluster)) as JsonObject | undefined;
  if (cluster === undefined)
    throw refused(
      'the ConfigMap kube-system/kubeadm-config is damaged, or only a KMS plugin can decrypt it',
      'run `etcd-warden restore`, then `kubeadm init --skip-phases=addon` with your own configuration',
    );
  if (isObject(partOf(cluster, 'etcd', 'external')))
    throw refused('this kubeadm cluster has an external etcd', 'run `etcd-warden recover` on an etcd host');
  if (partOf(cluster, 'featureGates', 'RootlessControlPlane') === true)
    throw refused('a control plane with the feature gate RootlessControlPlane cannot be rebuilt automatically', byHand);
  return cluster;
}

/** Returns the files of a control-plane host of this cluster, or an empty set. */
async function findOldHost(sets: readonly LazyFileSet[], certificatesDir: string, data: ClusterData): Promise<FileSet> {
  for (const load of sets) {
    const set = await load();
    const { image } = await describePod(textIn(set, manifestPath('kube-apiserver')) ?? '');
    if (image !== '' && !isForeign(set, certificatesDir, data)) return set;
  }
  return { name: THIS_HOST, files: new Map() };
}

/** This host's own manifests always count: a recovery does not change the release that it runs. */
async function hasSameRelease(old: FileSet, generated: FileSet): Promise<boolean> {
  const [before, after] = await Promise.all(
    [old, generated].map(async (set) => (await describePod(textIn(set, manifestPath('kube-apiserver')) ?? '')).image),
  );
  const minorOf = (image = ''): string | undefined => /:v(\d+\.\d+)\./.exec(image)?.[1];
  return before !== '' && (old.name === THIS_HOST || minorOf(before) === minorOf(after));
}

async function listenAddressesOf(etcdManifest: string): Promise<string[]> {
  const urls = (await describePod(etcdManifest)).flags.get('listen-peer-urls')?.split(',') ?? [];
  return urls
    .filter((url) => URL.canParse(url))
    .map(hostOf)
    .filter((host) => isIP(host) !== 0 && !/^(?:0\.0\.0\.0|::1?|127\..*)$/.test(host));
}

function ownAddresses(): { readonly address: string; readonly cidr: string | null; readonly internal: boolean }[] {
  return Object.values(networkInterfaces()).flatMap((each = []) => each);
}

/** On a host with several networks, the nodes' network is often not that of the default route. */
function chooseAddress(given: string | undefined, old: readonly string[]): string | undefined {
  const own = ownAddresses().filter(({ internal }) => !internal);
  if (given !== undefined && !own.some(({ address }) => address === given))
    throw refused(`${given} is not an IP address of this host`, `its addresses are: ${own.map(({ address }) => address).join(', ')}`);
  const isNeighbor = ({ address, cidr }: (typeof own)[number]): boolean => {
    const [subnet, family] = [new BlockList(), isIP(address) === 6 ? 'ipv6' : 'ipv4'] as const;
    subnet.addSubnet(address, Number(cidr?.split('/')[1] ?? (family === 'ipv6' ? 128 : 32)), family);
    return old.some((each) => isIP(each) === isIP(address) && subnet.check(each, family));
  };
  return given ?? (own.find(({ address }) => address === old[0]) ?? own.find(isNeighbor))?.address;
}

/** `extraArgs` can override the flag, but not this annotation. */
function advertisedIn(apiServerManifest: string): string {
  return hostOf(`https://${/advertise-address\.endpoint: ['"]?([^\s'"]+)/.exec(apiServerManifest)![1]}`);
}

/** Keeps the names of the old serving certificate. Some are added without a change to the ClusterConfiguration. */
function withNames(cluster: JsonObject, oldCertificate: string | undefined): JsonObject {
  let names: string[] = [];
  try {
    const listed = new X509Certificate(oldCertificate ?? '').subjectAltName ?? '';
    names = [...listed.matchAll(/(?:DNS|IP Address):([\w.:*-]+)/g)].map(([, name]) => name!.toLowerCase());
  } catch {
    // Without a readable certificate, the configured names remain.
  }
  const apiServer = isObject(cluster['apiServer']) ? cluster['apiServer'] : {};
  return { ...cluster, apiServer: { ...apiServer, certSANs: [...new Set([...listOf(apiServer['certSANs']), ...names])] } };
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
  manifests: Rebuild['manifests'],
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
