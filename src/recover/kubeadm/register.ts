/** Completes a rebuilt control plane through its API. Each change is made only if it is still missing. */
import { parseDocument } from 'yaml';
import { asError, WardenError } from '../../errors.ts';
import { isObject, listOf, partOf, textOf } from '../../kubernetes/manifest-draft.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { wait } from '../../util/waiting.ts';
import { readLocalConnection } from './api-server.ts';
import { configMapPath, type Connection, requestObject } from './client.ts';
import type { RebuildFacts } from './rebuild.ts';

const ROLE = 'node-role.kubernetes.io/control-plane';
const NO_LOAD_BALANCERS = 'node.kubernetes.io/exclude-from-external-load-balancers';
const RETRY_MS = 500;
/** kubeadm's add-on phases would also overwrite images, and every other setting. */
const KUBECONFIGS = [
  { namespace: 'kube-system', name: 'kube-proxy', field: 'kubeconfig.conf' },
  { namespace: 'kube-public', name: 'cluster-info', field: 'kubeconfig' },
] as const;

/** Call it once this host's API server is ready. It does not use the cluster's endpoint. */
export async function registerControlPlane(
  facts: RebuildFacts,
  { root, timeoutMs, signal }: { readonly root?: string; readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<void> {
  const connection = await readLocalConnection(root);
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    try {
      for (const kubeconfig of KUBECONFIGS) await correctKubeconfig(connection, kubeconfig, facts, signal);
      return await markNode(connection, facts, signal);
    } catch (error) {
      signal.throwIfAborted();
      if (performance.now() >= deadline)
        throw new WardenError('timeout', `${facts.name} could not be registered as a control-plane node: ${asError(error).message}`, {
          hint: 'read `journalctl -u kubelet`, then run the same command again',
          cause: error,
        });
    }
    await wait(RETRY_MS, signal);
  }
}

async function correctKubeconfig(
  connection: Connection,
  { namespace, name, field }: (typeof KUBECONFIGS)[number],
  { oldServer, server, createdKeys }: RebuildFacts,
  signal: AbortSignal,
): Promise<void> {
  const path = configMapPath(namespace, name);
  const kubeconfig = parseDocument(textOf(partOf(await requestObject(connection, { path }, signal), 'data', field)));
  const [serverField, caField] = ['server', 'certificate-authority-data'].map((each) => ['clusters', 0, 'cluster', each]) as [
    unknown[],
    unknown[],
  ];
  const hasOldServer = oldServer !== undefined && kubeconfig.getIn(serverField) === oldServer;
  const hasOldCa = createdKeys.includes('ca') && kubeconfig.hasIn(caField);
  if (hasOldServer) kubeconfig.setIn(serverField, server);
  if (hasOldCa) kubeconfig.setIn(caField, Buffer.from(connection.ca ?? '').toString('base64'));
  if (hasOldServer || hasOldCa)
    await requestObject(
      connection,
      { path, patch: { data: { [field]: kubeconfig.toString({ lineWidth: 0, indentSeq: false }) } } },
      signal,
    );
}

/** Follows the old control-plane nodes: where their taint was removed, as on most single nodes, the new one runs workloads too. */
async function markNode(connection: Connection, { name, criSocket }: RebuildFacts, signal: AbortSignal): Promise<void> {
  const path = `/api/v1/nodes/${encodeURIComponent(name)}`;
  const node = await requestObject(connection, { path }, signal);
  if (node === undefined) throw new Error('the kubelet has not created the Node');
  const hasLabel = (each: JsonObject, label: string): boolean => partOf(each, 'metadata', 'labels', label) !== undefined;
  const taintsOf = (each: JsonObject): JsonObject[] => listOf(partOf(each, 'spec', 'taints')).filter(isObject);
  const isTainted = (each: JsonObject): boolean => taintsOf(each).some(({ key }) => key === ROLE);
  if (hasLabel(node, ROLE)) return;
  const list = await requestObject(connection, { path: `/api/v1/nodes?labelSelector=${encodeURIComponent(ROLE)}` }, signal);
  const old = listOf(list?.['items']).filter(isObject);
  const patch = {
    metadata: {
      // The list of taints is replaced as a whole, so a concurrent change must fail the request.
      resourceVersion: partOf(node, 'metadata', 'resourceVersion'),
      labels: { [ROLE]: '', ...(old.every((each) => hasLabel(each, NO_LOAD_BALANCERS)) && { [NO_LOAD_BALANCERS]: '' }) },
      ...(criSocket !== undefined && { annotations: { 'kubeadm.alpha.kubernetes.io/cri-socket': criSocket } }),
    },
    ...(old.every(isTainted) && !isTainted(node) && { spec: { taints: [...taintsOf(node), { key: ROLE, effect: 'NoSchedule' }] } }),
  };
  await requestObject(connection, { path, patch }, signal);
}
