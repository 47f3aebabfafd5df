/** Generates the files of a control plane and of its kubelet. It changes nothing on the host, and contacts no cluster. */
import { X509Certificate } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { parseDocument, stringify } from 'yaml';
import { refused } from '../../errors.ts';
import { textOf } from '../../kubernetes/json.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { exists, readText } from '../../platform/instances/files.ts';
import { MANIFESTS } from '../../platform/static-pods.ts';
import { orUndefined } from '../../util/values.ts';
import { runBinary } from '../../util/run-binary.ts';
import { KUBERNETES_DIRECTORY, readKubeconfig } from './client.ts';
import type { FileContent } from './file-sets.ts';
import type { PlannedFile } from './install.ts';
import { type Pod, PODS, replaceAddress } from './manifests.ts';

const KUBELET_DIRECTORY = '/var/lib/kubelet';
const TIMEOUT_MS = 180_000;
/** The version skew policy of Kubernetes. */
const MAX_KUBELET_MINORS_BEHIND = 3;
/** The control plane cannot start after these preflight errors. A cluster may always have run with the others. */
const FATAL_CHECK = /^(?:CRI|Port-)/;
/** The recovery deals with these itself. */
const IGNORED_CHECK = /^(?:DirAvailable|FileAvailable|Port-10250|Service-Kubelet)/;
/** Any other port is that of the API server. */
const POD_OF_PORT: Readonly<Record<string, Pod>> = {
  2379: 'etcd',
  2380: 'etcd',
  10257: 'kube-controller-manager',
  10259: 'kube-scheduler',
};

export interface RenderRequest {
  /** The ClusterConfiguration. */
  readonly cluster: JsonObject;
  /** The KubeletConfiguration, as YAML. Undefined if the kubelet keeps its files. */
  readonly kubelet: string | undefined;
  readonly certificatesDir: string;
  /** By path within the certificates directory. kubeadm creates the keys that are missing. */
  readonly keys: ReadonlyMap<string, FileContent>;
  readonly name: string;
  /** By default, that of the default route. */
  readonly address: string | undefined;
  readonly port: number;
  /** By default, kubeadm uses the only container runtime of this host. */
  readonly criSocket: string | undefined;
  /** The pods that the recovery stops. They may still hold their ports. */
  readonly stopped: readonly string[];
  readonly scratchDirectory: string;
}

export interface Rendered {
  /** By their final path. */
  readonly files: Map<string, FileContent>;
  readonly warnings: readonly string[];
}

/** kubeadm generates flags for its own minor version, and reads only the configuration formats of that time. */
export async function checkVersions(version: string, signal: AbortSignal): Promise<void> {
  const minorOf = (text: string): number => Number(/\bv?1\.(\d+)\./.exec(text)?.[1]);
  const hint = `install kubeadm and the kubelet ${version}`;
  const read = async (binary: string, ...args: string[]): Promise<string> => {
    const { stdout, failure } = await execute(binary, args, {}, signal);
    if (failure !== undefined) throw refused(`${binary} cannot be run: ${failure}`, hint);
    return stdout.trim().replace(/^Kubernetes /, '');
  };
  const kubeadm = await read('kubeadm', 'version', '--output=short');
  if (minorOf(kubeadm) !== minorOf(version))
    throw refused(`the data is of Kubernetes ${version}, but kubeadm ${kubeadm} builds control planes of another minor version`, hint);
  const kubelet = await read('kubelet', '--version');
  const behind = minorOf(version) - minorOf(kubelet);
  if (!(behind >= 0 && behind <= MAX_KUBELET_MINORS_BEHIND))
    throw refused(`the data is of Kubernetes ${version}, which does not support the kubelet ${kubelet}`, hint);
}

export async function render(request: RenderRequest, signal: AbortSignal): Promise<Rendered> {
  const stage = await mkdtemp(join(request.scratchDirectory, 'etcd-warden-kubeadm-'));
  try {
    return await renderIn(stage, request, signal);
  } finally {
    await rm(stage, { recursive: true, force: true });
  }
}

async function renderIn(stage: string, request: RenderRequest, signal: AbortSignal): Promise<Rendered> {
  const { cluster, kubelet, certificatesDir, name, address, port } = request;
  const [pki, kubeconfigs, dryRun, config] = [join(stage, 'pki'), join(stage, 'conf'), join(stage, 'dry-run'), join(stage, 'kubeadm.yaml')];
  for (const directory of [pki, kubeconfigs, dryRun]) await mkdir(directory);
  for (const [path, { content, mode }] of request.keys) {
    await mkdir(dirname(join(pki, path)), { recursive: true });
    await writeFile(join(pki, path), content, { mode });
  }
  // These fields are the same in v1beta3 and v1beta4.
  const init = {
    apiVersion: textOf(cluster['apiVersion']),
    kind: 'InitConfiguration',
    localAPIEndpoint: { advertiseAddress: address, bindPort: port },
    nodeRegistration: { name, criSocket: request.criSocket },
  };
  const documents = [init, { ...cluster, certificatesDir: pki }].map((document) => stringify(document, { version: '1.1' }));
  await writeFile(config, [...documents, ...(kubelet === undefined ? [] : [kubelet])].join('---\n'));
  const attempt = (...args: string[]): Promise<Outcome> =>
    execute('kubeadm', ['init', 'phase', ...args, `--config=${config}`], { KUBEADM_INIT_DRYRUN_DIR: dryRun }, signal);
  const phase = async (...args: string[]): Promise<void> => {
    const { failure } = await attempt(...args);
    if (failure === undefined) return;
    if (failure.includes('multiple CRI endpoints'))
      throw refused(
        `this host has several container runtimes: ${failure.match(/unix:\/\/[^\s,;]+/g)?.join(', ')}`,
        'choose the one for the kubelet with --cri-socket',
      );
    throw refused(
      `kubeadm init phase ${args[0]} fails with the cluster's configuration: ${failure.replaceAll(pki, certificatesDir)}`,
      address === undefined && /route|select an IP|bind address/i.test(failure)
        ? 'on a host without a default route, give its address in --apiserver-advertise-address'
        : 'install the release of kubeadm that last upgraded the cluster',
    );
  };
  await phase('certs', 'all');
  await phase('kubeconfig', 'all', `--kubeconfig-dir=${kubeconfigs}`);
  const files = new Map([...(await readTree(pki, certificatesDir)), ...(await readTree(kubeconfigs, KUBERNETES_DIRECTORY))]);
  // Only a dry run lets these phases write elsewhere.
  await phase('etcd', 'local', '--dry-run');
  await phase('control-plane', 'all', '--dry-run');
  if (kubelet !== undefined) await phase('kubelet-start', '--dry-run');
  // Older releases create a subdirectory for each run.
  for (const [path, { content, mode }] of await readTree(dryRun, '/')) {
    const directory = PODS.some((pod) => basename(path) === `${pod}.yaml`) ? MANIFESTS : KUBELET_DIRECTORY;
    files.set(join(directory, basename(path)), { content: Buffer.from(content.toString().replaceAll(pki, certificatesDir)), mode });
  }
  return { files, warnings: evaluatePreflight((await attempt('preflight', '--dry-run')).stderr, request.stopped) };
}

/** @returns the warnings, and the errors that do not stop the recovery */
export function evaluatePreflight(output: string, stopped: readonly string[] = []): string[] {
  const warnings: string[] = [];
  for (const [, level, check = '', message] of output.matchAll(/\[(ERROR|WARNING) ([^\]]+)\]: (.*)/g)) {
    const port = /^Port-(\d+)/.exec(check)?.[1];
    if (IGNORED_CHECK.test(check) || (port !== undefined && stopped.includes(POD_OF_PORT[port] ?? 'kube-apiserver'))) continue;
    const text = `kubeadm's preflight check ${check} ${level === 'ERROR' ? 'fails' : 'warns'}: ${message}`;
    const fix =
      port === undefined
        ? 'start the container runtime, or name its socket in --cri-socket'
        : `stop the process that \`ss -ltnp sport = :${port}\` shows`;
    if (level === 'ERROR' && FATAL_CHECK.test(check)) throw refused(text, `${fix}. Then run the same command`);
    warnings.push(text);
  }
  return warnings;
}

async function readTree(directory: string, target: string): Promise<[string, FileContent][]> {
  const entries = (await readdir(directory, { recursive: true, withFileTypes: true })).filter((entry) => entry.isFile());
  return Promise.all(
    entries.map(async ({ parentPath, name }): Promise<[string, FileContent]> => {
      const path = join(parentPath, name);
      return [
        join(target, relative(directory, path)),
        { content: await readFile(path), mode: /\.(?:crt|pub)$/.test(name) ? 0o644 : 0o600 },
      ];
    }),
  );
}

interface Outcome {
  readonly stdout: string;
  readonly stderr: string;
  readonly failure: string | undefined;
}

async function execute(binary: string, args: readonly string[], variables: Record<string, string>, signal: AbortSignal): Promise<Outcome> {
  const env = { ...process.env, ...variables };
  const { code, stdout, stderr, error } = await runBinary(binary, args, { signal, timeoutMs: TIMEOUT_MS, env });
  if (error === undefined) return { stdout, stderr, failure: undefined };
  // klog's lines are warnings.
  const lines = stderr.split('\n').filter((line) => !/^(?:[IW]\d{4} |To see the stack trace|$)/.test(line));
  const unexplained = code === 'ENOENT' ? 'it is not in the PATH' : error.message.split('\n')[0];
  const lastLines = lines.slice(-3).join('; ');
  return { stdout, stderr, failure: lastLines.replace(/^error: /, '') || unexplained };
}

export const KUBELET_KUBECONFIG = `${KUBERNETES_DIRECTORY}/kubelet.conf`;
export const KUBELET_CONFIG = `${KUBELET_DIRECTORY}/config.yaml`;
export const KUBELET_FLAGS = `${KUBELET_DIRECTORY}/kubeadm-flags.env`;
/** Any of these can set the node's address. */
const SETTINGS = [KUBELET_FLAGS, KUBELET_CONFIG, '/etc/default/kubelet', '/etc/sysconfig/kubelet'];
const CURRENT_CERTIFICATE = `${KUBELET_DIRECTORY}/pki/kubelet-client-current.pem`;
const NEW_CERTIFICATE = `${KUBELET_DIRECTORY}/pki/kubelet-client-recovered.pem`;

/** @returns undefined unless this host's kubelet is configured, and has a client certificate */
export async function readNodeName(root: string): Promise<string | undefined> {
  const pem = (await readKubeconfig(KUBELET_KUBECONFIG, root))?.cert;
  if (pem === undefined || !(await exists(join(root, KUBELET_CONFIG)))) return undefined;
  return orUndefined(() => /^CN=system:node:(.+)$/m.exec(new X509Certificate(pem).subject)?.[1]);
}

/** Returns the settings that name an old address, corrected. */
export async function planKubeletAddress(from: readonly string[], to: string, root: string): Promise<PlannedFile[]> {
  const planned: PlannedFile[] = [];
  for (const path of SETTINGS) {
    const text = await readText(join(root, path));
    const corrected = text?.replaceAll(/--(?:node-ip|address)[= ]\S+|^address: .*/gm, (setting) =>
      from.reduce((each, old) => replaceAddress(each, old, to), setting),
    );
    if (corrected !== undefined && corrected !== text) planned.push({ path, content: Buffer.from(corrected), mode: 0o644 });
  }
  return planned;
}

/**
 * Does what `kubeadm init phase kubelet-finalize` does: the kubeconfig names the certificate that the kubelet rotates.
 * Its server is this host, so the node registers before the cluster's endpoint points here.
 * @param generated kubeadm's kubelet.conf, with its certificate and key
 */
export function planKubeletCredentials(generated: string, server: string): PlannedFile[] {
  const kubeconfig = parseDocument(generated);
  const user = ['users', 0, 'user'];
  const pem = ['certificate', 'key'].map((part) => Buffer.from(String(kubeconfig.getIn([...user, `client-${part}-data`])), 'base64'));
  kubeconfig.setIn(user, { 'client-certificate': CURRENT_CERTIFICATE, 'client-key': CURRENT_CERTIFICATE });
  kubeconfig.setIn(['clusters', 0, 'cluster', 'server'], server);
  return [
    { path: NEW_CERTIFICATE, content: Buffer.concat(pem), mode: 0o600 },
    // The kubelet replaces only a symlink.
    { path: CURRENT_CERTIFICATE, link: NEW_CERTIFICATE },
    { path: KUBELET_KUBECONFIG, content: Buffer.from(stringify(kubeconfig.toJS())), mode: 0o600 },
  ];
}
