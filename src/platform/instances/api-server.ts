/** Finds the Kubernetes API server of this host that uses a given etcd, and the files that the flags of both name. */
import { basename, isAbsolute, join } from 'node:path';
import { pushAll } from '../../util/values.ts';
import { givenSettings, settingOf, type UsedSettings } from '../settings.ts';
import { findInstancesBehindEndpoints } from './endpoints.ts';
import { readText, viewThrough, WHOLE_HOST } from './files.ts';
import { tlsFilesOf } from './launch.ts';
import { listInstances } from './list.ts';
import { commandOf, parsePod, readManifestFiles, viewOfContainer } from './pods.ts';
import { listProcesses } from './processes.ts';
import type { EtcdInstance, FileView } from './types.ts';
import { listCandidateUnits } from './unit-files.ts';
import { readUnitCommand } from './units.ts';

/** The API server is a static pod of this host. */
export interface LocalApiServer {
  readonly usesThisEtcd: boolean;
  /** What it uses otherwise. */
  readonly uses: string;
}

/**
 * @param own the instances of the cluster on this host
 * @param urls the client URLs of the cluster
 * @returns undefined if this host shows no control plane, or nothing about its etcd
 */
export async function findLocalApiServer(
  instances: readonly EtcdInstance[],
  own: readonly EtcdInstance[],
  urls: readonly string[],
  root = '/',
): Promise<LocalApiServer | undefined> {
  const servers = (await readApiServerPods(root)).flatMap(etcdServersOf);
  const stacked = instances.find(({ platform, unit }) => platform === 'kubeadm' && unit === 'etcd');
  // RKE2, k3s and OpenShift have API servers of their own too.
  const builtIn = stacked ?? instances.find(({ platform, identity }) => identity && ['rke2', 'k3s', 'openshift'].includes(platform));
  if (servers.length === 0) return builtIn && { usesThisEtcd: own.includes(builtIn), uses: builtIn.label };
  return { usesThisEtcd: await reachesCluster(servers, { instances, own, urls }, root), uses: servers.join(', ') };
}

const COMPONENTS = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'];

/** Returns the command of the control-plane binary that a unit runs, or an empty list. A script's flags show only in its process. */
export async function readComponentCommand(unit: string, signal: AbortSignal, root = '/'): Promise<readonly string[]> {
  const written = await readUnitCommand(unit, root);
  const at = written.findIndex((arg) => COMPONENTS.includes(basename(arg)));
  if (at >= 0 && written.length > at + 1) return written.slice(at);
  // The unit of a kubelet or a container runtime can contain the processes of pods.
  if (at < 0 && !/api-?server|controller-manager|scheduler/.test(unit)) return [];
  for (const { pid, argv } of await listProcesses(root, signal)) {
    const cgroup = COMPONENTS.includes(basename(argv[0] ?? '')) ? await readText(join(root, `proc/${pid}/cgroup`)) : undefined;
    if (cgroup?.includes(`/${unit}\n`) === true) return argv;
  }
  return COMPONENTS.filter((name) => unit === `${name}.service`);
}

/** Returns the units of the API servers that use this etcd, and then those of the controller manager and the scheduler. */
export async function listControlPlaneUnits(
  instances: readonly EtcdInstance[],
  own: EtcdInstance,
  urls: readonly string[],
  signal: AbortSignal,
  root = '/',
): Promise<string[]> {
  const [servers, controllers]: [string[], string[]] = [[], []];
  for (const unit of await listKubernetesUnits(root)) {
    const argv = await readComponentCommand(unit, signal, root);
    const used = etcdServersOf({ settings: givenSettings(argv, []) });
    if (await reachesCluster(used, { instances, own: [own], urls }, root)) servers.push(unit);
    else if (argv.length > 0 && basename(argv[0]!) !== 'kube-apiserver') controllers.push(unit);
  }
  return servers.length === 0 ? [] : [...servers, ...controllers];
}

/** Returns the API servers of this host that use this cluster, in static pods and in units of any name. */
async function listApiServers(cluster: LocalCluster, signal: AbortSignal, root = '/'): Promise<ApiServer[]> {
  const servers = await readApiServerPods(root);
  for (const unit of await listKubernetesUnits(root)) {
    const argv = await readComponentCommand(unit, signal, root);
    servers.push({ settings: givenSettings(argv, []), view: viewThrough([WHOLE_HOST], undefined, root) });
  }
  const usesCluster = await Promise.all(servers.map((server) => reachesCluster(etcdServersOf(server), cluster, root)));
  return servers.filter((_, index) => usesCluster[index]);
}

async function listKubernetesUnits(root: string): Promise<string[]> {
  return (await listCandidateUnits(root, 'kube')).filter((name) => !name.endsWith('@.service'));
}

export type TlsFile = readonly [flag: string, path: string];

const CERTIFICATE_FLAGS = [
  'etcd-certfile',
  'etcd-cafile',
  'tls-cert-file',
  'kubelet-client-certificate',
  'client-ca-file',
  'proxy-client-cert-file',
  'requestheader-client-ca-file',
];

/** Returns the certificate files of the static pod or unit of the API server, if it uses this cluster. */
export async function readApiServerCertificates(
  instances: readonly EtcdInstance[],
  own: readonly EtcdInstance[],
  urls: readonly string[],
  root = '/',
): Promise<TlsFile[]> {
  const argv = await readUnitCommand('kube-apiserver.service', root);
  const unit = { settings: givenSettings(argv, []), view: viewThrough([WHOLE_HOST], undefined, root) };
  // RKE2 and k3s keep the API server's certificate next to those of etcd.
  const files = own.flatMap(({ platform, effective }): TlsFile[] => {
    const path = effective.tlsFiles?.['cert-file'];
    return path !== undefined && (platform === 'rke2' || platform === 'k3s') ? [['etcd-certfile', join(path, '../client.crt')]] : [];
  });
  for (const server of [...(await readApiServerPods(root)), unit])
    if (await reachesCluster(etcdServersOf(server), { instances, own, urls }, root))
      pushAll(files, Object.entries(tlsFilesOf(CERTIFICATE_FLAGS, (flag) => settingOf(server, flag), server.view)));
  return files;
}

interface LocalCluster {
  readonly instances: readonly EtcdInstance[];
  /** Those that belong to the cluster. */
  readonly own: readonly EtcdInstance[];
  /** The client URLs of the cluster. */
  readonly urls: readonly string[];
}

async function reachesCluster(servers: readonly string[], { instances, own, urls }: LocalCluster, root: string): Promise<boolean> {
  if (servers.length === 0) return false;
  const hostAndPortOf = (url: string): string => (URL.canParse(url) && new URL(url).host) || url;
  const isLoopback = (url: string): boolean => /^(?:localhost|127\.|\[::1\])/.test(hostAndPortOf(url));
  const serving = await Promise.all(instances.map(async (each) => (await findInstancesBehindEndpoints([each], servers, root)).size > 0));
  const behind = instances.filter((_, index) => serving[index]);
  const isListed = servers.some(
    (server) => (!isLoopback(server) || behind.length === 0) && urls.map(hostAndPortOf).includes(hostAndPortOf(server)),
  );
  return isListed || behind.some((instance) => own.includes(instance));
}

interface ApiServer extends Pick<UsedSettings, 'settings'> {
  readonly view: FileView;
}

async function readApiServerPods(root: string): Promise<ApiServer[]> {
  const manifests = (await readManifestFiles(root)).filter(({ manifest }) => basename(manifest) === 'kube-apiserver.yaml');
  const pods = await Promise.all(manifests.map(({ text = '' }) => parsePod(text)));
  return pods.flatMap(({ containers, volumes }) =>
    containers.map((container) => ({
      settings: givenSettings(commandOf(container).argv, []),
      view: viewOfContainer(container, volumes, root),
    })),
  );
}

function etcdServersOf(used: Pick<ApiServer, 'settings'>): string[] {
  // An override has the form GROUP/RESOURCE#URL;URL.
  const overrides = (settingOf(used, 'etcd-servers-overrides') ?? '').split(',').flatMap((each) => each.split('#')[1]?.split(';') ?? []);
  return [...(settingOf(used, 'etcd-servers') ?? '').split(','), ...overrides].filter((url) => url !== '');
}

export interface FlagFile {
  readonly component: 'etcd' | 'kube-apiserver';
  readonly flag: string;
  /** The path on the host. It may not exist. */
  readonly path: string;
}

/** Whether this flag of a control-plane component names a file that it reads. */
export function isInputFlag(flag: string): boolean {
  return /(?:file|config|-key|-certificate|-authority)$/.test(flag) && !flag.startsWith('log-');
}

/**
 * Also finds those of a stopped unit or pod.
 * @param endpoints the client URLs of the cluster
 */
export async function listFlagFiles(endpoints: readonly string[], signal: AbortSignal, root = '/'): Promise<FlagFile[]> {
  // Only hosts and ports are compared.
  const urls = endpoints.map((endpoint) => (endpoint.includes('://') ? endpoint : `https://${endpoint.trim()}`));
  const instances = await listInstances(signal, root);
  const own = [...(await findInstancesBehindEndpoints(instances, urls, root))];
  const files: FlagFile[] = [];
  for (const { effective } of own)
    for (const [flag, path] of Object.entries(effective.tlsFiles ?? {})) files.push({ component: 'etcd', flag, path });
  for (const { settings, view } of await listApiServers({ instances, own, urls }, signal, root))
    for (const { name: flag, value } of settings.filter(({ name }) => isInputFlag(name))) {
      const onHost = pathsIn(flag, value).flatMap((path) => view.toHost(path) ?? []);
      for (const path of onHost) files.push({ component: 'kube-apiserver', flag, path });
    }
  return files;
}

/** `--tls-sni-cert-key` has the form CERTIFICATE,KEY:NAMES. */
function pathsIn(flag: string, value: string): string[] {
  const parts = flag === 'tls-sni-cert-key' ? value.split(/[,:]/) : [value];
  return parts.filter((part) => isAbsolute(part));
}
