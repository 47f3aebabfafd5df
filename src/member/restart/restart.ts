/** Implements `member restart`. */
import { readFile, rm } from 'node:fs/promises';
import type { JobContext } from '../../context.ts';
import { hasData } from '../../data-dir/data-dir.ts';
import { writeEdit } from '../../data-dir/files.ts';
import { usageError, WardenError } from '../../errors.ts';
import { accessOf, accessThrough } from '../../etcd/client/access.ts';
import { withClusterLock } from '../../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../../etcd/coordination/coordination.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { readOpenJournals } from '../../platform/attempts/journals.ts';
import { listInstances } from '../../platform/instances/list.ts';
import type { EtcdInstance, Launch } from '../../platform/instances/types.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { applyEdits, keepBeside, tryEdits, withChange } from '../../platform/service/edits.ts';
import type { SettingChange } from '../../platform/service/settings-text.ts';
import { isServing, listenPeerUrlOf, type StartWatch, startWatched, waitUntilServing } from '../../platform/service/start.ts';
import { staticPodService } from '../../platform/service/static-pods.ts';
import { unitService } from '../../platform/service/systemd.ts';
import type { EtcdService } from '../../platform/service/types.ts';
import { isSet } from '../../platform/settings.ts';
import { clusterOf } from '../../store/stores.ts';
import { lastingAccessOf, otherEndpointsOf } from '../requests.ts';
import { gate, type MemberGate, refusedBy, stopIfRefused } from '../rules.ts';
import { findRequiredAddresses, hasQuorumWith, memberIn, probeOrError, waitForAddresses, waitForCatchUp } from './catch-up.ts';
import { changedClientFlags, clientGates } from './client-gates.ts';
import { checkDirectly, findDirectAccesses, peersHaveQuorum } from './direct-check.ts';
import { type RestartFacts, restartGates, startGates } from './gates.ts';
import { checkHandshake, checkImages, checkNewCertificate, readNextStart } from './next-start.ts';

export interface RestartRequest extends LocalChoice {
  readonly cluster: string;
  readonly changes: readonly SettingChange[];
  readonly timeoutMs: number;
}

export interface RestartPlan {
  readonly name: string;
  readonly label: string;
  readonly gates: readonly MemberGate[];
  /** Whether the restart changes how clients connect to the member. */
  readonly affectsClients: boolean;
  /** The files that change. */
  readonly edits: readonly string[];
  /** @returns why the member has not caught up, if it had no quorum to catch up with */
  run(): Promise<string | undefined>;
}

/** Changes nothing, except that it pulls a missing image. */
export async function planRestart(request: RestartRequest, context: JobContext): Promise<RestartPlan> {
  const { signal, logger, progress } = context;
  const cluster = clusterOf(context.config, request.cluster);
  const access = accessOf(cluster);
  const first = await probeOrError(access, signal);
  const { instance, service: found } = await findLocalEtcd(request, first, signal);
  const { identity, conflict, effective, platform, unit } = instance;
  const { name = instance.label } = effective;
  if (found === undefined) {
    const hint = PLATFORM_TABLE[platform].restart(unit ?? 'etcd').join('; ') || 'restart it in your usual way';
    const refusal = gate('managed', 'refused', `${instance.label} has no systemd unit or static pod of its own`, { hint });
    return {
      name,
      label: instance.label,
      gates: [refusal],
      affectsClients: false,
      edits: [],
      run: () => Promise.reject(new WardenError('refused', refusal.message)),
    };
  }
  const service = found;
  const ownIn = (view: ClusterView | Error): RestartFacts['own'] => memberIn(view, identity);
  const readNextLaunch = async (): Promise<Launch> => request.changes.reduce(withChange, await service.readLaunch(signal));

  async function evaluate(view: ClusterView | Error): Promise<MemberGate[]> {
    const launch = await readNextLaunch();
    const isEmpty = launch.dataDir !== undefined && !(await hasData(launch.dataDir));
    const isRecovering = (await readOpenJournals()).open.some(({ member }) => member.platform === platform && member.unit === unit);
    const member = { label: service.name, view, own: ownIn(view) };
    const stopGates = restartGates({
      ...member,
      isServing: await isServing(listenPeerUrlOf(effective), signal),
      forcesNewCluster: isSet(launch, 'force-new-cluster'),
      dataProblem: conflict ?? (isEmpty ? `${launch.dataDir} has no data, so ${service.name} could start a new cluster` : undefined),
      hold: (await service.findHold?.()) ?? (isRecovering ? 'a recovery on this host is unfinished' : undefined),
      obstacle: await service.findObstacle(signal),
    });
    const start = await readNextStart(instance, launch, context.now(), signal);
    const checked = [...stopGates, ...startGates(member, request.changes, start)];
    if (refusedBy(checked).length > 0) return checked;
    const launches = { running: effective, next: launch };
    const certificateGates = await checkNewCertificate(launches, access.tls, signal);
    if (certificateGates.length > 0) return [...checked, ...certificateGates];
    const direct = await findDirectAccesses(instance, launch, access, signal);
    const handshakeGates = await checkHandshake(launches, member.own, { tls: access.tls, direct }, signal);
    const changeGates = clientGates({ name, ...launches, changes: request.changes, mayConnect: direct.length > 0 });
    const imageGates = await checkImages(instance, launch, context);
    return [...checked, ...handshakeGates, ...changeGates, ...imageGates];
  }

  /** After an interrupted change of the client settings, the configured connection no longer reaches the member. */
  async function hasQuorum(view: ClusterView | Error): Promise<boolean> {
    if (hasQuorumWith(view, identity)) return true;
    if (ownIn(view)?.reachable === true) return false;
    const direct = await findDirectAccesses(instance, effective, access, signal);
    const { state } = await checkDirectly(direct, { identity, raftIndex: 0n }, signal);
    return state === 'caught-up' || state === 'behind';
  }

  const gates = await evaluate(first);
  const edits = refusedBy(gates).length > 0 ? [] : await tryEdits(service, request.changes, signal);
  const clientFlags = changedClientFlags({ running: effective, next: await readNextLaunch(), changes: request.changes });
  async function runLocked(): Promise<string | undefined> {
    // The confirmation and the lock can take minutes.
    const view = await probeOrError(access, signal);
    const isNew = ({ verdict }: MemberGate): boolean => verdict === 'overridden' && !gates.some((each) => each.verdict === verdict);
    stopIfRefused((await evaluate(view)).map((each) => (isNew(each) ? { ...each, verdict: 'refused' } : each)));
    const next = await readNextLaunch();
    const addresses = await findRequiredAddresses({ instance, next, own: ownIn(view), configured: access }, signal);
    const catchUp = {
      name,
      label: service.name,
      identity,
      access: view instanceof Error ? access : lastingAccessOf(access, otherEndpointsOf(view, ownIn(view))),
      direct: await findDirectAccesses(instance, next, access, signal),
      before: view,
      hadQuorum: await hasQuorum(view),
      checkPeerQuorum: () => peersHaveQuorum(instance, access, signal),
      timeoutMs: request.timeoutMs,
    };
    return restartWith(service, request.changes, context, async (findFailure) => {
      const pending = await waitForCatchUp(catchUp, findFailure, context);
      // Without a quorum, etcd serves no clients at any address.
      if (pending === undefined) await waitForAddresses(addresses, catchUp, context);
      return pending;
    });
  }
  async function run(): Promise<string | undefined> {
    if (first instanceof Error || !first.quorum || !cluster.coordinate) return runLocked();
    const { keyPrefix } = cluster;
    const others = otherEndpointsOf(first, ownIn(first));
    const through = others.length > 0 ? accessThrough(access, others) : access;
    const coordination = openCoordination(through, { keyPrefix, clusterId: first.clusterId, logger });
    const options = { work: 'memberRestart', purpose: `restart of ${name}`, keyPrefix, logger, progress } as const;
    try {
      return await withClusterLock(coordination, options, signal, runLocked);
    } finally {
      await coordination.close();
    }
  }
  return { name, label: service.name, gates, affectsClients: clientFlags.length > 0, edits, run };
}

/** Never leaves etcd stopped, nor with new settings that make it exit. */
async function restartWith<T>(
  service: EtcdService,
  changes: readonly SettingChange[],
  { signal, progress, now }: JobContext,
  afterStart: (findFailure: StartWatch) => Promise<T>,
): Promise<T> {
  const uninterrupted = new AbortController().signal;
  const copies = new Map<string, string | undefined>();
  const keep = async (path: string): Promise<unknown> => copies.set(path, await keepBeside(path, now()));
  async function start(): Promise<StartWatch> {
    // The old settings may have it, and no failure may bring it back.
    const forceChanges = changes.filter(({ flag }) => flag === 'force-new-cluster');
    await applyEdits(service, forceChanges, keep, uninterrupted);
    return startWatched(service, uninterrupted);
  }
  async function cycle(edit: () => Promise<unknown>): Promise<StartWatch> {
    progress({ step: 'restart', subject: service.name, message: `restarting ${service.name}` });
    try {
      await service.stop(uninterrupted, { isBrief: true });
      await edit();
    } catch (error) {
      await start();
      throw error;
    }
    const findFailure = await start();
    await waitUntilServing(service, listenPeerUrlOf(await service.readLaunch(signal)), findFailure, signal);
    return findFailure;
  }
  async function putBack(): Promise<void> {
    for (const [path, copy] of copies)
      await (copy === undefined ? rm(path, { force: true }) : writeEdit({ path, text: await readFile(copy, 'utf8') }, uninterrupted));
  }
  try {
    return await afterStart(await cycle(() => applyEdits(service, changes, keep, uninterrupted)));
  } catch (error) {
    if (copies.size === 0 || !(error instanceof WardenError) || error.code !== 'surprise') throw error;
    await cycle(putBack);
    throw new WardenError('surprise', `${error.message}. The old settings were put back, and etcd runs again`, { hint: 'correct --set' });
  }
}

interface LocalChoice {
  /** A name or hex ID. */
  readonly member: string | undefined;
  readonly unit: string | undefined;
  readonly staticPod: string | undefined;
}

/**
 * @returns no service for an etcd without a unit or static pod of its own
 * @throws WardenError unless exactly one instance can be meant
 */
async function findLocalEtcd(
  { member, unit, staticPod }: LocalChoice,
  view: ClusterView | Error,
  signal: AbortSignal,
): Promise<{ readonly instance: EtcdInstance; readonly service: EtcdService | undefined }> {
  const all = await listInstances(signal);
  const chosen = all.filter(
    (each) =>
      (member === undefined || [each.effective.name, each.identity?.memberId].includes(member)) &&
      (unit === undefined || (each.platform === 'systemd' && each.unit === unit.replace(/\.service$/, ''))) &&
      (staticPod === undefined || each.manifest === staticPod),
  );
  const inCluster = chosen.filter(({ identity }) => !(view instanceof Error) && identity?.clusterId === hex(view.clusterId));
  // A distribution package leaves a unit that was never used.
  const used = chosen.filter(({ identity, pid }) => identity !== undefined || pid !== undefined);
  const [instance, another] = [inCluster, used, chosen].find(({ length }) => length > 0) ?? [];
  const found = all.map(({ label, effective }) => `${label} (${effective.name ?? 'unnamed'})`).join(', ') || 'none';
  if (instance === undefined)
    throw new WardenError('member-missing', `this host has no such etcd; it has ${found}`, {
      hint: 'run this command on the host of the member',
    });
  if (another !== undefined) throw usageError(`several etcd instances could be meant: ${found}`, 'choose one with --unit or --static-pod');
  const { platform, manifest, effective } = instance;
  if (platform === 'systemd') return { instance, service: unitService(instance.unit!) };
  const isPod = manifest !== undefined && (platform === 'kubeadm' || platform === 'plain');
  return { instance, service: isPod ? staticPodService(manifest, effective.dataDir) : undefined };
}
