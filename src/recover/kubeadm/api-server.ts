/** Waits for the kube-apiserver of this host, and checks what an operator would after a recovery. */
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { asError, WardenError } from '../../errors.ts';
import { objectsOf, partOf, textOf } from '../../kubernetes/json.ts';
import type { ConfigMap, LeaseList } from '../../kubernetes/objects.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { readComponentCommand } from '../../platform/instances/api-server.ts';
import { exists } from '../../platform/instances/files.ts';
import { commandOf, parsePod, readManifestFiles } from '../../platform/instances/pods.ts';
import { isServing } from '../../platform/service/start.ts';
import { unitService } from '../../platform/service/systemd.ts';
import { givenSettings, parseYaml, settingOf } from '../../platform/settings.ts';
import { MANIFESTS } from '../../platform/static-pods.ts';
import { canonicalHostOf } from '../../util/net/host.ts';
import { AGAIN, poll } from '../../util/waiting.ts';
import { command } from '../../util/quote.ts';
import type { LocalMember } from '../host/types.ts';
import {
  ADMIN_KUBECONFIG,
  configMapPath,
  type Connection,
  endpointUrlOf,
  locateUserKubeconfig,
  readKubeconfig,
  requestObject,
  send,
  urlOf,
} from './client.ts';
import { readNodeName } from './kubeadm.ts';

export const DEFAULT_PORT = 6443;
const POLL_INTERVAL_MS = 250;
const UNIT_TIMEOUT_MS = 60_000;
const DEFAULT_TOLERATION_SECONDS = 300;
/** Round robin over up to seven API servers shows each of them. */
const ENDPOINT_PROBES = 8;

export interface ApiServerManifest {
  /** `--advertise-address`, or empty. */
  readonly address: string;
  readonly port: number;
  /** A URL that can only reach this host. The advertised address may be a virtual one. */
  readonly localUrl: string;
  readonly url: string;
  readonly tolerationSeconds: number;
}

export interface EndpointCheck {
  /**
   * `reaches`: every probe reached this API server. `other`: none did, and some reached another one. `sometimes`: some
   * reached it, and others reached another one or failed. `none`: clients use this host's own address.
   */
  readonly outcome: 'reaches' | 'other' | 'sometimes' | 'unreachable' | 'none';
  /** The URL that clients use. */
  readonly endpoint: string;
  readonly source: 'controlPlaneEndpoint' | 'kubeconfig';
  /** The addresses that the other API servers advertise, as far as they report them. */
  readonly others: readonly string[];
  /** Why probes failed. */
  readonly failure: string | undefined;
}

interface HostOptions {
  readonly root?: string;
  readonly signal: AbortSignal;
}

/** Also finds a manifest that was moved out to stop the API server. */
export async function readApiServerManifest(root = '/'): Promise<ApiServerManifest | undefined> {
  const text = (await readManifestFiles(root)).find(({ manifest }) => basename(manifest) === 'kube-apiserver.yaml')?.text;
  const commands = (await parsePod(text ?? '')).containers.map((container) => commandOf(container).argv);
  const argv = commands.find(([binary = '']) => basename(binary) === 'kube-apiserver') ?? commands[0];
  return argv && describeApiServer(argv);
}

function describeApiServer(argv: readonly string[]): ApiServerManifest {
  const flag = (name: string): string => settingOf({ settings: givenSettings(argv, []) }, name) ?? '';
  const port = Number(flag('secure-port')) || DEFAULT_PORT;
  const bound = flag('bind-address');
  const [address, local] = [flag('advertise-address'), ['', '0.0.0.0', '::'].includes(bound) ? '127.0.0.1' : bound];
  const tolerationSeconds = Number(flag('default-unreachable-toleration-seconds') || DEFAULT_TOLERATION_SECONDS);
  return { address, port, localUrl: urlOf(local, port), url: urlOf(address || local, port), tolerationSeconds };
}

type LocalConnection = Connection & { readonly via: string; readonly manifest: ApiServerManifest };

/** Returns the administrator's connection to this host's API server, which bypasses the load balancer. */
export async function readLocalConnection(root = '/', path = ADMIN_KUBECONFIG, unitCommand?: readonly string[]): Promise<LocalConnection> {
  const manifest = unitCommand === undefined ? await readApiServerManifest(root) : describeApiServer(unitCommand);
  const kubeconfig = await readKubeconfig(path, root);
  if (manifest === undefined) throw new WardenError('failed', `${MANIFESTS}/kube-apiserver.yaml is missing or invalid`);
  if (kubeconfig === undefined)
    throw new WardenError('failed', `${path} is missing or invalid`, { hint: 'run `kubeadm init phase kubeconfig admin`' });
  return { ...kubeconfig, via: manifest.localUrl, manifest };
}

/** @throws WardenError `timeout`, with the checks that the API server reports as failed */
export async function waitForApiServer({ root, timeoutMs, signal }: HostOptions & { readonly timeoutMs: number }): Promise<void> {
  const connection = await readLocalConnection(root);
  return poll({ timeoutMs, intervalMs: POLL_INTERVAL_MS, signal }, async ({ isOverdue }) => {
    const problem = await probeReadiness(connection, signal);
    if (problem === undefined) return;
    if (isOverdue())
      throw new WardenError('timeout', `the API server of this host is not ready after ${Math.round(timeoutMs / 1000)}s: ${problem}`, {
        hint: 'read its log in /var/log/pods/kube-system_kube-apiserver-*, or `journalctl -u kubelet` if it has none; then run the same command again',
      });
    return AGAIN;
  });
}

/**
 * Its CA and credentials have no standard place, so this waits only until it serves TLS.
 * @returns why it does not. etcd works without it, so the recovery goes on
 */
export async function waitForApiServerUnit(unit: string, signal: AbortSignal): Promise<string | undefined> {
  const service = unitService(unit);
  return poll({ timeoutMs: UNIT_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal }, async ({ isOverdue }) => {
    const { localUrl } = describeApiServer(await readComponentCommand(unit, signal));
    if (await isServing(localUrl, signal)) return undefined;
    const fault = isOverdue() ? `does not respond at ${localUrl}` : await service.findExit(0, signal);
    if (fault !== undefined) return `${unit} ${fault}: read \`${service.commands.log}\``;
    return AGAIN;
  });
}

/** @returns undefined if the API server is ready */
async function probeReadiness(connection: Connection, signal: AbortSignal): Promise<string | undefined> {
  const readyz = { path: '/readyz' };
  try {
    // An expired client certificate would fail even where anonymous requests pass.
    const anonymous = await send({ ...connection, cert: undefined, key: undefined }, readyz, signal);
    const { status, body } = [401, 403].includes(anonymous.status) ? await send(connection, readyz, signal) : anonymous;
    if (status === 200) return undefined;
    const failed = [...body.matchAll(/^\[-\](\S+) failed/gm)].map(([, name]) => name);
    return failed.length > 0 ? `these checks fail: ${failed.join(', ')}` : `/readyz responds with ${status}`;
  } catch (error) {
    signal.throwIfAborted();
    return asError(error).message;
  }
}

export async function readEndpoint(local: LocalConnection, signal: AbortSignal): Promise<Pick<EndpointCheck, 'endpoint' | 'source'>> {
  const configured = await fetchControlPlaneEndpoint(local, signal);
  if (configured === '') return { endpoint: local.server, source: 'kubeconfig' };
  return { endpoint: endpointUrlOf(configured, local.manifest.port), source: 'controlPlaneEndpoint' };
}

/** Call it once this host's API server is ready. */
export async function checkEndpoint({ root, signal }: HostOptions): Promise<EndpointCheck> {
  const local = await readLocalConnection(root);
  const where = await readEndpoint(local, signal);
  const { endpoint } = where;
  const isDirect = where.source === 'kubeconfig' && canonicalHostOf(endpoint) === local.manifest.address;
  if (isDirect) return { ...where, outcome: 'none', others: [], failure: undefined };
  const own = await identify({ ...local, server: endpoint }, signal);
  const { ca, cert, key } = local;
  const probes = await Promise.allSettled(
    Array.from({ length: ENDPOINT_PROBES }, () => identify({ server: endpoint, ca, cert, key }, signal)),
  );
  signal.throwIfAborted();
  const reached = probes.flatMap((probe) => (probe.status === 'fulfilled' ? [probe.value] : []));
  const others = reached.filter(
    ({ fingerprint, address }) => fingerprint !== own.fingerprint || (address && own.address && address !== own.address),
  );
  const hits = reached.length - others.length;
  const failed = probes.find((probe) => probe.status === 'rejected');
  const withoutHits = others.length > 0 ? 'other' : 'unreachable';
  const withMisses = hits > 0 ? 'sometimes' : withoutHits;
  return {
    ...where,
    outcome: hits === ENDPOINT_PROBES ? 'reaches' : withMisses,
    others: [...new Set(others.map(({ address }) => address))].filter((address) => address !== '').toSorted(),
    failure: failed && asError(failed.reason).message,
  };
}

/** @returns an empty string if there is none, or if the administrator may not read it. The kubeconfig then decides */
async function fetchControlPlaneEndpoint(connection: Connection, signal: AbortSignal): Promise<string> {
  const configRequest = { path: configMapPath('kube-system', 'kubeadm-config') };
  const stored: ConfigMap | undefined = await requestObject(connection, configRequest, signal).catch(() => undefined);
  signal.throwIfAborted();
  const config = await parseYaml(textOf(stored?.data?.['ClusterConfiguration']));
  return textOf(partOf((config ?? {}) as JsonObject, 'controlPlaneEndpoint'));
}

/**
 * kubeadm gives each API server its own certificate, but other installers copy one to all hosts. So this also reads the
 * advertised address, which each API server reports at /api.
 */
async function identify(connection: Connection, signal: AbortSignal): Promise<{ fingerprint: string; address: string }> {
  const { fingerprint, body } = await send(connection, { path: '/api' }, signal);
  return { fingerprint, address: /"serverAddress":\s*"([\w.:[\]-]+)"/.exec(body)?.[1] ?? '' };
}

// Checks what an operator would after a recovery: the administrator's kubeconfig, the way to a kubelet, and which nodes report.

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
