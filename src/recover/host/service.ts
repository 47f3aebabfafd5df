/** Controls etcd and its clients on this host, whichever platform runs them. */
import { WardenError } from '../../errors.ts';
import type { LocalService } from '../../member/replace/step-context.ts';
import { startUnits, stopUnits } from '../../platform/service/control-plane-units.ts';
import { applyEdits, tryEdits } from '../../platform/service/edits.ts';
import { runHostCommand } from '../../platform/start/tools.ts';
import { membershipChanges, type SettingChange } from '../../platform/service/settings-text.ts';
import { listenPeerUrlOf, startWatched, waitUntilServing } from '../../platform/service/start.ts';
import { findPodsObstacle, startPods, staticPodService, stopControlPlane } from '../../platform/service/static-pods.ts';
import { holdPathOf, unitService } from '../../platform/service/systemd.ts';
import type { EtcdService } from '../../platform/service/types.ts';
import { type Journal, keepOriginal } from '../journal.ts';
import type { LocalMember } from './types.ts';

export { START_TIMEOUT_MS } from '../../platform/service/start.ts';

export function serviceOf(member: LocalMember): EtcdService {
  const { platform, unit, dataDir, pod } = member;
  if (pod !== undefined) return pod.service;
  if (platform === 'systemd') return unitService(unit);
  // Without an API server, a pod stops only with the kubelet.
  return { ...staticPodService(unit, dataDir), findObstacle: (signal) => findPodsObstacle([unit], signal) };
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
export function checkEdits(member: LocalMember, changes: readonly SettingChange[], signal: AbortSignal): Promise<string[]> {
  return tryEdits(serviceOf(member), changes, signal, member.platform === 'systemd' ? [holdPathOf(member.unit)] : []);
}

/** etcd must be stopped. @returns the files that were changed */
export async function configure(journal: Journal, initialCluster: string, signal: AbortSignal): Promise<string[]> {
  const changes = await readMembershipChanges(journal.member, initialCluster, signal);
  return applyEdits(serviceOf(journal.member), changes, (path) => keepOriginal(journal, path), signal);
}

export async function reloadUnits(member: LocalMember, signal: AbortSignal): Promise<void> {
  await serviceOf(member).reload?.(signal);
}

/** @throws WardenError with the last error of etcd */
export async function startAndWait(member: LocalMember, url: string, signal: AbortSignal): Promise<void> {
  const service = serviceOf(member);
  await waitUntilServing(service, url, await startWatched(service, signal), signal);
}

/**
 * Starts a member that may get no quorum, or whose data may be damaged, and waits until it has loaded its data.
 * @returns why it has exited again
 */
export async function tryStart(member: LocalMember, signal: AbortSignal): Promise<string | undefined> {
  const url = listenPeerUrlOf(await serviceOf(member).readLaunch(signal));
  try {
    await startAndWait(member, url, signal);
    return undefined;
  } catch (error) {
    if (error instanceof WardenError && error.code === 'surprise') return error.message;
    throw error;
  }
}

/** The dependents of a unit stop with it. */
export async function stopClients({ pods, units = [] }: LocalMember, signal: AbortSignal): Promise<void> {
  if (units.length > 0) await stopUnits(units, signal);
  if (pods.length > 0) await stopControlPlane(pods, signal);
}

export async function startClients({ pods, units = [], dependents }: LocalMember, signal: AbortSignal): Promise<void> {
  await startUnits(units, signal);
  if (pods.length > 0) await startPods(pods, signal);
  if (dependents.length > 0) await runHostCommand('systemctl', ['start', '--no-block', ...dependents], signal);
}

/** Lets a member replacement stop, configure and start the member. */
export function managerOf(journal: Journal): LocalService {
  return { ...serviceOf(journal.member), keepOriginal: (path) => keepOriginal(journal, path) };
}

/** The member list is not known yet, so this tries a list that differs from any present one. */
export async function checkJoinEdits(member: LocalMember, signal: AbortSignal): Promise<string[]> {
  return checkEdits(member, await readMembershipChanges(member, `${alone(member)},other=http://other.invalid:2380`, signal), signal);
}
