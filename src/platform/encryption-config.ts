/** Finds the encryption configuration that a cluster's Kubernetes API server uses at present. */
import { readlink } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename, isAbsolute, join } from 'node:path';
import type { Environment } from '../config/load/given-values.ts';
import type { ClusterConfig } from '../config/types.ts';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import type { KubernetesNeeds } from '../format/types.ts';
import { type EncryptionConfiguration, parseConfiguration } from '../kubernetes/encryption/configuration.ts';
import { withoutBrackets } from '../util/net/host.ts';
import { readOwnAddresses } from '../util/own-addresses.ts';
import { readText } from './instances/files.ts';
import { commandOf, parsePod, readManifestFiles, viewOfContainer } from './instances/pods.ts';
import { listProcesses } from './instances/processes.ts';
import type { FileView } from './instances/types.ts';
import { sandboxOf } from './sandbox.ts';
import { givenSettings, settingOf } from './settings.ts';

export interface ApiServerFile {
  /** The path on the host. Undefined if the API server runs without an encryption configuration. */
  readonly path: string | undefined;
  /** The value of the flag, which is a path in the API server's container or working directory. */
  readonly flag?: string;
  /** Undefined if the file cannot be read. */
  readonly text: string | undefined;
}

export interface PresentKeys {
  /** The file, for messages. */
  readonly source: string;
  readonly configuration: EncryptionConfiguration;
}

const FLAG = 'encryption-provider-config';
const API_SERVER = 'kube-apiserver';
const DISK_TIMEOUT_MS = 10_000;

/**
 * Uses the configured file, or else that of this host's API server, or else the one that a backup tested on this host.
 * A file for one run counts only if that of the API server cannot be read here.
 * @returns undefined if this host has no readable, valid configuration
 */
export async function readPresentKeys(
  { endpoints, kubernetes, hasKeysOfOneRun }: Pick<ClusterConfig, 'endpoints' | 'kubernetes' | 'hasKeysOfOneRun'>,
  tested: KubernetesNeeds['configuration'],
  signal: AbortSignal,
): Promise<PresentKeys | undefined> {
  const isConfigured = kubernetes.encryptionConfig !== undefined && hasKeysOfOneRun !== true;
  const found = isConfigured ? undefined : await findApiServerFile(endpoints, signal);
  const isUnreadable = found?.path !== undefined && found.text === undefined;
  const used = isUnreadable && hasKeysOfOneRun === true ? undefined : found;
  if (used !== undefined && used.path === undefined) return { source: 'the API server', configuration: new Map() };
  const path = used?.path ?? kubernetes.encryptionConfig ?? (tested?.host === hostname() ? tested.path : undefined);
  const text = used === undefined ? await readHostFile(path) : used.text;
  if (path === undefined || text === undefined) return undefined;
  try {
    return { source: path, configuration: parseConfiguration(text) };
  } catch {
    // The next backup reports the mistake.
    return undefined;
  }
}

/** Returns the problem if this process knows of an encryption configuration, and cannot read it. */
export async function describeUnreadableKeys(
  { endpoints, kubernetes }: Pick<ClusterConfig, 'endpoints' | 'kubernetes'>,
  signal: AbortSignal,
): Promise<string[]> {
  const { checkKeys, encryptionConfig: path } = kubernetes;
  if (!checkKeys) return [];
  const file = path === undefined ? await findApiServerFile(endpoints, signal) : { path, text: await readHostFile(path) };
  if (file?.path === undefined || file.text !== undefined) return [];
  return [withKeysAdvice(`${file.path} cannot be read, so backups will not test its keys`, file.path)];
}

/**
 * A running process takes precedence over a static pod manifest, which may have been edited since.
 * @param urls the client URLs of the cluster
 * @returns undefined if no API server of this host uses that cluster
 */
export async function findApiServerFile(urls: readonly string[], signal: AbortSignal, root = '/'): Promise<ApiServerFile | undefined> {
  const [first] = await listApiServers(urls, signal, root);
  return first && readFileOf(first, root);
}

/** Like {@link findApiServerFile}, for every API server of the cluster on this host. `etcdPrefix` is empty for the default. */
export async function findApiServerFiles(
  urls: readonly string[],
  signal: AbortSignal,
): Promise<(ApiServerFile & { readonly etcdPrefix: string })[]> {
  const servers = await listApiServers(urls, signal, '/');
  return Promise.all(
    servers.map(async (server) => ({ ...(await readFileOf(server, '/')), etcdPrefix: flagOf(server.argv, 'etcd-prefix') })),
  );
}

interface LocalApiServer {
  readonly argv: readonly string[];
  readonly running?: { readonly pid: number };
  readonly pod: { readonly view: FileView } | undefined;
}

async function listApiServers(urls: readonly string[], signal: AbortSignal, root: string): Promise<LocalApiServer[]> {
  const isOurs = ({ argv }: Pick<LocalApiServer, 'argv'>): boolean =>
    basename(argv[0] ?? '') === API_SERVER && usesCluster(flagOf(argv, 'etcd-servers'), urls);
  const processes = (await listProcesses(root, signal)).filter(isOurs);
  const pod = (await containersIn(await readManifestFiles(root), root)).find(isOurs);
  if (processes.length === 0 && pod !== undefined) return [{ argv: pod.argv, pod }];
  return processes.map((running) => ({ argv: running.argv, running, pod }));
}

async function readFileOf({ argv, running, pod }: LocalApiServer, root: string): Promise<ApiServerFile> {
  const inside = flagOf(argv, FLAG);
  if (inside === '') return { path: undefined, text: undefined };
  const inProc = running && join(root, 'proc', String(running.pid));
  const onHost = pod === undefined ? await resolveInProcess(inside, inProc) : pod.view.toHost(inside);
  // Only root may follow these links of another user's process.
  const viaProcess = inProc && join(inProc, isAbsolute(inside) ? 'root' : 'cwd', inside);
  return { path: onHost ?? inside, flag: inside, text: (await readWithTimeout(viaProcess)) ?? (await readHostFile(onHost, root)) };
}

/** @returns undefined for a relative path if the working directory of the process is unknown */
async function resolveInProcess(path: string, inProc: string | undefined): Promise<string | undefined> {
  if (isAbsolute(path)) return path;
  const cwd = inProc && (await readlink(join(inProc, 'cwd')).catch(() => undefined));
  return cwd && join(cwd, path);
}

/**
 * Returns the host paths of the encryption configurations that the API servers in these static pod manifests use.
 * @returns undefined if there is no API server among them
 */
export async function pathsInManifests(manifests: readonly { readonly text: string }[]): Promise<string[] | undefined> {
  const servers = (await containersIn(manifests, '/')).filter(({ argv }) => basename(argv[0] ?? '') === API_SERVER);
  if (servers.length === 0) return undefined;
  return servers.flatMap(({ argv, view }) => {
    const inside = flagOf(argv, FLAG);
    return inside === '' ? [] : (view.toHost(inside) ?? inside);
  });
}

async function containersIn(manifests: readonly { readonly text: string | undefined }[], root: string) {
  const pods = await Promise.all(manifests.flatMap(({ text }) => (text?.includes(API_SERVER) === true ? parsePod(text) : [])));
  return pods.flatMap(({ containers, volumes }) =>
    containers.map((each) => ({ ...commandOf(each), view: viewOfContainer(each, volumes, root) })),
  );
}

function flagOf(argv: readonly string[], name: string): string {
  return settingOf({ settings: givenSettings(argv, []) }, name) ?? '';
}

/** All addresses of this host count as one, because an API server usually connects to its member through the loopback. */
function usesCluster(servers: string, urls: readonly string[]): boolean {
  const own = new Set(['localhost', hostname().toLowerCase(), ...readOwnAddresses()]);
  const addressOf = (text: string): string => {
    const url = URL.parse(text.includes('://') ? text : `http://${text}`);
    if (url === null) return text;
    return `${own.has(withoutBrackets(url.hostname)) ? 'localhost' : url.hostname}:${url.port}`;
  };
  const known = new Set(urls.map(addressOf));
  return servers.split(',').some((server) => known.has(addressOf(server)));
}

/** Reads the file, or else the copy that the service has. */
export async function readHostFile(path: string | undefined, root = '/'): Promise<string | undefined> {
  if (path === undefined) return undefined;
  return (await readWithTimeout(join(root, path))) ?? readKeysCredential(path);
}

async function readWithTimeout(path: string | undefined): Promise<string | undefined> {
  return path && withDiskTimeout(path, () => readText(path), { timeoutMs: DISK_TIMEOUT_MS }).catch(() => undefined);
}

// Only root can read the API server's encryption configuration, so the service gets a copy as a systemd credential. The
// credential is named after the path: if the API server moves to another file, the old copy does not pass for it.

export const KEYS_CREDENTIAL_PREFIX = 'encryption-config';
/** systemd delivers this text if the file is gone. Without a default, it would not start the service. */
export const MISSING_FILE = 'missing';
/** The name of a credential is a file name, which has at most 255 bytes. */
const MAX_PATH_LENGTH = 200;

export function keysCredentialOf(path: string): string {
  return KEYS_CREDENTIAL_PREFIX + path.replaceAll(/[^\w.-]/g, '_').slice(-MAX_PATH_LENGTH);
}

/** @returns undefined if this process has no copy of the file */
export async function readKeysCredential(path: string, env: Environment = process.env): Promise<string | undefined> {
  const directory = env['CREDENTIALS_DIRECTORY'] ?? '';
  if (directory === '') return undefined;
  const text = await readText(join(directory, keysCredentialOf(path)));
  return text === MISSING_FILE ? undefined : text;
}

/**
 * Adds to a problem how the service or the pod gets access to the encryption configuration.
 * @param path on the host. Undefined if it is unknown
 */
export function withKeysAdvice(problem: string, path: string | undefined, env: Environment = process.env): string {
  const sandbox = sandboxOf(env);
  if (sandbox === undefined) return problem;
  const file = path ?? "the file in the API server's --encryption-provider-config";
  if (sandbox === 'pod')
    return `${problem}; in the Helm chart, set controlPlane.encryptionConfig to its path on the control-plane nodes: ${file}`;
  if (path === undefined) return `${problem}; set kubernetes.encryptionConfig to ${file}`;
  const name = keysCredentialOf(path);
  return `${problem}; if the file exists, add \`LoadCredential=${name}:${path}\` and \`SetCredential=${name}:${MISSING_FILE}\` to the service, and restart it (docs/reference/systemd.md#drop-ins)`;
}
