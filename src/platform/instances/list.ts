/** Lists the etcd instances of this host: running or stopped, in units, static pods, containers, distributions or plain processes. */
import { hex } from '../../etcd/ids.ts';
import { readWalIdentity } from '../../data-dir/data-dir.ts';
import { orAbort } from '../../util/waiting.ts';
import { configFileOf, settingOf } from '../settings.ts';
import { listContainers } from './containers.ts';
import { listDistributions } from './distributions.ts';
import { listStaticPods } from './pods.ts';
import { type EtcdProcess, haveSameDirectories, type HostProcess, listProcesses, readEtcdProcesses } from './processes.ts';
import type { Directories, EtcdInstance, FoundDefinition, Launch } from './types.ts';
import { listUnits } from './units.ts';

/**
 * Changes nothing, and contacts no etcd. Shows only what this user may read.
 * @param root replaces `/` in tests
 * @throws only when the signal aborts
 */
export async function listInstances(signal: AbortSignal, root = '/'): Promise<EtcdInstance[]> {
  signal.throwIfAborted();
  // A process that is blocked on a disk also blocks readers of its files in /proc.
  const all = await orAbort(listProcesses(root, signal), signal);
  return orAbort(withDefinitions(all, await orAbort(readEtcdProcesses(all, root), signal), signal, root), signal);
}

const listingsInProgress = new Map<string, Promise<EtcdInstance[]>>();

/**
 * Like {@link listInstances}, but joins a listing that is in progress, so that many unreachable clusters cost one
 * listing. It is for diagnoses only: it can miss a change that the caller has just made.
 */
export async function shareInstances(signal: AbortSignal, root = '/'): Promise<EtcdInstance[]> {
  const inProgress = listingsInProgress.get(root);
  // That listing fails if its own caller gives up.
  const shared = inProgress && (await orAbort(inProgress, signal).catch(() => undefined));
  if (shared !== undefined) return shared;
  const listing = listInstances(signal, root);
  listingsInProgress.set(root, listing);
  return listing.finally(() => listingsInProgress.delete(root));
}

/** Is faster than {@link listInstances}, because it reads units and manifests only for what the processes do not show. */
export async function listRunningInstances(signal: AbortSignal, root = '/'): Promise<EtcdInstance[]> {
  const all = await orAbort(listProcesses(root, signal), signal);
  const processes = await orAbort(readEtcdProcesses(all, root), signal);
  const showAll = processes.every(({ launch }) => launch.complete && launch.readAt !== undefined);
  if (showAll && !all.some(({ argv }) => argv[0]?.includes('k3s') === true))
    return Promise.all(processes.map((process) => instanceOf(undefined, process, root)));
  return (await withDefinitions(all, processes, signal, root)).filter(({ pid }) => pid !== undefined);
}

async function withDefinitions(
  all: readonly HostProcess[],
  processes: readonly EtcdProcess[],
  signal: AbortSignal,
  root: string,
): Promise<EtcdInstance[]> {
  const [distributions, pods, units, containers] = await Promise.all([
    listDistributions(all, root),
    listStaticPods(root),
    listUnits(root, signal),
    listContainers(root),
  ]);
  // The container that a unit starts with `docker run` is the same instance, and the unit is what stops it.
  const isStartedByUnit = ({ next }: FoundDefinition): boolean =>
    units.some((unit) => unit.active !== false && unit.cgroup === undefined && isSameMember(unit.next, next));
  const isOpenShift = distributions.some(({ platform }) => platform === 'openshift');
  const definitions = [...distributions, ...(isOpenShift ? [] : pods), ...units, ...containers.filter((each) => !isStartedByUnit(each))];
  const linked = await linkProcesses(definitions, processes, root);
  const alone = processes.filter((process) => ![...linked.values()].includes(process));
  const instances = await Promise.all([
    ...definitions.map((definition) => instanceOf(definition, linked.get(definition), root)),
    ...alone.map((process) => instanceOf(undefined, process, root)),
  ]);
  signal.throwIfAborted();
  return instances;
}

/** Tries the strongest evidence first. A definition that the service manager reports as stopped has no process. */
async function linkProcesses(
  definitions: readonly FoundDefinition[],
  processes: readonly EtcdProcess[],
  root: string,
): Promise<ReadonlyMap<FoundDefinition, EtcdProcess>> {
  const rules: readonly ((definition: FoundDefinition, process: EtcdProcess) => boolean | Promise<boolean>)[] = [
    // A container with its own systemd, or a user's service manager, can have a unit of the same name.
    async ({ cgroup, next }, process) =>
      cgroup !== undefined && process.cgroup.includes(cgroup) && haveSameDirectories(next, process.launch, root),
    ({ cgroup }, process) => cgroup !== undefined && process.cgroup.includes(cgroup),
    async ({ next }, { launch }) => isSameMember(next, launch) && haveSameDirectories(next, launch, root),
    ({ next }, { launch }) => haveSameDirectories(next, launch, root),
    ({ next }, { launch }) => isSameMember(next, launch),
    // Only root may read kubeadm's manifest, but everyone sees the arguments of its process.
    ({ platform, next }, { launch }) =>
      platform === 'kubeadm' && next.name === undefined && settingOf(launch, 'trusted-ca-file') === '/etc/kubernetes/pki/etcd/ca.crt',
    ({ platform }, { launch }) => platform === 'rke2' && configFileOf(launch.settings)?.endsWith('/server/db/etcd/config') === true,
  ];
  const linked = new Map<FoundDefinition, EtcdProcess>();
  for (const rule of rules)
    for (const definition of definitions.filter(({ active }) => active !== false))
      for (const process of processes)
        if (!linked.has(definition) && ![...linked.values()].includes(process) && (await rule(definition, process)))
          linked.set(definition, process);
  return linked;
}

/** Many etcds are called `default` and advertise etcd's default URLs, so those alone link nothing. */
function isSameMember(a: Launch, b: Launch): boolean {
  if (a.name === undefined || a.name !== b.name) return false;
  const [peers, clients] = (['initial-advertise-peer-urls', 'listen-client-urls'] as const).map((name) => [
    settingOf(a, name),
    settingOf(b, name),
  ]);
  const agree = ([first, second]: readonly (string | undefined)[] = []): boolean => !first || !second || first === second;
  return agree(peers) && agree(clients) && (a.name !== 'default' || Boolean(peers?.[0] && peers[1]) || Boolean(clients?.[0] && clients[1]));
}

async function instanceOf(definition: FoundDefinition | undefined, process: EtcdProcess | undefined, root: string): Promise<EtcdInstance> {
  const {
    active: _active,
    cgroup: _cgroup,
    defect: _defect,
    pid,
    ...defined
  } = definition ?? { platform: 'plain', label: `process ${process?.pid}`, next: undefined };
  const { next } = defined;
  const running = process?.launch ?? (pid === undefined ? undefined : next);
  const isKnown = running?.dataDir !== undefined && next?.dataDir !== undefined;
  const differs = isKnown && !(await haveSameDirectories(withUnseenWal(running, next), next, root));
  const effective = running === undefined ? next! : next === undefined || differs ? running : merged(running, next);
  const describe = ({ dataDir, walDir }: Launch): string => `${dataDir}${walDir === undefined ? '' : ` with the WAL in ${walDir}`}`;
  return {
    ...defined,
    running,
    pid: process?.pid ?? pid,
    effective,
    identity: effective.readAt && (await readIdentity(effective.readAt)),
    conflict: differs
      ? `the running process uses ${describe(running)}, but the next start of ${defined.label} uses ${describe(next)}`
      : undefined,
  };
}

/** An environment that this user may not read can name the WAL directory, so its absence is no difference. */
function withUnseenWal(running: Launch, next: Launch): Launch {
  return running.complete ? running : { ...running, walDir: running.walDir ?? next.walDir };
}

export async function readIdentity(directories: Directories): Promise<EtcdInstance['identity']> {
  const wal = await readWalIdentity(directories).catch(() => undefined);
  return wal?.kind === 'known' ? { clusterId: hex(wal.clusterId), memberId: hex(wal.memberId) } : undefined;
}

/** Prefers the paths as the operator wrote them, and fills in what this user may not read from the process. */
function merged(running: Launch, next: Launch): Launch {
  const either = <Field extends 'peerUrls' | 'clientUrls' | 'listenClientUrls'>(field: Field): readonly string[] =>
    running[field].length > 0 ? running[field] : next[field];
  const { dataDir, walDir, unknown, inside } = next.dataDir === undefined ? running : next;
  const usesNext = !running.complete && next.complete;
  return {
    ...(usesNext ? { ...next, settings: withFlagsOf(running, next) } : running),
    name: running.name ?? next.name,
    peerUrls: either('peerUrls'),
    clientUrls: either('clientUrls'),
    listenClientUrls: either('listenClientUrls'),
    dataDir,
    walDir,
    unknown,
    inside,
    readAt: running.complete ? (running.readAt ?? next.readAt) : (next.readAt ?? running.readAt),
    certificates: [...running.certificates, ...next.certificates],
  };
}

/** The flags of the process count, even if its definition has been edited since the start. */
function withFlagsOf(running: Launch, next: Launch): Launch['settings'] {
  const isInProcess = (name: string): boolean => running.settings.some((setting) => setting.name === name);
  return [...next.settings.filter(({ name, source }) => source !== 'flag' || !isInProcess(name)), ...running.settings];
}

export function describeInstance({ label, pid, effective: { name, dataDir }, identity, next }: EtcdInstance): string {
  const facts = [
    name && `member ${name}`,
    identity && `cluster ${identity.clusterId}`,
    dataDir && `data in ${dataDir}`,
    next && (pid === undefined ? 'stopped' : 'running'),
  ];
  return `${label} (${facts.filter(Boolean).join(', ') || 'its settings are unknown'})`;
}
