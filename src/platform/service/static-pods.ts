/**
 * Stops and starts static pods without an API server. A kubelet that has not reached one since its start stops no pod
 * (`deletePod` in pkg/kubelet/kubelet.go), and restarts a container that is killed. So the kubelet is stopped while the
 * manifests are moved out and the processes are ended. Other pods keep running meanwhile.
 */
import { readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { asError, WardenError } from '../../errors.ts';
import { exists, findWriteObstacle, moveFile } from '../../data-dir/files.ts';
import { syncDirectory } from '../../disk/directories.ts';
import { wait } from '../../util/waiting.ts';
import { isInOwnNetwork } from '../instances/endpoints.ts';
import { isSameFile } from '../instances/files.ts';
import { listRunningInstances } from '../instances/list.ts';
import { commandOf, describeCopies, findCopiedManifests, parsePod, readManifestDirectory, readPodLaunches } from '../instances/pods.ts';
import { listProcesses } from '../instances/processes.ts';
import type { EtcdInstance, Launch } from '../instances/types.ts';
import { serviceCommands } from '../platform-table.ts';
import { givenSettings, settingOf } from '../settings.ts';
import { versionOfImage } from '../start/version.ts';
import { type CONTROL_PLANE, heldPathOf, IDENTIFYING_FLAGS, manifestPathOf, MANIFESTS, POD_LOG } from '../static-pods.ts';
import { isErrno } from '../../util/errno.ts';
import { differingFlagsOf } from './edits.ts';
import { type LogTail, readPodLog, withLogFiles } from './logs.ts';
import { runHostCommand } from '../start/tools.ts';
import { cannotSetError, isApplied, withPodFlag } from './settings-text.ts';
import type { EtcdService } from './types.ts';

/** Without etcd, an API server would drain its requests for over a minute. It keeps no state. */
export const CONTROL_PLANE_GRACE_MS = 500;
/** etcd hands over its leadership first. Its WAL makes a kill safe. */
const ETCD_GRACE_MS = 10_000;
/** The container runtime may still be starting a container for the stopped kubelet, unless that pod's container runs. */
const QUIET_MS = 1_000;
const EXIT_TIMEOUT_MS = 120_000;
const POLL_MS = 100;
/** A container without a process has ended if its log has been quiet for this long. An empty log precedes the process. */
const EXITED_AFTER_MS = { logged: 2_000, empty: 20_000 };

/** @param pod here and below, as for {@link manifestPathOf} */
export async function locateManifest(pod: string): Promise<string | undefined> {
  for (const path of [manifestPathOf(pod), heldPathOf(pod)]) if (await exists(path)) return path;
  return undefined;
}

async function readManifest(pod: string): Promise<{ readonly path: string; readonly text: string }> {
  const path = await locateManifest(pod);
  if (path === undefined) throw new WardenError('refused', `${manifestPathOf(pod)} is missing`);
  const text = await readFile(path, 'utf8').catch((error: Error) => {
    throw new WardenError('disk-failed', `cannot read ${path}: ${error.message}`, { hint: 'run this command as root', cause: error });
  });
  return { path, text };
}

async function findMoveObstacle(pod: string): Promise<string | undefined> {
  const [manifest, held] = [manifestPathOf(pod), heldPathOf(pod)];
  const [copied] = await findCopiedManifests([pod]);
  if (copied !== undefined) return `${describeCopies(manifest, copied.copies)}: move it out of ${dirname(manifest)}`;
  if (!(await exists(manifest))) return undefined;
  if (await exists(held)) return `both ${manifest} and ${held} exist: compare them, and remove the wrong one`;
  for (const directory of [dirname(manifest), dirname(held)]) {
    const reason = await findWriteObstacle(directory);
    if (reason !== undefined)
      return `${manifest} cannot be moved out of its directory to stop etcd: ${directory} is not writable (${reason})`;
  }
  return undefined;
}

async function findKubeletObstacle(signal: AbortSignal): Promise<string | undefined> {
  // A disabled unit exits with 1.
  const state = await runHostCommand('systemctl', ['is-enabled', 'kubelet'], signal, [1]).catch(asError);
  signal.throwIfAborted();
  if (state instanceof Error) return `systemctl cannot control the kubelet (${state.message})`;
  return ['', 'masked', 'not-found'].includes(state.trim()) ? 'systemd has no usable kubelet.service' : undefined;
}

/** Returns why these pods could not be stopped without an API server. */
export async function findPodsObstacle(pods: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  const obstacles = await Promise.all(pods.map(findMoveObstacle));
  return pods.length === 0 ? undefined : (obstacles.find(Boolean) ?? findKubeletObstacle(signal));
}

/** Whether kubelet.service runs these pods. Any other kubelet is left to notice that a manifest has moved. */
async function hasKubeletUnit(pods: readonly string[], signal: AbortSignal): Promise<boolean> {
  const directories = [MANIFESTS, await readManifestDirectory('/')];
  return pods.every((pod) => directories.includes(dirname(manifestPathOf(pod)))) && (await findKubeletObstacle(signal)) === undefined;
}

export async function controlKubelet(verb: 'start' | 'stop' | 'restart', signal: AbortSignal): Promise<void> {
  await runHostCommand('systemctl', [verb, 'kubelet'], signal);
}

async function moveManifests(pods: readonly string[], pathOf: (pod: string) => string): Promise<void> {
  for (const pod of pods) {
    const from = await locateManifest(pod);
    if (from === undefined || from === pathOf(pod)) continue;
    await moveFile(from, pathOf(pod));
    for (const path of [from, pathOf(pod)]) await syncDirectory(dirname(path));
  }
}

async function stopPods(pods: readonly string[], findPids: () => Promise<number[]>, graceMs: number, signal: AbortSignal): Promise<void> {
  const obstacle = (await Promise.all(pods.map(findMoveObstacle))).find(Boolean);
  if (obstacle !== undefined) throw new WardenError('surprise', obstacle);
  const isOurs = await hasKubeletUnit(pods, signal);
  try {
    if (isOurs) await controlKubelet('stop', signal);
    await moveManifests(pods, heldPathOf);
    const signaledMs = new Map<number, number>();
    const startedMs = performance.now();
    const running = await findPids();
    const mayBeStarting = !isOurs || running.length !== pods.length;
    const quietMs = mayBeStarting ? QUIET_MS : 0;
    for (let pids = running; pids.length > 0 || performance.now() - startedMs < quietMs; pids = await findPids()) {
      const nowMs = performance.now();
      if (nowMs - startedMs > EXIT_TIMEOUT_MS) {
        const message = `process ${pids.join(', ')} of ${pods.join(', ')} has not exited${isOurs ? ', even after SIGKILL' : ''}`;
        throw new WardenError('timeout', message, {
          hint: `${isOurs ? 'its disk may hang: reboot this host' : 'restart the kubelet'}, then run the same command again`,
        });
      }
      for (const pid of isOurs ? pids : []) {
        if (!signaledMs.has(pid)) sendSignal(pid, 'SIGTERM');
        else if (nowMs - signaledMs.get(pid)! > graceMs) sendSignal(pid, 'SIGKILL');
        signaledMs.set(pid, signaledMs.get(pid) ?? nowMs);
      }
      await wait(POLL_MS, signal);
    }
  } finally {
    if (isOurs) await controlKubelet('start', new AbortController().signal);
  }
}

function sendSignal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if (!isErrno(error, 'ESRCH')) throw error;
  }
}

export async function startPods(pods: readonly string[], signal: AbortSignal): Promise<void> {
  await moveManifests(pods, manifestPathOf);
  if (await hasKubeletUnit(pods, signal)) await controlKubelet('start', signal);
}

/** Returns the containers of these pods of kubeadm that still run in the host's network, although their manifest is gone. */
export async function listLeftovers(pods: readonly string[], signal: AbortSignal): Promise<{ pod: string; pid: number }[]> {
  const found: { pod: string; pid: number }[] = [];
  for (const { pid, argv } of await listProcesses('/', signal)) {
    const pod = basename(argv[0] ?? '');
    if (!pods.includes(pod) || !argv.some((arg) => arg.includes(`=${dirname(MANIFESTS)}/`))) continue;
    // A unit can have the same command, but it sees the host's files.
    const processRoot = join('/proc', String(pid), 'root');
    const isContainer = !(await isSameFile('/', join(processRoot, 'usr'), '/usr'));
    if (isContainer && (await isInOwnNetwork(pid, '/')) && (await locateManifest(pod)) === undefined) found.push({ pod, pid });
  }
  return found;
}

/** Ends only processes in the host's network that have the identifying flag of their manifest, and leftovers. */
export async function stopControlPlane(pods: readonly string[], signal: AbortSignal): Promise<void> {
  const identify = (pod: string, argv: readonly string[]): string | undefined =>
    basename(argv[0] ?? '') === pod
      ? `${pod} ${settingOf({ settings: givenSettings(argv, []) }, IDENTIFYING_FLAGS[pod as (typeof CONTROL_PLANE)[number]])}`
      : undefined;
  const wanted = new Set<string>();
  for (const pod of pods) {
    const path = await locateManifest(pod);
    const { containers } = await parsePod(path === undefined ? '' : await readFile(path, 'utf8'));
    for (const container of containers) wanted.add(identify(pod, commandOf(container).argv) ?? pod);
  }
  const findPids = async (): Promise<number[]> => {
    const found = (await listProcesses('/', signal)).filter(({ argv }) => pods.some((pod) => wanted.has(identify(pod, argv) ?? '')));
    const isOwn = await Promise.all(found.map(({ pid }) => isInOwnNetwork(pid, '/')));
    return [...found.filter((_, index) => isOwn[index]), ...(await listLeftovers(pods, signal))].map(({ pid }) => pid);
  };
  await stopPods(pods, findPids, CONTROL_PLANE_GRACE_MS, signal);
}

/** @param dataDir identifies the process; defaults to that of the manifest */
export function staticPodService(unit: string, dataDir?: string): EtcdService {
  const manifest = manifestPathOf(unit);
  async function launchIn(text: string): Promise<Launch> {
    const [launch, another] = await readPodLaunches(text, '/');
    if (launch !== undefined && another === undefined) return launch;
    throw new WardenError('refused', `${manifest} does not have exactly one container that runs etcd`);
  }
  const readLaunch = async (): Promise<Launch> => launchIn((await readManifest(unit)).text);
  async function findRunning(signal: AbortSignal): Promise<EtcdInstance[]> {
    const wanted = dataDir ?? (await readLaunch()).dataDir ?? '';
    const running = await listRunningInstances(signal);
    const isOwn = await Promise.all(running.map(async ({ effective: own }) => own.dataDir && isSameFile('/', own.dataDir, wanted)));
    return running.filter((_, index) => isOwn[index] === true);
  }
  const findPids = async (signal: AbortSignal): Promise<number[]> => (await findRunning(signal)).flatMap(({ pid }) => pid ?? []);
  async function findIgnoredSettings(signal: AbortSignal): Promise<string[]> {
    const [process] = await findRunning(signal);
    return process?.running === undefined ? [] : differingFlagsOf(await readLaunch(), process.running);
  }
  async function readLog(signal: AbortSignal, sinceMs = 0): Promise<readonly string[]> {
    const launch = await readLaunch().catch(() => undefined);
    return (await withLogFiles((await readLogSince(sinceMs))?.lines ?? [], launch?.logFiles ?? [], signal, sinceMs)).lines;
  }
  async function readLogSince(sinceMs: number): Promise<LogTail | undefined> {
    const found = await readManifest(unit).catch(() => undefined);
    const log = found && (await readPodLog(found.text));
    return log !== undefined && log.writtenMs >= sinceMs ? log : undefined;
  }
  async function findExit(sinceMs: number, signal: AbortSignal): Promise<string | undefined> {
    if (!(await exists(manifest))) return 'was moved out of its directory';
    if ((await findPids(signal)).length > 0) return undefined;
    const log = await readLogSince(sinceMs);
    const hasEnded = log !== undefined && Date.now() - log.writtenMs > EXITED_AFTER_MS[log.lines.length > 0 ? 'logged' : 'empty'];
    return hasEnded ? 'has exited, and the kubelet keeps restarting it' : undefined;
  }
  const stop = (signal: AbortSignal): Promise<void> => stopPods([unit], () => findPids(signal), ETCD_GRACE_MS, signal);
  return {
    name: `the static pod ${manifest}`,
    commands: { ...serviceCommands('kubeadm', unit), log: POD_LOG },
    findObstacle: () => findMoveObstacle(unit),
    isStarted: () => exists(manifest),
    readLaunch,
    readVersion: async () => versionOfImage((await readLaunch()).image),
    async planEdits(changes) {
      const { path, text: before } = await readManifest(unit);
      const text = changes.reduce(withPodFlag, before);
      const launch = await launchIn(text);
      const failed = changes.find((change) => !isApplied(launch, change));
      if (failed !== undefined) throw cannotSetError(manifest, failed);
      return text === before ? [] : [{ path, text }];
    },
    findHold: async () => ((await exists(manifest)) ? undefined : `${manifest} was moved to ${await locateManifest(unit)}`),
    stop,
    async start(signal) {
      // The kubelet would sit out its back-off, which lasts up to five minutes.
      if ((await exists(manifest)) && (await findExit(0, signal)) !== undefined) await stop(signal);
      await startPods([unit], signal);
    },
    findExit,
    findIgnoredSettings,
    readLog,
  };
}
