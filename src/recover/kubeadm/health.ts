/** Checks what an operator would after a recovery: the administrator's kubeconfig, the way to a kubelet, and which nodes report. */
import { hostname } from 'node:os';
import { asError } from '../../errors.ts';
import { objectsOf, textOf } from '../../kubernetes/json.ts';
import type { LeaseList } from '../../kubernetes/objects.ts';
import { readComponentCommand } from '../../platform/instances/api-server.ts';
import { exists } from '../../platform/instances/files.ts';
import { poll, AGAIN } from '../../util/polling.ts';
import { command } from '../../util/quote.ts';
import type { LocalMember } from '../host/types.ts';
import { readLocalConnection } from './api-server.ts';
import { ADMIN_KUBECONFIG, type Connection, readKubeconfig, requestObject, locateUserKubeconfig } from './client.ts';
import { readNodeName } from './kubelet.ts';

/** The kubelet has just been restarted, and a load balancer may not have noticed the API server yet. */
const SETTLE_MS = 30_000;
/** A kubelet renews its Lease every 10 seconds, and retries for up to 7 more. */
const REPORT_MS = 17_000;
const POLL_MS = 500;
const LEASES = '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases';

export interface Health {
  /** Both are sentences without a period. */
  readonly works: readonly string[];
  readonly problems: readonly string[];
  /** The nodes that have renewed their Lease since the recovery, and the others. Undefined if that is unknown. */
  readonly nodes?: { readonly reporting: readonly string[]; readonly silent: readonly string[] };
  /** How long a pod stays on an unreachable node by default. */
  readonly tolerationSeconds?: number;
}

export interface HealthQuery {
  /** The first revision of the new cluster. Without it, only this host is checked. */
  readonly revision?: bigint;
  /** Whether the node can report before the operator has acted. */
  readonly isAwaited?: (node: string) => boolean;
}

/** Rejects only when the signal aborts. */
export async function checkHealth({ units: [unit] = [] }: LocalMember, query: HealthQuery, signal: AbortSignal): Promise<Health> {
  const { revision, isAwaited = () => false } = query;
  // A control plane from binaries has no standard place for it.
  const kubeconfig = unit === undefined || (await exists(ADMIN_KUBECONFIG)) ? ADMIN_KUBECONFIG : locateUserKubeconfig();
  if ((await readKubeconfig(kubeconfig, '/'))?.cert === undefined)
    return { works: [], problems: [`nothing was checked, because ${kubeconfig} has no client certificate: try \`kubectl get nodes\``] };
  return poll({ timeoutMs: SETTLE_MS, intervalMs: POLL_MS, signal }, async ({ isOverdue, elapsedMs }) => {
    const found = await probeHealth(kubeconfig, unit, revision, signal).catch(asError);
    signal.throwIfAborted();
    const health: Health =
      found instanceof Error ? { works: [], problems: [`${kubeconfig} cannot use this API server: ${found.message}`] } : found;
    const reportMs = health.nodes?.silent.some(isAwaited) === true ? REPORT_MS : 0;
    const isFinal = health.problems.length > 0 ? isOverdue() : elapsedMs() >= reportMs;
    return isFinal ? health : AGAIN;
  });
}

async function probeHealth(
  kubeconfig: string,
  unit: string | undefined,
  revision: bigint | undefined,
  signal: AbortSignal,
): Promise<Health> {
  const local = await readLocalConnection('/', kubeconfig, unit === undefined ? undefined : await readComponentCommand(unit, signal));
  const { manifest, via: _via, ...admin } = local;
  // This comes first, so a kubeconfig of another cluster fails here, and that cluster is never contacted.
  const list: LeaseList | undefined = await requestObject(local, { path: LEASES }, signal);
  const leases = objectsOf(list?.items);
  const [reporting, silent, works, problems]: [string[], string[], string[], string[]] = [[], [], [], []];
  for (const lease of leases) {
    // A resource version is a revision of etcd, so this needs no clock.
    const isRenewed = BigInt(textOf(lease.metadata?.resourceVersion)) > (revision ?? 0n);
    (isRenewed ? reporting : silent).push(textOf(lease.metadata?.name));
  }
  const probe = async (connection: Connection, path: string, good: string, bad: string): Promise<void> => {
    const found = await requestObject(connection, { path }, signal).catch(asError);
    if (found !== undefined && !(found instanceof Error)) works.push(good);
    else problems.push(`${bad}: ${found?.message ?? `${path} does not exist`}`);
  };
  const withoutEndpoint = `${kubeconfig} works only with ${command(`--server=${manifest.url}`)}`;
  await probe(admin, '/api/v1/namespaces/kube-system', `${kubeconfig} works`, withoutEndpoint);
  const own = (await readNodeName('/')) ?? hostname().toLowerCase();
  // The hosts of a control plane from binaries often have no kubelet.
  const node = unit === undefined || reporting.includes(own) ? own : reporting[0];
  const healthz = `/api/v1/nodes/${encodeURIComponent(node ?? '')}/proxy/healthz`;
  if (node !== undefined) await probe(local, healthz, `the API server reaches the kubelet of ${node}`, `logs and exec fail on ${node}`);
  if (unit === undefined && silent.includes(own)) problems.push(`the kubelet of ${own} does not report: read \`journalctl -u kubelet\``);
  const { tolerationSeconds } = manifest;
  return { works, problems, tolerationSeconds, ...(revision !== undefined && { nodes: { reporting, silent } }) };
}
