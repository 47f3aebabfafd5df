/** A minimal client of the Kubernetes API, because a node may have no kubectl. It authenticates with kubeadm's client certificates. */
import { isIP } from 'node:net';
import { homedir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { asError, WardenError } from '../../errors.ts';
import { isObject, listOf, partOf, textOf } from '../../kubernetes/json.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { readText } from '../../platform/instances/files.ts';
import { parseYaml } from '../../platform/settings.ts';
import { canonicalHostOf } from '../../util/net/host.ts';
import { sendRequest } from '../../util/net/http-request.ts';
import { abortAfter, isTimeUp } from '../../util/timeouts.ts';
import { isRecord, tryParseJson } from '../../util/values.ts';

export const KUBERNETES_DIRECTORY = '/etc/kubernetes';
export const ADMIN_KUBECONFIG = `${KUBERNETES_DIRECTORY}/admin.conf`;

const REQUEST_TIMEOUT_MS = 10_000;
const MAX_REASON_LENGTH = 200;
const MAX_RESPONSE_BYTES = 16 * 2 ** 20;

/** The current context of a kubeconfig. Certificates and the key are PEM. */
export interface Kubeconfig {
  readonly server: string;
  readonly ca: string | undefined;
  readonly cert: string | undefined;
  readonly key: string | undefined;
}

export interface Connection extends Kubeconfig {
  /** Connects to this URL, but otherwise acts as a client of `server`. The certificate may have any name. */
  readonly via?: string;
}

export interface ApiResponse {
  readonly status: number;
  readonly body: string;
  /** The SHA-256 of the server's certificate. */
  readonly fingerprint: string;
}

export interface ApiRequest {
  readonly path: string;
  /** Sent as a JSON merge patch. */
  readonly patch?: object;
  /** Sent as a POST. Without either, the request is a GET. */
  readonly create?: object;
}

/** @returns undefined if the file is missing, or names no server */
export async function readKubeconfig(path: string, root: string): Promise<Kubeconfig | undefined> {
  const config = ((await parseYaml((await readText(join(root, path))) ?? '')) ?? {}) as JsonObject;
  const entry = (kind: string, name: unknown): JsonObject => {
    const entries = listOf(config[`${kind}s`]).filter(isObject);
    const found = (entries.find((each) => each['name'] === name) ?? entries[0])?.[kind];
    return isObject(found) ? found : {};
  };
  const context = entry('context', config['current-context']);
  const [cluster, user] = [entry('cluster', context['cluster']), entry('user', context['user'])];
  const readPem = async (owner: JsonObject, field: string): Promise<string | undefined> => {
    const [data, file] = [textOf(owner[`${field}-data`]), textOf(owner[field])];
    if (data !== '') return Buffer.from(data, 'base64').toString();
    return file === '' ? undefined : readText(join(root, resolve(dirname(path), file)));
  };
  const server = textOf(partOf(cluster, 'server'));
  if (!URL.canParse(server)) return undefined;
  return {
    server,
    ca: await readPem(cluster, 'certificate-authority'),
    cert: await readPem(user, 'client-certificate'),
    key: await readPem(user, 'client-key'),
  };
}

/** Each request opens its own connection, so a load balancer chooses a server each time. */
export async function send(connection: Connection, { path, patch, create }: ApiRequest, signal: AbortSignal): Promise<ApiResponse> {
  const { server, via, ca, cert, key } = connection;
  const name = canonicalHostOf(server);
  const limited = abortAfter(REQUEST_TIMEOUT_MS, signal);
  const options = {
    method: (patch && 'PATCH') ?? (create && 'POST') ?? 'GET',
    headers: { accept: 'application/json, */*', 'content-type': patch ? 'application/merge-patch+json' : 'application/json' },
    body: JSON.stringify(patch ?? create),
    maxBytes: MAX_RESPONSE_BYTES,
    ca,
    cert,
    key,
    // The name selects among the certificates of --tls-sni-cert-key.
    servername: isIP(name) === 0 ? name : '',
    ...(via !== undefined && { checkServerIdentity: (): undefined => undefined }),
    signal: limited,
  };
  try {
    const url = new URL(path, via ?? server);
    if (url.protocol !== 'https:') throw new Error('the address must start with https://');
    const { status, body, isTooLarge, fingerprint } = await sendRequest(url, options);
    if (isTooLarge) throw new Error(`the response to ${path} is too large`);
    return { status, body: body.toString(), fingerprint: fingerprint! };
  } catch (error) {
    signal.throwIfAborted();
    const reason = isTimeUp(limited) ? 'no response in time' : asError(error).message || String((error as NodeJS.ErrnoException).code);
    throw new WardenError('failed', `${via ?? server}: ${reason}`, { cause: error });
  }
}

/** @returns undefined if the object does not exist */
export async function requestObject(connection: Connection, what: ApiRequest, signal: AbortSignal): Promise<JsonObject | undefined> {
  const { status, body } = await send(connection, what, signal);
  if (status === 404) return undefined;
  const parsed = tryParseJson(body);
  const object = (isRecord(parsed) ? parsed : {}) as JsonObject;
  if (status >= 200 && status < 300) return object;
  // A kubelet responds with plain text.
  const reason = textOf(object['message']) || body.slice(0, MAX_REASON_LENGTH).trim() || 'no reason';
  throw new WardenError('failed', `the API server responded to ${what.path} with ${status}: ${reason}`);
}

/** kubeadm tells its users to copy admin.conf here. */
export function locateUserKubeconfig(): string {
  return join(homedir(), '.kube/config');
}

export function configMapPath(namespace: string, name: string): string {
  return `/api/v1/namespaces/${namespace}/configmaps/${name}`;
}

export function urlOf(host: string, port: number | string): string {
  return `https://${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
}

/** Returns the URL of a `controlPlaneEndpoint`. As in kubeadm, its port defaults to that of the API server. */
export function endpointUrlOf(endpoint: string, defaultPort: number): string {
  return isIP(endpoint) === 0 && /:\d+$/.test(endpoint) ? `https://${endpoint}` : urlOf(endpoint, defaultPort);
}
