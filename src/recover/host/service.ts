/** Controls etcd and its clients on this host, whichever platform runs them. */
import { dirname } from 'node:path';
import { WardenError } from '../../errors.ts';
import { probePort } from '../../etcd/cluster/port-state.ts';
import { exists, findWriteObstacle } from '../../local-data/files.ts';
import { symptomsOfLog } from '../../member/replace/diagnose.ts';
import { runCommand } from '../../member/replace/local/run-command.ts';
import type { ServiceManager } from '../../member/replace/local/service-manager.ts';
import { startConfig } from '../../member/replace/manifest/start-config.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { createDirectories } from '../../platform/start/create-directories.ts';
import { formatDurationShort } from '../../util/units.ts';
import { wait } from '../../util/waiting.ts';
import { type Journal, keepOriginal, writeEdit } from '../journal.ts';
import { membershipChanges, type SettingChange } from './settings-text.ts';
import { startPods, staticPodService, stopControlPlane } from './static-pods.ts';
import { unitService } from './systemd.ts';
import type { EtcdService, LocalMember } from './types.ts';

/** etcd reads its entire database before it listens. */
export const START_TIMEOUT_MS = 10 * 60_000;
const POLL_MS = 100;

export function serviceOf(member: LocalMember): EtcdService {
  return member.platform === 'kubeadm' ? staticPodService(member) : unitService(member.unit);
}

/** Returns the changes that make the member start only as a member of this cluster. */
export async function readMembershipChanges(member: LocalMember, initialCluster: string, signal: AbortSignal): Promise<SettingChange[]> {
  return membershipChanges(member.peerUrls, initialCluster, await serviceOf(member).readLaunch(signal));
}

export function alone({ name, peerUrls }: LocalMember): string {
  return peerUrls.map((url) => `${name}=${url}`).join(',');
}

/**
 * Tries the edits without writing them.
 * @returns the files that would change
 * @throws WardenError `refused`
 */
export async function checkEdits(member: LocalMember, changes: readonly SettingChange[], signal: AbortSignal): Promise<string[]> {
  const paths = (await serviceOf(member).planEdits(changes, signal)).map(({ path }) => path);
  for (const path of [...paths, ...(member.platform === 'systemd' ? ['/etc/systemd/system/.'] : [])]) {
    const directory = (await exists(dirname(path))) ? dirname(path) : dirname(dirname(path));
    const reason = await findWriteObstacle(directory);
    if (reason !== undefined)
      throw new WardenError('refused', `cannot change the settings of ${member.label}: ${directory} is not writable (${reason})`, {
        hint: 'make it writable, or follow `etcd-warden restore --latest --plan`',
      });
  }
  return paths;
}

/** etcd must be stopped. @returns the files that were changed */
export async function configure(journal: Journal, initialCluster: string, signal: AbortSignal): Promise<string[]> {
  const service = serviceOf(journal.member);
  const edits = await service.planEdits(await readMembershipChanges(journal.member, initialCluster, signal), signal);
  for (const edit of edits) {
    await keepOriginal(journal, edit.path);
    await writeEdit(edit, signal);
  }
  await reloadUnits(journal.member, signal);
  return edits.map(({ path }) => path);
}

export async function reloadUnits({ platform }: LocalMember, signal: AbortSignal): Promise<void> {
  if (platform === 'systemd') await runCommand('systemctl', ['daemon-reload'], signal);
}

/** @throws WardenError with what the log of etcd shows */
export async function startAndWait(member: LocalMember, url: string, signal: AbortSignal): Promise<void> {
  const service = serviceOf(member);
  await service.start(signal);
  const startedMs = performance.now();
  for (let polls = 1; (await probePort(url, signal)) !== 'open'; polls++) {
    const isLate = performance.now() - startedMs > START_TIMEOUT_MS;
    if (isLate || (polls % 20 === 0 && !(await service.isStarted(signal)))) {
      const why = symptomsOfLog(await service.readLog(signal)).map(({ message }) => message);
      const what = isLate ? `does not listen at ${url} after ${formatDurationShort(START_TIMEOUT_MS)}` : 'has exited';
      throw new WardenError(isLate ? 'timeout' : 'surprise', [`the etcd of ${member.label} ${what}`, ...why].join('; '), {
        hint: `read its log with \`${PLATFORM_TABLE[member.platform].log(member.unit)}\`, then run the same command again`,
      });
    }
    await wait(POLL_MS, signal);
  }
}

/** The dependents of a unit stop with it. */
export async function stopClients({ pods }: LocalMember, signal: AbortSignal): Promise<void> {
  if (pods.length > 0) await stopControlPlane(pods, signal);
}

export async function startClients({ pods, dependents }: LocalMember, signal: AbortSignal): Promise<void> {
  if (pods.length > 0) await startPods(pods, signal);
  if (dependents.length > 0) await runCommand('systemctl', ['start', '--no-block', ...dependents], signal);
}

/** Lets a member replacement stop, configure and start the member. */
export function managerOf(journal: Journal): ServiceManager {
  const { member } = journal;
  const service = serviceOf(member);
  return {
    name: member.label,
    commands: service.commands,
    isRunning: (signal) => service.isStarted(signal),
    findObstacle: (signal) => service.findObstacle(signal),
    stop: (signal) => service.stop(signal),
    readConfig: async (signal) => startConfig(member.label, await service.readLaunch(signal)),
    async tryEdit(signal) {
      await checkJoinEdits(member, signal);
      return 'complete';
    },
    configure: async ({ initialCluster }, signal) => void (await configure(journal, initialCluster, signal)),
    setExisting: () => Promise.resolve(undefined),
    async start(signal) {
      if (member.platform === 'systemd') await createDirectories(`${member.unit}.service`, member, signal);
      await service.start(signal);
    },
    readLog: (signal) => service.readLog(signal),
  };
}

/** The member list is not known yet, so this tries a list that differs from any present one. */
export async function checkJoinEdits(member: LocalMember, signal: AbortSignal): Promise<string[]> {
  return checkEdits(member, await readMembershipChanges(member, `${alone(member)},other=http://other.invalid:2380`, signal), signal);
}
