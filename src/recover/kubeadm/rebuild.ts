/** Plans a control plane for a new host, or for one whose address has changed. Planning changes nothing on the host. */
import { X509Certificate } from 'node:crypto';
import { hostname } from 'node:os';
import { basename, dirname } from 'node:path';
import { refused } from '../../errors.ts';
import { nameOf } from '../../kubernetes/encryption/needed-keys.ts';
import { isObject, listOf, partOf, textOf } from '../../kubernetes/json.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { NeedsManualSteps } from '../../platform/manual-steps.ts';
import { parseYaml } from '../../platform/settings.ts';
import { MANIFESTS } from '../../platform/static-pods.ts';
import { memberLocation, type Step } from '../../step.ts';
import { command } from '../../util/quote.ts';
import { advertisedIn, chooseAddress, describeOldNetwork, obsoleteUrlOf, refuseOtherFamily } from './addresses.ts';
import { ADMIN_KUBECONFIG, KUBERNETES_DIRECTORY, urlOf } from './client.ts';
import { describeApiServer, type FileSet, generatedText, type LazyFileSet, readHostFiles, textIn, THIS_HOST } from './file-sets.ts';
import type { PlannedFile } from './install.ts';
import { chooseEncryption, chooseKeys, type ClusterData, costsOf, type DataReader, isForeign, type KeyName } from './keys.ts';
import {
  checkVersions,
  KUBELET_FLAGS,
  KUBELET_KUBECONFIG,
  planKubeletAddress,
  planKubeletCredentials,
  readNodeName,
  render,
  type RenderRequest,
} from './kubeadm.ts';
import type { Pod } from './manifests.ts';
import { type NewNode, type OldControlPlane, type PlannedPods, planStaticPods, type RecoveredCluster } from './static-pods.ts';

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

interface Plan {
  readonly cluster: RecoveredCluster;
  readonly hostFiles: FileSet;
  readonly old: OldControlPlane;
  readonly node: NewNode;
  readonly pods: PlannedPods;
}

/** @throws WardenError `refused` with what is missing */
export async function planRebuild(request: RebuildRequest, signal: AbortSignal, kubeadm = { checkVersions, render }): Promise<Rebuild> {
  const { root = '/' } = request;

  // Find out what the cluster was, from its data and from the files that are left.
  const cluster = await readCluster(request, root);
  await kubeadm.checkVersions(cluster.version, signal);
  const hostFiles = await readHostFiles([cluster.certificatesDir], root);
  const old = await findOldControlPlane(request, cluster, hostFiles);

  // Let kubeadm generate a control plane for this host, with the old keys.
  const identity = await identifyNode(request, cluster, hostFiles, root);
  const renderRequest = renderRequestOf(request, cluster, old, identity);
  const { files, warnings } = await kubeadm.render(renderRequest, signal);
  const generated: FileSet = { name: 'kubeadm', files };
  const address = renderRequest.address ?? advertisedIn(generated);
  refuseOtherFamily(address, old.addresses);
  const node: NewNode = { ...identity, address, server: urlOf(address, old.port), generated, warnings };

  // Combine the generated files with the old ones.
  const pods = await planStaticPods(cluster, old, node, { ...request, root });
  const plan: Plan = { cluster, hostFiles, old, node, pods };
  const filesToWrite = await planFiles(plan, root);
  return { facts: factsOf(plan), files: filesToWrite, manifests: pods.manifests };
}

function searchOrderOf(hostFiles: FileSet, { stored }: RebuildRequest): LazyFileSet[] {
  return [() => Promise.resolve(hostFiles), ...stored];
}

async function readCluster(request: RebuildRequest, root: string): Promise<RecoveredCluster> {
  // Also read the files that this host's API server uses: its encryption configuration can be anywhere.
  const { inputs } = await describeApiServer(await readHostFiles([], root));
  const hostFiles = await readHostFiles([...inputs.values()], root);
  const { data, file: encryption } = await chooseEncryption(searchOrderOf(hostFiles, request), request.readData);
  const configuration = await clusterConfigurationOf(data);
  const version = textOf(configuration['kubernetesVersion']);
  const certificatesDir = textOf(configuration['certificatesDir']).replace(/\/+$/, '') || PKI;
  return { data, encryption, configuration, version, certificatesDir };
}

async function findOldControlPlane(request: RebuildRequest, cluster: RecoveredCluster, hostFiles: FileSet): Promise<OldControlPlane> {
  const { certificatesDir, data, configuration } = cluster;
  const sets = searchOrderOf(hostFiles, request);
  const keys = await chooseKeys(sets, certificatesDir, data, request.newCa);
  const host = await findOldHost(sets, certificatesDir, data);
  const network = await describeOldNetwork(host, {
    controlPlaneEndpoint: textOf(configuration['controlPlaneEndpoint']) || undefined,
    clusterInfo: data.texts.clusterInfo,
    lostHosts: request.lostHosts ?? [],
  });
  return { ...network, keys, host };
}

type NodeIdentity = Pick<NewNode, 'name' | 'hasJoined'>;

/** A node of the cluster keeps its name. Any other host needs the kubelet configuration from the data. */
async function identifyNode(
  { name }: RebuildRequest,
  { certificatesDir, data }: RecoveredCluster,
  hostFiles: FileSet,
  root: string,
): Promise<NodeIdentity> {
  const nodeName = isForeign(hostFiles, certificatesDir, data) ? undefined : await readNodeName(root);
  if (nodeName !== undefined) {
    if (name !== undefined && name !== nodeName)
      throw refused(`this host is the node ${nodeName}, so it cannot be named ${name}`, 'omit --node-name');
    return { name: nodeName, hasJoined: true };
  }
  if (!data.texts.kubelet)
    throw refused('the data has no readable ConfigMap kube-system/kubelet-config', 'recover on a host that was a node of the cluster');
  return { name: name ?? hostname().toLowerCase(), hasJoined: false };
}

function renderRequestOf(request: RebuildRequest, cluster: RecoveredCluster, old: OldControlPlane, node: NodeIdentity): RenderRequest {
  const { certificatesDir, data } = cluster;
  const configuration = withNames(cluster.configuration, textIn(old.host, `${certificatesDir}/apiserver.crt`));
  return {
    cluster: old.endpoint.kind === 'lost' ? { ...configuration, controlPlaneEndpoint: '' } : configuration,
    kubelet: node.hasJoined ? undefined : data.texts.kubelet,
    certificatesDir,
    keys: old.keys.files,
    name: node.name,
    address: chooseAddress(request.address, old.addresses),
    port: old.port,
    criSocket: request.criSocket,
    stopped: request.stopped ?? [],
    scratchDirectory: request.scratchDirectory,
  };
}

/** Returns the files that differ from those of this host, and the changes to its kubelet. */
async function planFiles({ hostFiles, old, node, pods }: Plan, root: string): Promise<PlannedFile[]> {
  const changed = [...pods.files]
    .map(([path, file]) => ({ path, ...file }))
    .filter(({ path, content }) => !hostFiles.files.get(path)?.content.equals(content));
  const kubeletAddress = node.hasJoined ? await planKubeletAddress(old.addresses, node.address, root) : [];
  const kubeletCredentials = planKubeletCredentials(generatedText(node.generated, KUBELET_KUBECONFIG), node.server);
  return [...changed, ...kubeletAddress, ...kubeletCredentials];
}

function factsOf(plan: Plan): RebuildFacts {
  const { cluster, old, node } = plan;
  const kubeletFlags = textIn(node.generated, KUBELET_FLAGS) ?? '';
  return {
    name: node.name,
    address: node.address,
    server: node.server,
    version: cluster.version,
    certificatesDir: cluster.certificatesDir,
    endpoint: old.endpoint.kind === 'stable' ? old.endpoint.url : undefined,
    oldServer: obsoleteUrlOf(old.endpoint, node.server),
    filesFrom: usedSetsOf(plan),
    createdKeys: old.keys.missing,
    criSocket: /--container-runtime-endpoint=([^\s"]+)/.exec(kubeletFlags)?.[1],
    warnings: warningsOf(plan),
  };
}

function usedSetsOf({ cluster, old, pods }: Plan): string[] {
  const names = new Set(old.keys.from);
  if (cluster.encryption !== undefined) names.add(cluster.encryption.from);
  if (pods.usesOldManifests) names.add(old.host.name);
  for (const name of pods.mountedFrom) names.add(name);
  return [...names];
}

function warningsOf({ cluster, hostFiles, old, node, pods }: Plan): string[] {
  const warnings = [...node.warnings];
  if (!pods.usesOldManifests)
    warnings.push(`no manifests of ${cluster.version} were stored, so any manual edits and patches of the old ones are lost`);

  const oldManifests = [...old.host.files.keys()].filter((path) => dirname(path) === MANIFESTS);
  const omitted = oldManifests.filter((path) => !node.generated.files.has(path) && !hostFiles.files.has(path));
  for (const path of omitted) warnings.push(`the static pod ${basename(path)} is not started: it is among the files of ${old.host.name}`);

  const kmsKeys = cluster.data.neededKeys.filter(({ provider }) => provider.startsWith('kms'));
  for (const plugin of new Set(kmsKeys.map(nameOf))) warnings.push(`the API server needs ${plugin} on this host`);
  return warnings;
}

async function clusterConfigurationOf({ texts }: ClusterData): Promise<JsonObject> {
  if (texts.cluster === undefined)
    throw new NeedsManualSteps('the data has no ConfigMap kube-system/kubeadm-config, so it is not of a kubeadm cluster');
  const cluster = (await parseYaml(texts.cluster)) as JsonObject | undefined;
  if (cluster === undefined)
    throw refused(
      'the ConfigMap kube-system/kubeadm-config is damaged, or only a KMS plugin can decrypt it',
      'run `etcd-warden restore`, then `kubeadm init --skip-phases=addon` with your own configuration',
    );
  if (isObject(partOf(cluster, 'etcd', 'external')))
    throw refused('this kubeadm cluster has an external etcd', 'run `etcd-warden recover` on an etcd host');
  if (partOf(cluster, 'featureGates', 'RootlessControlPlane') === true)
    throw new NeedsManualSteps('a control plane with the feature gate RootlessControlPlane cannot be rebuilt automatically');
  return cluster;
}

/** Returns the files of a control-plane host of this cluster, or an empty set. */
async function findOldHost(sets: readonly LazyFileSet[], certificatesDir: string, data: ClusterData): Promise<FileSet> {
  for (const load of sets) {
    const set = await load();
    const { image } = await describeApiServer(set);
    if (image !== '' && !isForeign(set, certificatesDir, data)) return set;
  }
  return { name: THIS_HOST, files: new Map() };
}

/** Keeps the names of the old serving certificate. Some are added without a change to the ClusterConfiguration. */
function withNames(cluster: JsonObject, oldCertificate: string | undefined): JsonObject {
  let names: string[] = [];
  try {
    const listed = new X509Certificate(oldCertificate ?? '').subjectAltName ?? '';
    names = [...listed.matchAll(/(?:DNS|IP Address):([\w.:*-]+)/g)].flatMap(([, name]) => name?.toLowerCase() ?? []);
  } catch {
    // Without a readable certificate, the configured names remain.
  }
  const apiServer = isObject(cluster['apiServer']) ? cluster['apiServer'] : {};
  return { ...cluster, apiServer: { ...apiServer, certSANs: [...new Set([...listOf(apiServer['certSANs']), ...names])] } };
}

// What the operator reads about a rebuilt control plane: before the question, and at the end.

/** Returns sentences without a period. */
export function describeRebuild({ name, address, server, version, endpoint, oldServer, filesFrom, createdKeys }: RebuildFacts): string[] {
  const sources = filesFrom.length === 0 ? '' : `, and the keys and files of ${filesFrom.join(' and ')}`;
  return [
    `builds a control plane of Kubernetes ${version} on ${memberLocation(name, address)}, with new certificates${sources}`,
    ...(createdKeys.length === 0
      ? []
      : [`creates ${createdKeys.map((key) => `${key}.key`).join(', ')}: ${costsOf(createdKeys).join('; ')}`]),
    ...(endpoint === undefined || endpoint === server ? [] : [`the cluster's endpoint ${endpoint} must point to ${server}`]),
    ...(oldServer === undefined ? [] : [describeMove(oldServer, server)]),
  ];
}

export function describeMove(oldServer: string, server: string): string {
  return `changes ${oldServer} to ${server} in this host's kubeconfigs, and in the ConfigMaps kubeadm-config, cluster-info and kube-proxy. Each worker then needs a command`;
}

export function stepsAfterNewControlPlane(facts: Pick<RebuildFacts, 'name' | 'address' | 'server' | 'oldServer' | 'createdKeys'>): Step[] {
  const { name, address, server, oldServer, createdKeys } = facts;
  // The workers of kubespray use a proxy of their own, which has all API servers.
  const edit = `/localhost\\|127.0.0.1/!s|server: .*|server: ${server}|`;
  const here = memberLocation(name, address);
  const kubectl = (...args: string[]): string => command('kubectl', '--kubeconfig', ADMIN_KUBECONFIG, ...args);
  const isNewCa = createdKeys.includes('ca');
  const steps: (Step | false)[] = [
    oldServer !== undefined &&
      !isNewCa && {
        title: 'point the kubelet to the new address',
        where: 'each worker',
        commands: [command('sed', '-i.before-recover', edit, KUBELET_KUBECONFIG), 'systemctl restart kubelet'],
      },
    isNewCa && {
      title: 'print a join command, and run it on each worker after `kubeadm reset`',
      why: 'the workers do not trust the new CA. Do not reset an old control-plane host before you have copied its etcd data',
      where: here,
      commands: ['kubeadm token create --print-join-command'],
    },
    oldServer !== undefined && {
      title: 'restart kube-proxy, if the cluster has it',
      why: 'it reads the address only when it starts. So does a network plugin that has the address in its own settings, such as Cilium',
      where: here,
      commands: [kubectl('-n', 'kube-system', 'delete', 'pods', '--selector=k8s-app=kube-proxy', '--wait=false')],
    },
    createdKeys.includes('sa') && {
      title: 'restart all pods, and create the Secrets of long-lived service account tokens again',
      why: 'the old key signed their tokens',
      where: here,
      commands: [kubectl('get', 'secrets', '--all-namespaces', '--field-selector=type=kubernetes.io/service-account-token')],
      decision: true,
    },
    (isNewCa || oldServer !== undefined) && {
      title: isNewCa
        ? `replace all other kubeconfigs, such as ~/.kube/config, starting from ${ADMIN_KUBECONFIG}`
        : `change the server to ${server} in all other kubeconfigs, such as ~/.kube/config`,
      commands: [],
      decision: true,
    },
  ];
  return steps.filter((step) => step !== false);
}
