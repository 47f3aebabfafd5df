/**
 * Stops and starts static pods without an API server. A kubelet that has not reached one since its start stops no pod
 * (`deletePod` in pkg/kubelet/kubelet.go), and restarts a container that is killed. So the kubelet is stopped while the
 * manifests are moved out and the processes are ended. Other pods keep running meanwhile.
 */
import { readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { asError, WardenError } from '../../errors.ts';
import { exists, moveFile } from '../../local-data/files.ts';
import { runCommand } from '../../member/replace/local/run-command.ts';
import { staticPodManager } from '../../member/replace/local/static-pod-manager.ts';
import { isInOwnNetwork } from '../../platform/instances/endpoints.ts';
import { isSameFile } from '../../platform/instances/files.ts';
import { listRunningInstances } from '../../platform/instances/list.ts';
import { commandOf, HELD, parsePod, readPodLaunches } from '../../platform/instances/pods.ts';
import { listProcesses } from '../../platform/instances/processes.ts';
import type { Launch } from '../../platform/instances/types.ts';
import { givenSettings, valueOf } from '../../platform/settings.ts';
import { IDENTIFYING_FLAGS, MANIFESTS, PARKED } from '../../platform/static-pods.ts';
import { syncDirectory } from '../../store/local/directories.ts';
import { wait } from '../../util/waiting.ts';
import { cannotSetError, isApplied, withPodFlag } from './settings-text.ts';
import type { EtcdService, LocalMember } from './types.ts';

export const CONTROL_PLANE = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const;

/** Without etcd, an API server would drain its requests for over a minute. It keeps no state. */
const CONTROL_PLANE_GRACE_MS = 2_000;
/** etcd hands over its leadership first. Its WAL makes a kill safe. */
const ETCD_GRACE_MS = 10_000;
/** The container runtime may still be starting a container for the stopped kubelet. */
const QUIET_MS = 1_000;
const EXIT_TIMEOUT_MS = 120_000;
const POLL_MS = 100;

export function manifestOf(pod: string): string {
  return join(MANIFESTS, `${pod}.yaml`);
}

/** Returns where the manifest is while its pod is stopped. */
export function heldPathOf(pod: string): string {
  return join(dirname(MANIFESTS), `${pod}.yaml${HELD}`);
}

/** Also finds a manifest that a restore plan has moved out. */
export async function locateManifest(pod: string): Promise<string | undefined> {
  for (const path of [manifestOf(pod), heldPathOf(pod), join(PARKED, `${pod}.yaml`)]) if (await exists(path)) return path;
  return undefined;
}

async function readManifest(pod: string): Promise<{ readonly path: string; readonly text: string }> {
  const path = await locateManifest(pod);
  if (path === undefined) throw new WardenError('refused', `${manifestOf(pod)} is missing`);
  return { path, text: await readFile(path, 'utf8') };
}

export async function findPodsObstacle(pods: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  for (const pod of pods) {
    const isAway = [undefined, join(PARKED, `${pod}.yaml`)].includes(await locateManifest(pod));
    const obstacle = isAway ? undefined : await staticPodManager(manifestOf(pod)).findObstacle(signal);
    if (obstacle !== undefined) return obstacle;
  }
  if (pods.length === 0) return undefined;
  // A disabled unit exits with 1.
  const state = await runCommand('systemctl', ['is-enabled', 'kubelet'], signal, [1]).catch(asError);
  if (state instanceof Error) return `systemctl cannot control the kubelet (${state.message})`;
  return ['', 'masked', 'not-found'].includes(state.trim()) ? 'systemd has no usable kubelet.service' : undefined;
}

export async function controlKubelet(verb: 'start' | 'stop' | 'restart', signal: AbortSignal): Promise<void> {
  await runCommand('systemctl', [verb, 'kubelet'], signal);
}

async function moveManifests(pods: readonly string[], pathOf: (pod: string) => string): Promise<void> {
  for (const pod of pods) {
    const from = await locateManifest(pod);
    if (from !== undefined && from !== pathOf(pod)) await moveFile(from, pathOf(pod));
  }
  for (const directory of [MANIFESTS, dirname(MANIFESTS)]) await syncDirectory(directory);
}

async function stopPods(pods: readonly string[], findPids: () => Promise<number[]>, graceMs: number, signal: AbortSignal): Promise<void> {
  await controlKubelet('stop', signal);
  try {
    await moveManifests(pods, heldPathOf);
    const signaledMs = new Map<number, number>();
    const startedMs = performance.now();
    for (let pids = await findPids(); pids.length > 0 || performance.now() - startedMs < QUIET_MS; pids = await findPids()) {
      const nowMs = performance.now();
      if (nowMs - startedMs > EXIT_TIMEOUT_MS)
        throw new WardenError('timeout', `process ${pids.join(', ')} of ${pods.join(', ')} has not exited, even after SIGKILL`, {
          hint: 'its disk may hang: reboot this host, then run the same command again',
        });
      for (const pid of pids) {
        if (!signaledMs.has(pid)) sendSignal(pid, 'SIGTERM');
        else if (nowMs - signaledMs.get(pid)! > graceMs) sendSignal(pid, 'SIGKILL');
        signaledMs.set(pid, signaledMs.get(pid) ?? nowMs);
      }
      await wait(POLL_MS, signal);
    }
  } finally {
    await controlKubelet('start', new AbortController().signal);
  }
}

function sendSignal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

export async function startPods(pods: readonly string[], signal: AbortSignal): Promise<void> {
  await moveManifests(pods, manifestOf);
  await controlKubelet('start', signal);
}

/** Ends only processes in the host's network that have the identifying flag of their manifest. */
export async function stopControlPlane(pods: readonly string[], signal: AbortSignal): Promise<void> {
  const identify = (pod: string, argv: readonly string[]): string | undefined =>
    basename(argv[0] ?? '') === pod
      ? `${pod} ${valueOf({ settings: givenSettings(argv, []) }, IDENTIFYING_FLAGS[pod as (typeof CONTROL_PLANE)[number]])}`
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
    return found.filter((_, index) => isOwn[index]).map(({ pid }) => pid);
  };
  await stopPods(pods, findPids, CONTROL_PLANE_GRACE_MS, signal);
}

export function staticPodService({ unit, dataDir }: Pick<LocalMember, 'unit' | 'dataDir'>): EtcdService {
  const manager = staticPodManager(manifestOf(unit));
  async function launchIn(text: string): Promise<Launch> {
    const [launch, another] = await readPodLaunches(text, '/');
    if (launch !== undefined && another === undefined) return launch;
    throw new WardenError('refused', `${manifestOf(unit)} does not have exactly one container that runs etcd`);
  }
  async function findPids(signal: AbortSignal): Promise<number[]> {
    const running = await listRunningInstances(signal);
    const isOwn = await Promise.all(running.map(async ({ effective: own }) => own.dataDir && isSameFile('/', own.dataDir, dataDir)));
    return running.flatMap(({ pid }, index) => (isOwn[index] === true && pid !== undefined ? [pid] : []));
  }
  return {
    commands: manager.commands,
    findObstacle: (signal) => findPodsObstacle([unit], signal),
    isStarted: () => exists(manifestOf(unit)),
    readLaunch: async () => launchIn((await readManifest(unit)).text),
    async planEdits(changes) {
      const { path, text: before } = await readManifest(unit);
      const text = changes.reduce(withPodFlag, before);
      const launch = await launchIn(text);
      const failed = changes.find((change) => !isApplied(launch, change));
      if (failed !== undefined) throw cannotSetError(manifestOf(unit), failed);
      return text === before ? [] : [{ path, text }];
    },
    stop: (signal) => stopPods([unit], () => findPids(signal), ETCD_GRACE_MS, signal),
    start: (signal) => startPods([unit], signal),
    // The kubelet would start a manifest at once.
    release: () => Promise.resolve(),
    readLog: (signal) => manager.readLog(signal),
  };
}
