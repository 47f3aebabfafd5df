/** Completes a rebuilt control plane through its API. Each change is made only if it is still missing. */
import { parseDocument } from 'yaml';
import { asError, WardenError } from '../../errors.ts';
import { objectsOf, textOf } from '../../kubernetes/json.ts';
import type { ConfigMap, Node, NodeList } from '../../kubernetes/objects.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { poll, AGAIN } from '../../util/polling.ts';
import { type ApiServerManifest, readLocalConnection } from './api-server.ts';
import { configMapPath, type Connection, endpointUrlOf, requestObject } from './client.ts';
import type { RebuildFacts } from './rebuild.ts';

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

export async function retry(work: () => Promise<void>, failure: string, options: RetryOptions & { readonly hint: string }): Promise<void> {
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
export async function publishServer(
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
  const list: NodeList | undefined = await requestObject(
    connection,
    { path: `/api/v1/nodes?labelSelector=${encodeURIComponent(ROLE)}` },
    signal,
  );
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
