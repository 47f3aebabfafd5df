/** Reads what a recovery must remember of a bare process or a container, and how this host reaches it. */
import { readlink, stat } from 'node:fs/promises';
import { hasData } from '../../data-dir/data-dir.ts';
import { exists } from '../../data-dir/files.ts';
import { partOf, textOf } from '../../kubernetes/json.ts';
import { hasNameIn, networksOf } from '../../platform/instances/container-network.ts';
import { type ContainerFiles, findContainer, listContainers, readContainerFiles } from '../../platform/instances/containers.ts';
import { findHostUrl, outerListenerOf } from '../../platform/instances/docker-facts.ts';
import { isInOtherNetwork } from '../../platform/instances/endpoints.ts';
import { isSameFile } from '../../platform/instances/files.ts';
import { isGeneric } from '../../platform/instances/match.ts';
import { NeedsManualSteps } from '../../platform/manual-steps.ts';
import { withoutSecrets } from '../../platform/service/operator.ts';
import { findDeviceVolumeRefusal } from '../../restore/prepare/checks.ts';
import { COMPOSE_TUTORIAL } from '../../util/container.ts';
import { hostOf } from '../../util/net/host.ts';
import type { Candidate } from './operated-instances.ts';
import type { OperatedMember } from './types.ts';

const ANONYMOUS_VOLUME = /\/volumes\/[\da-f]{64}\/_data(?:\/|$)/;

/** @throws WardenError `refused` if this host cannot replace its data, or cannot reach it */
export async function readOperatedMember(instance: Candidate, signal: AbortSignal): Promise<OperatedMember> {
  const { platform, label, unit = '', remembered, next = instance.effective } = instance;
  if (remembered !== undefined) return remembered;
  const { dataDir, walDir } = next;
  if (dataDir === undefined) throw new NeedsManualSteps(`the data directory of ${label} is unknown: ${next.unknown}`);
  if (platform === 'plain' && ANONYMOUS_VOLUME.test(dataDir))
    throw new NeedsManualSteps(`${dataDir} is an anonymous volume, which Docker deletes together with its container`);
  const hidden = await findDeviceVolumeRefusal([{ dataDir, walDir }], true);
  if (hidden !== undefined) throw hidden;

  const launch = withoutSecrets({ ...next, dataDir });
  const container = platform === 'docker' ? await findContainer(unit) : undefined;
  if (container === undefined) return { launch, ...(await readProcessFacts(instance, dataDir, signal)) };
  const image = textOf(container.config['Image']);
  return { launch, image, owner: await findUserOf(container, dataDir), network: await readContainerNetwork(instance, container, signal) };
}

async function readProcessFacts(
  { pid, effective, label }: Candidate,
  dataDir: string,
  signal: AbortSignal,
): Promise<Pick<OperatedMember, 'binary' | 'owner' | 'network'>> {
  if (pid === undefined) return {};
  const user = await stat(`/proc/${pid}`).catch(() => undefined);
  const owner = user === undefined || (await exists(dataDir)) ? undefined : `${user.uid}:${user.gid}`;
  const binary = await findTrustedBinary(pid);
  if (!(await isInOtherNetwork(pid, '/'))) return { binary, owner };
  // Such as a Podman container with published ports. A pod of Kubernetes has none.
  const localUrl = await findHostUrl(effective.clientUrls, signal);
  if (localUrl === undefined) throw new NeedsManualSteps(`${label} runs in a network of its own, and advertises no address of this host`);
  return { binary, owner, network: { localUrl, names: [], peerDataDirs: {} } };
}

/** root runs it, so only root may be able to change it. */
async function findTrustedBinary(pid: number): Promise<string | undefined> {
  const link = `/proc/${pid}/exe`;
  const [path, stats] = await Promise.all([readlink(link), stat(link)]).catch(() => []);
  if (path === undefined || stats === undefined) return undefined;
  const isTrusted = stats.uid === 0 && (stats.mode & 0o022) === 0;
  return isTrusted && (await isSameFile('/', link, path)) ? path : undefined;
}

/** The data shows its owner best. A new volume belongs to root, regardless of the container's user. */
async function findUserOf({ config }: ContainerFiles, dataDir: string): Promise<string | undefined> {
  if (await hasData(dataDir)) return undefined;
  const user = textOf(partOf(config, 'Config', 'User'));
  if (/^\d+(?::\d+)?$/.test(user)) return user;
  return user === '' && !(await exists(dataDir)) ? '0' : undefined;
}

async function readContainerNetwork(
  instance: Candidate,
  container: ContainerFiles,
  signal: AbortSignal,
): Promise<OperatedMember['network']> {
  if (container.hostConfig['NetworkMode'] === 'host') return undefined;
  const { label, next = instance.effective } = instance;
  const names = networksOf(container).filter((name) => name !== 'none');
  const isOwnName = (url: string): boolean => !isGeneric(url) && names.some((network) => hasNameIn(network, container, hostOf(url)));
  const listener = outerListenerOf(next);
  const byName = listener && names.length > 0 ? `${listener.protocol}//${container.name}:${listener.port}` : undefined;
  // A certificate names the advertised addresses, so those come first.
  const advertised = (await findHostUrl(next.clientUrls, signal)) ?? next.clientUrls.find(isOwnName);
  const localUrl = advertised ?? instance.container?.published ?? byName;
  if (localUrl === undefined)
    throw new NeedsManualSteps(`this host cannot reach the client port of ${label}`, `follow ${COMPOSE_TUTORIAL}`);
  return { localUrl, names, peerDataDirs: await readPeerDataDirs(container, names) };
}

/** Returns the data directories of the other etcd containers in these networks, by the hosts of their peer URLs. */
async function readPeerDataDirs(own: ContainerFiles, networks: readonly string[]): Promise<Record<string, string>> {
  const [containers, definitions] = await Promise.all([readContainerFiles('/'), listContainers('/')]);
  const entries = definitions.flatMap(({ unit, next: { peerUrls, dataDir } }) => {
    const peer = containers.find(({ name }) => name === unit && name !== own.name);
    if (peer === undefined || dataDir === undefined) return [];
    const hosts = peerUrls.map(hostOf).filter((host) => networks.some((network) => hasNameIn(network, peer, host)));
    return hosts.map((host) => [host, dataDir] as const);
  });
  return Object.fromEntries(entries);
}
