/** Controls etcd and its clients on this host, whichever platform runs them. */
import { once } from 'node:events';
import { readFile, rm } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { writeEdit } from '../../data-dir/files.ts';
import { WardenError } from '../../errors.ts';
import { parseEndpoint } from '../../etcd/transport/endpoint.ts';
import type { LocalService } from '../../member/replace/step-context.ts';
import { isGeneric } from '../../platform/instances/match.ts';
import type { Launch } from '../../platform/instances/types.ts';
import { startUnits, stopUnits } from '../../platform/service/control-plane-units.ts';
import { containerService } from '../../platform/service/docker.ts';
import { type Operator, operatorService } from '../../platform/service/operator.ts';
import { applyEdits, tryEdits } from '../../platform/service/edits.ts';
import { membershipChanges, type SettingChange } from '../../platform/service/settings-text.ts';
import { listenPeerUrlOf, startWatched, waitUntilServing } from '../../platform/service/start.ts';
import { findPodsObstacle, startPods, staticPodService, stopControlPlane } from '../../platform/service/static-pods.ts';
import { holdPathOf, unitService } from '../../platform/service/systemd.ts';
import type { EtcdService } from '../../platform/service/types.ts';
import { settingOf } from '../../platform/settings.ts';
import { runHostCommand } from '../../platform/start/tools.ts';
import { ignoreErrno } from '../../util/errno.ts';
import { accessAt, type MemberAccess, type RecoverContext } from '../context.ts';
import { type Journal, keepOriginal, saveJournal } from '../journal.ts';
import type { LocalMember } from './types.ts';

export { START_TIMEOUT_MS } from '../../platform/service/start.ts';

/** For callers that only read. */
const NO_OPERATOR: Operator = { print: () => undefined, progress: () => undefined, waitMs: 0 };

/** @param operator needed to stop and start etcd */
export function serviceOf(member: LocalMember, operator = NO_OPERATOR): EtcdService {
  const { platform, label, unit, dataDir, pod, operated, etcdVersion } = member;
  if (pod !== undefined) return pod.service;
  if (operated !== undefined) {
    const etcd = { label, launch: operated.launch, hasOwnNetwork: operated.network !== undefined };
    const service = platform === 'docker' ? containerService(unit, etcd, operator) : operatorService(etcd, operator);
    return { ...service, readVersion: () => Promise.resolve(etcdVersion) };
  }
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
export async function startAndWait(member: LocalMember, url: string, context: RecoverContext): Promise<void> {
  const { signal } = context;
  const service = serviceOf(member, context);
  await waitUntilServing(service, url, await startWatched(service, signal), signal);
}

/**
 * Starts a member that may get no quorum, or whose data may be damaged, and waits until it has loaded its data.
 * @returns why it has exited again
 */
export async function tryStart(member: LocalMember, context: RecoverContext): Promise<string | undefined> {
  const url = peerPortUrlOf(member, await serviceOf(member).readLaunch(context.signal));
  try {
    await startAndWait(member, url, context);
    return undefined;
  } catch (error) {
    if (error instanceof WardenError && error.code === 'surprise') return error.message;
    throw error;
  }
}

/** Whether `listen-peer-urls` shows where this host reaches the peer port. */
export function knowsPeerListener({ operated }: LocalMember): boolean {
  return operated === undefined || (operated.network === undefined && operated.launch.complete);
}

/** A container that keeps its peer port to itself has no peers, so its client port responds too. */
function peerPortUrlOf(member: LocalMember, launch: Launch): string {
  if (knowsPeerListener(member)) return listenPeerUrlOf(launch);
  return member.peerUrls.find((url) => member.operated?.network === undefined || !isGeneric(url)) ?? member.localUrl;
}

/**
 * Stops an etcd that a supervisor or a reboot has started since its stop. Units and static pods are held instead.
 * @returns whether it had started
 */
export async function stopIfRestarted(member: LocalMember, context: RecoverContext): Promise<boolean> {
  const service = serviceOf(member, context);
  if (member.operated === undefined || !(await service.isStarted(context.signal))) return false;
  context.print(`\n${member.label} was started too early, and has to stop again.`);
  await service.stop(context.signal);
  return true;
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
export function managerOf(journal: Journal, operator: Operator): LocalService {
  return { ...serviceOf(journal.member, operator), keepOriginal: (path) => keepOriginal(journal, path) };
}

/** The member list is not known yet, so this tries a list that differs from any present one. */
export async function checkJoinEdits(member: LocalMember, signal: AbortSignal): Promise<string[]> {
  return checkEdits(member, await readMembershipChanges(member, `${alone(member)},other=http://other.invalid:2380`, signal), signal);
}

// Runs the new member at a client address that no client knows, so that it is verified before anything is written to it.

/** The second serves the same API over HTTP, if it is set. */
const LISTEN_FLAGS = ['listen-client-urls', 'listen-client-http-urls'];

/** The first change has the private URL. It keeps the scheme, so clients still need their certificates. */
export async function readPrivateChanges(member: LocalMember, signal: AbortSignal): Promise<SettingChange[]> {
  const launch = await serviceOf(member).readLaunch(signal);
  const local = parseEndpoint(member.localUrl, false);
  const host = local.host === '::1' ? local.host : '127.0.0.1';
  const flags = LISTEN_FLAGS.filter((flag, index) => index === 0 || Boolean(settingOf(launch, flag)));
  const servers = flags.map(() => createServer().listen(0, host));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  const base = `${local.secure ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}`;
  // With listen-client-urls, etcd no longer has a default for the advertised URLs.
  const advertised = settingOf(launch, 'advertise-client-urls')
    ? []
    : [{ flag: 'advertise-client-urls', value: launch.clientUrls.join(',') }];
  return [...flags.map((flag, index) => ({ flag, value: `${base}:${ports[index]}` })), ...advertised];
}

/** etcd must be stopped. @returns the access to the private address */
export async function enterPrivateAddress(journal: Journal, context: RecoverContext): Promise<MemberAccess> {
  const { member } = journal;
  const { signal } = context;
  await leavePrivateAddress(journal, signal);
  const changes = await readPrivateChanges(member, signal);
  const edits = await serviceOf(member).planEdits(changes, signal);
  journal.temporary = await Promise.all(edits.map(async (edit) => ({ ...edit, before: await readIfThere(edit.path) })));
  await saveJournal(journal);
  for (const edit of edits) await writeEdit(edit, signal);
  const access = accessAt(context, changes[0]!.value!);
  const local = parseEndpoint(member.localUrl, false);
  // The certificate names the usual address, which need not be the loopback address.
  return local.secure ? { ...access, tls: { ...access.tls, serverName: access.tls?.serverName ?? local.host } } : access;
}

/** etcd must be stopped. */
export async function leavePrivateAddress(journal: Journal, signal: AbortSignal): Promise<void> {
  if (journal.temporary === undefined) return;
  for (const { path, text, before } of journal.temporary) {
    const now = await readIfThere(path);
    if (now === undefined || now === before) continue;
    if (now !== text) await writeEdit({ path, text: withLinesOf(before ?? '', text, now) }, signal);
    else if (before === undefined) await rm(path);
    else await writeEdit({ path, text: before }, signal);
  }
  await reloadUnits(journal.member, signal);
  journal.temporary = undefined;
  await saveJournal(journal);
}

/** Takes back only the temporary lines, because an operator has edited the file since, perhaps to make etcd start. Pure. */
export function withLinesOf(before: string, temporary: string, now: string): string {
  const [original, written] = [before.split('\n'), temporary.split('\n')];
  const replaced = original.filter((line) => !written.includes(line));
  const added = written.filter((line) => !original.includes(line));
  return now
    .split('\n')
    .flatMap((line) => (added.includes(line) ? (replaced[added.indexOf(line)] ?? []) : line))
    .join('\n');
}

function readIfThere(path: string): Promise<string | undefined> {
  return readFile(path, 'utf8').catch(ignoreErrno('ENOENT'));
}
