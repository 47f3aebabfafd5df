/** Corrects and completes a recovered kubeadm cluster through its API. Each change is made only if it is still missing. */
import { X509Certificate } from 'node:crypto';
import { realpath } from 'node:fs/promises';
import { isIP } from 'node:net';
import { parseDocument } from 'yaml';
import { writeEdit } from '../../data-dir/files.ts';
import { asError, WardenError } from '../../errors.ts';
import { objectsOf, textOf } from '../../kubernetes/json.ts';
import type { ConfigMap, Node, NodeList } from '../../kubernetes/objects.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import type { StepNote } from '../../member/procedure.ts';
import { readText } from '../../platform/instances/files.ts';
import { locateManifest, startPods, stopControlPlane } from '../../platform/service/static-pods.ts';
import { pushAll } from '../../util/values.ts';
import { canonicalHostOf } from '../../util/net/host.ts';
import { AGAIN, poll } from '../../util/waiting.ts';
import { type Absences, lostHostsOf } from '../decide/members.ts';
import { type JoinJournal, keepOriginal, type RebuildJournal, type SavedJournal, saveJournal } from '../journal.ts';
import { isOwnAddress } from './addresses.ts';
import { type ApiServerManifest, checkEndpoint, readEndpoint, readLocalConnection } from './api-server.ts';
import {
  ADMIN_KUBECONFIG,
  configMapPath,
  type Connection,
  endpointUrlOf,
  KUBERNETES_DIRECTORY,
  locateUserKubeconfig,
  readKubeconfig,
  requestObject,
  send,
  urlOf,
} from './client.ts';
import { KUBELET_KUBECONFIG } from './kubeadm.ts';
import { describePod } from './manifests.ts';
import type { RebuildFacts } from './rebuild.ts';

const BINDINGS = '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings';
const BINDING = 'kubeadm:apiserver-kubelet-client';
const KUBELET_CLIENT = 'kube-apiserver-kubelet-client';
const CONTROLLERS = ['controller-manager', 'scheduler'];
const API_TIMEOUT_MS = 60_000;

/** Call it once this host's API server is ready, and restart the kubelet afterwards. */
export async function adaptCluster(journal: SavedJournal, signal: AbortSignal): Promise<StepNote[]> {
  if (journal.mode === 'join') return followEndpoint(journal, signal);
  const bound = await bindKubeletClient(signal).catch((error: unknown) => {
    signal.throwIfAborted();
    return [{ warning: `cannot check the ClusterRoleBinding ${BINDING}: ${asError(error).message}` }];
  });
  return [...(await moveEndpoint(journal, signal)), ...bound];
}

/** Returns the move that this host's kubeconfigs suggest. Only the step can read the endpoint of the cluster itself. */
export async function predictMove(rebuild: Absences): Promise<RebuildJournal['moved']> {
  const local = await readLocalConnection().catch(() => undefined);
  return local !== undefined && isLost(local.server, rebuild) ? { oldServer: local.server, server: local.manifest.url } : undefined;
}

function isLost(url: string, rebuild: Absences): boolean {
  return lostHostsOf(rebuild).includes(canonicalHostOf(url)) && !isOwnAddress(canonicalHostOf(url));
}

/** A virtual IP is no address of a member, and a load balancer on a member's host can outlive its etcd. */
async function moveEndpoint(journal: RebuildJournal, signal: AbortSignal): Promise<StepNote[]> {
  const { rebuild, member } = journal;
  const connection = await readLocalConnection();
  const { address, port } = connection.manifest;
  const findOldServer = async (): Promise<string | undefined> => {
    const { endpoint } = await readEndpoint(connection, signal);
    if (!isLost(endpoint, rebuild)) return undefined;
    return ['other', 'unreachable'].includes((await checkEndpoint({ signal })).outcome) ? endpoint : undefined;
  };
  const oldServer = journal.moved?.oldServer ?? rebuild.controlPlane?.oldServer ?? (await findOldServer());
  if (oldServer === undefined) return [];
  const moved = { oldServer, server: rebuild.controlPlane?.server ?? urlOf(address || canonicalHostOf(member.peerUrls[0]!), port) };
  journal.moved = moved;
  await saveJournal(journal);
  const options = { timeoutMs: API_TIMEOUT_MS, signal, hint: `check ${ADMIN_KUBECONFIG}` };
  await retry(() => publishServer(connection, moved, signal), `the cluster's endpoint could not be changed to ${moved.server}`, options);
  return [`changed the cluster's endpoint from ${oldServer} to ${moved.server}`, ...(await repoint(journal, moved, signal))];
}

/** The kubeconfigs of a host that joins still name the endpoint that the recovery has replaced. */
async function followEndpoint(journal: JoinJournal, signal: AbortSignal): Promise<StepNote[]> {
  const { endpoint: server } = await readEndpoint(await readLocalConnection(), signal);
  if (canonicalHostOf(server) !== canonicalHostOf(journal.joining.endpoint)) return [];
  const notes: StepNote[] = [];
  for (const path of [ADMIN_KUBECONFIG, KUBELET_KUBECONFIG]) {
    const own = await readKubeconfig(path, '/');
    if (own === undefined || own.server === server || isIP(canonicalHostOf(own.server)) === 0 || isOwnAddress(canonicalHostOf(own.server)))
      continue;
    const response = await send(own, { path: '/api' }, signal).catch(() => undefined);
    signal.throwIfAborted();
    if (response === undefined) pushAll(notes, await repoint(journal, { oldServer: own.server, server }, signal));
  }
  return notes;
}

/** The files that show the old server to a rerun come last. */
async function repoint(
  journal: SavedJournal,
  { oldServer, server }: Required<RebuildJournal>['moved'],
  signal: AbortSignal,
): Promise<string[]> {
  const confOf = (name: string): string => `${KUBERNETES_DIRECTORY}/${name}.conf`;
  const changed: string[] = [];
  for (const named of [locateUserKubeconfig(), ...['super-admin', ...CONTROLLERS].map(confOf), KUBELET_KUBECONFIG, ADMIN_KUBECONFIG]) {
    const path = await realpath(named).catch(() => named);
    const before = await readText(path);
    const text = before?.replaceAll(/https:\/\/[^\s"',]+/g, (url) => (url === oldServer ? server : url));
    if (text === undefined || text === before) continue;
    await keepOriginal(journal, path);
    await writeEdit({ path, text }, signal);
    changed.push(path);
  }
  const pods = CONTROLLERS.filter((name) => journal.files.some(({ path }) => path === confOf(name))).map((name) => `kube-${name}`);
  if (pods.length > 0) await stopControlPlane(pods, signal).then(() => startPods(pods, signal));
  return changed.length === 0 ? [] : [`${changed.join(', ')} now name ${server}`];
}

/** Newer releases of kubeadm issue this certificate without the group of the administrators, and bind its user instead. */
async function bindKubeletClient(signal: AbortSignal): Promise<string[]> {
  const { inputs } = await describePod((await readText((await locateManifest('kube-apiserver')) ?? '')) ?? '');
  const pem = await readText(inputs.get('kubelet-client-certificate') ?? '');
  if (pem === undefined || new X509Certificate(pem).subject !== `CN=${KUBELET_CLIENT}`) return [];
  const connection = await readLocalConnection();
  if ((await requestObject(connection, { path: `${BINDINGS}/${BINDING}` }, signal)) !== undefined) return [];
  const apiGroup = 'rbac.authorization.k8s.io';
  const create = {
    metadata: { name: BINDING },
    roleRef: { apiGroup, kind: 'ClusterRole', name: 'system:kubelet-api-admin' },
    subjects: [{ apiGroup, kind: 'User', name: KUBELET_CLIENT }],
  };
  await requestObject(connection, { path: BINDINGS, create }, signal);
  return [`created the ClusterRoleBinding ${BINDING}`];
}

const ROLE = 'node-role.kubernetes.io/control-plane';
const NO_LOAD_BALANCERS = 'node.kubernetes.io/exclude-from-external-load-balancers';
const RETRY_MS = 500;
/** kubeadm's add-on phases would also overwrite images, and every other setting. */
const PUBLISHED = [
  { namespace: 'kube-system', name: 'kube-proxy', field: 'kubeconfig.conf' },
  { namespace: 'kube-public', name: 'cluster-info', field: 'kubeconfig' },
  { namespace: 'kube-system', name: 'kubeadm-config', field: 'ClusterConfiguration' },
] as const;

interface RetryOptions {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Call it once this host's API server is ready. It does not use the cluster's endpoint. */
export async function registerControlPlane(facts: RebuildFacts, options: RetryOptions): Promise<void> {
  const connection = await readLocalConnection();
  const register = async (): Promise<void> => {
    await publishServer(connection, facts, options.signal);
    await markNode(connection, facts, options.signal);
  };
  const hint = 'read `journalctl -u kubelet`';
  await retry(register, `${facts.name} could not be registered as a control-plane node`, { ...options, hint });
}

async function retry(work: () => Promise<void>, failure: string, options: RetryOptions & { readonly hint: string }): Promise<void> {
  const { timeoutMs, signal, hint } = options;
  return poll({ timeoutMs, intervalMs: RETRY_MS, signal }, async ({ isOverdue }) => {
    try {
      return await work();
    } catch (cause) {
      signal.throwIfAborted();
      if (!isOverdue()) return AGAIN;
      throw new WardenError('timeout', `${failure}: ${asError(cause).message}`, {
        hint: `${hint}, then run the same command again`,
        cause,
      });
    }
  });
}

/** Replaces the old server, and an old CA, in the ConfigMaps from which nodes and kubeadm learn them. */
async function publishServer(
  connection: Connection & { readonly manifest: ApiServerManifest },
  { oldServer, server, createdKeys = [] }: Pick<RebuildFacts, 'oldServer' | 'server'> & Partial<Pick<RebuildFacts, 'createdKeys'>>,
  signal: AbortSignal,
): Promise<void> {
  const serverField = ['clusters', 0, 'cluster', 'server'];
  const caField = ['clusters', 0, 'cluster', 'certificate-authority-data'];
  for (const { namespace, name, field } of PUBLISHED) {
    const path = configMapPath(namespace, name);
    const configMap: ConfigMap | undefined = await requestObject(connection, { path }, signal);
    const document = parseDocument(textOf(configMap?.data?.[field]));
    const endpoint = document.get('controlPlaneEndpoint');
    const hasOldEndpoint = typeof endpoint === 'string' && endpointUrlOf(endpoint, connection.manifest.port) === oldServer;
    const hasOldServer = oldServer !== undefined && document.getIn(serverField) === oldServer;
    const hasOldCa = createdKeys.includes('ca') && document.hasIn(caField);
    if (hasOldEndpoint) document.set('controlPlaneEndpoint', server.replace('https://', ''));
    if (hasOldServer) document.setIn(serverField, server);
    if (hasOldCa) document.setIn(caField, Buffer.from(connection.ca ?? '').toString('base64'));
    if (!hasOldEndpoint && !hasOldServer && !hasOldCa) continue;
    await requestObject(connection, { path, patch: { data: { [field]: document.toString({ lineWidth: 0, indentSeq: false }) } } }, signal);
  }
}

/** Follows the old control-plane nodes: where their taint was removed, as on most single nodes, the new one runs workloads too. */
async function markNode(connection: Connection, { name, criSocket }: RebuildFacts, signal: AbortSignal): Promise<void> {
  const path = `/api/v1/nodes/${encodeURIComponent(name)}`;
  const node: Node | undefined = await requestObject(connection, { path }, signal);
  if (node === undefined) throw new Error('the kubelet has not created the Node');
  const hasLabel = (each: Node, label: string): boolean => each.metadata?.labels?.[label] !== undefined;
  const taintsOf = (each: Node): JsonObject[] => objectsOf(each.spec?.taints);
  const isTainted = (each: Node): boolean => taintsOf(each).some(({ key }) => key === ROLE);
  if (hasLabel(node, ROLE)) return;
  const nodesRequest = { path: `/api/v1/nodes?labelSelector=${encodeURIComponent(ROLE)}` };
  const list: NodeList | undefined = await requestObject(connection, nodesRequest, signal);
  const old = objectsOf(list?.items);
  const patch = {
    metadata: {
      // The list of taints is replaced as a whole, so a concurrent change must fail the request.
      resourceVersion: node.metadata?.resourceVersion,
      labels: { [ROLE]: '', ...(old.every((each) => hasLabel(each, NO_LOAD_BALANCERS)) && { [NO_LOAD_BALANCERS]: '' }) },
      ...(criSocket !== undefined && { annotations: { 'kubeadm.alpha.kubernetes.io/cri-socket': criSocket } }),
    },
    ...(old.every(isTainted) && !isTainted(node) && { spec: { taints: [...taintsOf(node), { key: ROLE, effect: 'NoSchedule' }] } }),
  };
  await requestObject(connection, { path, patch }, signal);
}
