/** The one diagnosis of a member that does not respond, for `doctor`, `status`, the daemon and `recover`. */
import { readFile, readlink, stat } from 'node:fs/promises';
import { uptime } from 'node:os';
import { basename, join } from 'node:path';
import { type DataPaths, inspectDataDir, walDirectoryOf } from '../../data-dir/data-dir.ts';
import { type DatabaseFacts, readDatabaseFacts } from '../../data-dir/database-facts.ts';
import { findLockHolder } from '../../data-dir/in-use.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { asError } from '../../errors.ts';
import { type LastRun, lastRunOf } from '../../etcd/log/diagnosis.ts';
import type { StoredMember } from '../../mvcc/members.ts';
import { readText } from '../../platform/instances/files.ts';
import { listProcesses } from '../../platform/instances/processes.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { logFilesOf, readPodLog, withLogFiles } from '../../platform/service/logs.ts';
import { locateManifest } from '../../platform/service/static-pods.ts';
import { readJournal } from '../../platform/service/systemd.ts';
import { readStartFacts } from '../../platform/start/facts.ts';
import { findStartObstacles } from '../../platform/start/obstacles.ts';
import { runTool } from '../../platform/start/tools.ts';
import { traceMembers } from '../../restore/from-member/member-traces.ts';
import { isErrno } from '../../util/errno.ts';
import { isRoot } from '../../util/links.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { orAbort, wait } from '../../util/waiting.ts';
import { causeOf } from './cause.ts';
import { quorumText } from './fixes.ts';
import { isHttp, probeHttp, probeOthers, votersInSettings, type PeerOptions } from './peers.ts';
import { findHold } from './recoveries.ts';
import type { Cause, DiskFacts, HostFacts, Peers, PodFacts } from './types.ts';

export interface Diagnosis {
  /** Undefined if the member serves clients, or if this user cannot tell whether it runs. */
  readonly cause: Cause | undefined;
  /** What could not be seen, and why. */
  readonly gaps: readonly string[];
  readonly others: { readonly haveQuorum: boolean; readonly text: string };
}

/**
 * Examines a member of this host within ten seconds, and changes nothing. It does not read the journal of `recover`:
 * a member that a recovery keeps stopped has the cause `etcd-held`.
 * @throws only when the signal aborts
 */
export async function diagnoseHost(
  instance: EtcdInstance,
  signal: AbortSignal,
  options: PeerOptions = { keyPrefix: '/etcd-warden/' },
): Promise<Diagnosis> {
  const facts = await gatherHostFacts(instance, options, signal);
  const isServing = facts.process !== undefined && facts.port === 'responds';
  return {
    cause: causeOf(facts),
    gaps: isServing ? [] : facts.gaps,
    others: { haveQuorum: facts.peers.haveQuorum, text: quorumText(facts.peers) },
  };
}

// Gathers the facts about a member on this host. Changes nothing. A part that fails or is late becomes a gap.

/** Finding the member and deciding must fit into ten seconds too. */
const GATHER_TIMEOUT_MS = 8_000;
const DISK_TIMEOUT_MS = 4_000;
/** Shorter, so that a long raft log does not look like a disk that hangs. */
const TRACE_TIMEOUT_MS = 3_000;
/** In a restart loop, a process exists for a moment. */
const STAYS_UP_MS = 1_500;
const CLOCK_TICK_MS = 10;
const NO_PEERS: Peers = { others: [], haveQuorum: false, knowMember: undefined, successor: undefined };
/** The name in the kubelet's settings and of the process, and the unit. The last one is the default. */
const RUNTIMES = [
  ['crio', 'crio'],
  ['cri-dockerd', 'cri-docker'],
  ['containerd', 'containerd'],
] as const;

/** @throws only when the signal aborts */
async function gatherHostFacts(instance: EtcdInstance, options: PeerOptions, caller: AbortSignal): Promise<HostFacts> {
  const gaps: string[] = [];
  const facts = await withTimeout(GATHER_TIMEOUT_MS, caller, async (signal) => {
    const attempt = <T>(what: string, work: Promise<T> | undefined): Promise<T | undefined> =>
      orAbort(work, signal).catch((error: unknown) => void gaps.push(`${what}: ${asError(error).message}`));
    const { platform, unit, next, effective } = instance;
    const database = attempt('the member list', effective.readAt && readDatabaseFacts(effective.readAt.dataDir, signal));
    const members = database.then((found) => readMembers(instance, found, signal));
    const diskAsFound = attempt('the data directory', effective.readAt && readDisk(effective.readAt, database, signal));
    const observed = attempt('the process', observeProcess(instance, signal));
    const disk = observed.then((seen) => {
      const hasExited = instance.pid !== undefined && seen !== undefined && seen.process === undefined;
      return hasExited ? attempt('the data directory', readDiskAfterExit(instance, database, signal)) : diskAsFound;
    });
    const [hold, unitState, pod, start, peers = NO_PEERS, log, isHostView] = await Promise.all([
      findHold(instance),
      attempt('the unit', platform === 'systemd' ? readUnitState(unit!, signal) : undefined),
      attempt('the kubelet', platform === 'kubeadm' ? readPod(instance, signal) : undefined),
      attempt('its settings and disk', next && readStartFacts({ ...instance, next }, new Date(), signal)),
      attempt(
        'its peers',
        members.then((stored) => probeOthers(instance, stored, options, signal)),
      ),
      // The log comes last, so that it has the exit of a process that was just seen.
      attempt(
        'its log',
        disk.then(() => readLastRun(instance, signal)),
      ),
      sharesMountsWithInit(),
    ]);
    // The daemon's sandbox mounts everything read-only.
    const obstacles = (start === undefined ? [] : findStartObstacles(start)).filter(({ code }) => isHostView || code !== 'disk-read-only');
    const { process, port } = (await observed) ?? { process: undefined, port: 'responds' as const };
    return { instance, process, port, unitState, hold, pod, start, obstacles, disk: await disk, log, peers };
  });
  caller.throwIfAborted();
  if (instance.effective.unknown !== undefined && isRoot()) gaps.push(`the data directory: ${instance.effective.unknown}`);
  if (facts.log === undefined && isRoot()) gaps.push(`the log of ${instance.label}: none was found. \`doctor --log FILE\` reads any log`);
  const unseen = [facts.disk === undefined && 'data directory', facts.log === undefined && 'log'].filter(Boolean);
  const asUser =
    unseen.length === 0 ? [] : [`this user cannot read the ${unseen.join(' or ')} of ${instance.label}: run \`doctor\` as root`];
  return { ...facts, isRoot: isRoot(), gaps: isRoot() ? gaps : asUser };
}

/** @returns an empty list if the disk does not name them in time */
async function readMembers(
  instance: EtcdInstance,
  database: DatabaseFacts | undefined,
  signal: AbortSignal,
): Promise<readonly StoredMember[]> {
  if (database !== undefined && database.members.length > 0) return database.members;
  const paths = instance.effective.readAt;
  if (paths === undefined) return [];
  const trace = () => withTimeout(TRACE_TIMEOUT_MS, signal, (limited) => traceMembers(paths, limited));
  const traced = await withDiskTimeout(paths.dataDir, trace, { signal, timeoutMs: DISK_TIMEOUT_MS }).catch(() => undefined);
  if (traced === undefined) return [];
  const isBetterThanSettings = traced.isCurrent || traced.members.length >= votersInSettings(instance).length;
  return isBetterThanSettings ? traced.members : [];
}

async function observeProcess({ pid, effective }: EtcdInstance, signal: AbortSignal): Promise<Pick<HostFacts, 'process' | 'port'>> {
  const urls = effective.listenClientUrls
    .map((url) => url.replace(/\/\/(?:0\.0\.0\.0|\[::\]):/, '//127.0.0.1:'))
    .filter((url) => isHttp(url));
  const pause = wait(pid === undefined ? 0 : STAYS_UP_MS, signal).catch(() => undefined);
  const responses = await Promise.all(urls.map((url) => probeHttp(url, { insecureSkipVerify: true }, signal)));
  // Even the rejection of a client without a certificate shows that etcd serves.
  const isServing = responses.some((response) => response === 'responds' || response instanceof Error);
  const port = isServing ? 'responds' : responses.includes('silent') ? 'silent' : 'closed';
  if (!isServing) await pause;
  const line = pid === undefined ? '' : await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '');
  // After the name come the state and, as field 22, the start time: see proc_pid_stat(5).
  const [state = '', ...fields] = line.slice(line.lastIndexOf(')') + 2).split(' ');
  if (pid === undefined || state === '' || state === 'Z') return { process: undefined, port };
  return { process: { pid, state, ageMs: uptime() * 1000 - Number(fields[18]) * CLOCK_TICK_MS }, port };
}

/** @returns undefined if systemctl is missing, or does not reach systemd */
async function readUnitState(unit: string, signal: AbortSignal): Promise<string | undefined> {
  return /^[a-z]+$/.exec((await runTool(['systemctl', 'is-active', unit], signal)).stdout.trim())?.[0];
}

/** @returns undefined in a container, which may see the manifest but not the kubelet */
async function readPod({ unit, manifest, next }: EtcdInstance, signal: AbortSignal): Promise<PodFacts | undefined> {
  const files = ['kubeadm-flags.env', 'config.yaml', 'instance-config.yaml'].map((name) => readText(`/var/lib/kubelet/${name}`));
  const [path, processes, ...settings] = await Promise.all([locateManifest(unit!), listProcesses('/', signal), ...files]);
  const [binary, runtime] = RUNTIMES.find(([name]) => settings.join().includes(`${name}.sock`)) ?? RUNTIMES[2];
  const [runtimeState, kubeletState] = await Promise.all([readUnitState(runtime, signal), readUnitState('kubelet', signal)]);
  if (kubeletState === undefined) return undefined;
  const runs = (name: string): boolean => processes.some(({ argv }) => basename(argv[0] ?? '') === name);
  const isRuntimeDown = runtimeState !== 'active' && !runs(binary) && settings.some((text) => text !== undefined);
  const down = isRuntimeDown ? runtime : kubeletState !== 'active' && !runs('kubelet') ? 'kubelet' : undefined;
  const hasFailed = down !== undefined && (isRuntimeDown ? runtimeState : kubeletState) !== 'inactive';
  const lines = hasFailed ? await readJournal(down, undefined, signal) : [];
  return {
    movedTo: path === manifest ? undefined : path,
    isManifestInvalid: next?.settings.length === 0 && (await readText(path ?? '')) !== undefined,
    down: down === undefined ? undefined : { unit: down, error: lines.findLast((line) => /"command failed"|level=fatal/.test(line)) },
  };
}

async function readDisk(paths: DataPaths, database: Promise<DatabaseFacts | undefined>, signal: AbortSignal): Promise<DiskFacts | 'hangs'> {
  const member = join(paths.dataDir, 'member');
  const changed = () => stat(member).then(({ ctimeMs }) => ctimeMs, asError);
  const changedMs = await withDiskTimeout(member, changed, { signal, timeoutMs: DISK_TIMEOUT_MS }).catch(() => undefined);
  if (changedMs === undefined) return 'hangs';
  if (changedMs instanceof Error && !isErrno(changedMs, 'ENOENT')) throw changedMs;
  const [data, lock] = await Promise.all([inspectDataDir(paths, signal), findLockHolder([join(member, 'snap'), walDirectoryOf(paths)])]);
  return { ...data, lock, changedMs: changedMs instanceof Error ? 0 : changedMs, release: (await database)?.release };
}

/**
 * The paths of a process lead through /proc, and look like lost data once it has exited.
 * @returns undefined if this host has no other path to the data
 */
async function readDiskAfterExit(
  { next, effective: { dataDir, walDir } }: EtcdInstance,
  database: Promise<DatabaseFacts | undefined>,
  signal: AbortSignal,
): Promise<HostFacts['disk']> {
  const paths = next?.readAt ?? (dataDir === undefined ? undefined : { dataDir, walDir });
  const disk = paths && (await readDisk(paths, database, signal));
  // In a restart loop, the next process of this member can already hold the lock.
  return typeof disk === 'object' ? { ...disk, lock: undefined } : disk;
}

/** @returns undefined if no log was found, or if etcd logs to a file that cannot be read */
async function readLastRun(instance: EtcdInstance, signal: AbortSignal): Promise<LastRun | undefined> {
  const { platform, unit, manifest, next = instance.effective } = instance;
  const { rancher } = PLATFORM_TABLE[platform];
  const podText = platform === 'rke2' ? 'metadata: { namespace: kube-system, name: etcd }' : manifest && (await readText(manifest));
  const service = platform === 'systemd' ? unit : rancher?.unit;
  const [inJournal = [], inPod, inContainer] = await Promise.all([
    service === undefined ? undefined : readJournal(service, undefined, signal),
    podText === undefined ? undefined : readPodLog(podText),
    platform === 'docker' ? runTool(['docker', 'logs', '--tail', '400', '--', unit!], signal) : undefined,
  ]);
  const ofService = inPod?.lines ?? (inContainer?.code === 0 ? inContainer.stderr.split('\n') : inJournal);
  const { lines, isUnread } = await withLogFiles(ofService, logFilesOf({ ...instance, next }), signal);
  if (isUnread) return undefined;
  return lines.some(Boolean) ? lastRunOf(lines, Date.now()) : undefined;
}

async function sharesMountsWithInit(): Promise<boolean> {
  const [own, init] = await Promise.all(['self', '1'].map((pid) => readlink(`/proc/${pid}/ns/mnt`).catch(() => pid)));
  return own === init;
}
