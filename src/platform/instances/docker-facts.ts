/** Adds what Docker knows to the instances of this host: the container behind a start script, and the way to reach each one. */
import { join, relative } from 'node:path';
import { listOf, objectOrEmpty, partOf, textOf } from '../../kubernetes/json.ts';
import { isWithin } from '../../util/mounts.ts';
import { command, quote } from '../../util/quote.ts';
import { isEtcdImage } from './command-line.ts';
import { type ContainerFiles, definitionOf, findDockerRoot, readContainerFiles } from './containers.ts';
import { exists, readText } from './files.ts';
import { readLaunch } from './launch.ts';
import { readIdentity } from './list.ts';
import { isAnyOnThisHost, isGeneric } from './match.ts';
import type { ContainerNetwork, EtcdInstance, Launch } from './types.ts';

export async function hasDocker(root = '/'): Promise<boolean> {
  return exists(await findDockerRoot(root));
}

/**
 * @param dataDir a directory that the operator has named. Only it reveals a stopped container with a start script
 * @param root replaces `/` in tests
 */
export async function withDockerFacts(
  instances: readonly EtcdInstance[],
  dataDir: string | undefined,
  signal: AbortSignal,
  root = '/',
): Promise<EtcdInstance[]> {
  const containers = await readContainerFiles(root);
  const linked = await Promise.all(instances.map((instance) => withContainerOfProcess(instance, containers, root)));
  const isUnclaimed = dataDir !== undefined && !linked.some(({ effective }) => effective.dataDir === dataDir);
  const unlinked = containers.filter((files) => !linked.some((instance) => runsIn(instance, files)));
  const stopped = isUnclaimed ? await findStoppedOn(dataDir, unlinked) : [];
  return Promise.all(
    [...linked, ...stopped].map(async (instance) => {
      const files = containers.find((each) => runsIn(instance, each));
      return files === undefined ? instance : { ...instance, container: await readNetwork(files, instance.effective, signal) };
    }),
  );
}

function runsIn({ platform, unit }: EtcdInstance, { name }: ContainerFiles): boolean {
  return platform === 'docker' && unit === name;
}

async function withContainerOfProcess(instance: EtcdInstance, containers: readonly ContainerFiles[], root: string): Promise<EtcdInstance> {
  if (instance.platform !== 'plain' || instance.next !== undefined) return instance;
  const groups = ((await readText(join(root, 'proc', String(instance.pid), 'cgroup'))) ?? '').split('\n');
  // In a deeper control group, a service manager or a kubelet in the container runs etcd.
  const files = containers.find(({ id }) => groups.some((group) => group.endsWith(id) || group.endsWith(`${id}.scope`)));
  // After `docker run --rm`, a stopped container cannot be started again.
  if (files === undefined || files.hostConfig['AutoRemove'] === true) return instance;
  return { ...instance, ...definitionOf(files.name), next: instance.running };
}

/** Returns the stopped container of an etcd image that has this data on a volume, if there is only one. */
async function findStoppedOn(dataDir: string, containers: readonly ContainerFiles[]): Promise<EtcdInstance[]> {
  const candidates = containers.filter(({ isRunning, config }) => !isRunning && isEtcdImage(textOf(partOf(config, 'Config', 'Image'))));
  const [only, another] = candidates.flatMap(({ name, context, volumes }) => {
    const volume = volumes.find(({ source }) => source !== undefined && isWithin(dataDir, source));
    return volume?.source === undefined ? [] : [{ name, context, inside: join(volume.target, relative(volume.source, dataDir)) }];
  });
  if (only === undefined || another !== undefined) return [];
  const next = await readLaunch({ ...only.context, args: [`--data-dir=${only.inside}`] });
  // The script may use another directory of the volume, if this one is new.
  if (next.readAt === undefined || !(await exists(next.readAt.dataDir))) return [];
  const identity = await readIdentity(next.readAt);
  return [{ ...definitionOf(only.name), next, effective: next, identity, running: undefined, pid: undefined, conflict: undefined }];
}

async function readNetwork(files: ContainerFiles, launch: Launch, signal: AbortSignal): Promise<ContainerNetwork | undefined> {
  const { name, config, hostConfig } = files;
  if (hostConfig['NetworkMode'] === 'host') return undefined;
  const project = textOf(partOf(config, 'Config', 'Labels', 'com.docker.compose.project')) || undefined;
  const listener = outerListenerOf(launch);
  const published = (await findHostUrl(launch.clientUrls, signal)) ?? (listener && publishedUrlOf(files, listener));
  if (published !== undefined) return { project, published, endpoint: published, shellEndpoint: quote(published) };

  const networks = objectOrEmpty(partOf(config, 'NetworkSettings', 'Networks'));
  const network = Object.keys(networks).find((each) => each !== 'none');
  if (listener === undefined || network === undefined) return { project, published, endpoint: undefined, shellEndpoint: undefined };
  const urlAt = (host: string): string => `${listener.protocol}//${host}:${listener.port}`;
  const ip = textOf(partOf(networks, network, 'IPAddress'));
  const printIp = command('docker', 'inspect', '-f', `{{(index .NetworkSettings.Networks ${JSON.stringify(network)}).IPAddress}}`, name);
  return { project, published, endpoint: ip === '' ? undefined : urlAt(ip), shellEndpoint: urlAt(`$(${printIp})`) };
}

/** Returns a URL with a name or an address of this host. A container's loopback is not the host's. */
export async function findHostUrl(urls: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  for (const url of urls) if (!isGeneric(url) && (await isAnyOnThisHost([url], signal))) return url;
  return undefined;
}

/** Returns a listener that accepts connections from outside the container. */
export function outerListenerOf({ listenClientUrls }: Launch): URL | undefined {
  const urls = listenClientUrls.filter((url) => url.startsWith('http')).flatMap((url) => URL.parse(url) ?? []);
  return urls.find(({ hostname }) => !/^(?:localhost$|127\.|\[::1\])/.test(hostname));
}

/** A port that Docker chooses changes with each start, so only a fixed one counts. */
function publishedUrlOf({ hostConfig }: ContainerFiles, { protocol, port }: URL): string | undefined {
  const bindings = listOf(partOf(hostConfig, 'PortBindings', `${port}/tcp`)).map(objectOrEmpty);
  const fixed = bindings.find((binding) => /^[1-9]\d*$/.test(textOf(binding['HostPort'])));
  if (fixed === undefined) return undefined;
  const ip = textOf(fixed['HostIp']);
  const host = LOOPBACK_FOR[ip] ?? (ip.includes(':') ? `[${ip}]` : ip);
  return `${protocol}//${host}:${textOf(fixed['HostPort'])}`;
}

const LOOPBACK_FOR: Readonly<Record<string, string>> = { '': '127.0.0.1', '0.0.0.0': '127.0.0.1', '::': '[::1]' };
