/** Waits for the kube-apiserver of this host, and determines whether the cluster's endpoint reaches it. */
import { basename } from 'node:path';
import { asError, WardenError } from '../../errors.ts';
import { partOf, textOf } from '../../kubernetes/json.ts';
import type { ConfigMap } from '../../kubernetes/objects.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { readComponentCommand } from '../../platform/instances/api-server.ts';
import { commandOf, parsePod, readManifestFiles } from '../../platform/instances/pods.ts';
import { isServing } from '../../platform/service/start.ts';
import { unitService } from '../../platform/service/systemd.ts';
import { givenSettings, parseYaml, settingOf } from '../../platform/settings.ts';
import { MANIFESTS } from '../../platform/static-pods.ts';
import { canonicalHostOf } from '../../util/net/host.ts';
import { poll, AGAIN } from '../../util/polling.ts';
import { ADMIN_KUBECONFIG, configMapPath, type Connection, endpointUrlOf, readKubeconfig, requestObject, send, urlOf } from './client.ts';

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
  /** The URL for clients. */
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
  const stored: ConfigMap | undefined = await requestObject(
    connection,
    { path: configMapPath('kube-system', 'kubeadm-config') },
    signal,
  ).catch(() => undefined);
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
