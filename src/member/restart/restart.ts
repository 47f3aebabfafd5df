/** Implements `member restart`. */
import { readFile, rm } from 'node:fs/promises';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { accessOf, accessThrough } from '../../etcd/client/access.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { healthyOf } from '../../etcd/cluster/voters.ts';
import { withClusterLock } from '../../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../../etcd/coordination/coordination.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { hasData } from '../../data-dir/data-dir.ts';
import { writeEdit } from '../../data-dir/files.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { readOpenJournals } from '../../platform/attempts/journals.ts';
import { withChange } from '../../platform/service/edited-launch.ts';
import { applyEdits, keepBeside, tryEdits } from '../../platform/service/edits.ts';
import type { SettingChange } from '../../platform/service/settings-text.ts';
import { isServing, listenPeerUrlOf, type StartWatch, startWatched, waitUntilServing } from '../../platform/service/start.ts';
import type { EtcdService } from '../../platform/service/types.ts';
import { isSet } from '../../platform/settings.ts';
import { clusterOf } from '../../store/stores.ts';
import { poll, AGAIN } from '../../util/polling.ts';
import { joinProgress } from '../join.ts';
import { gate, type MemberGate, refusedBy, stopIfRefused } from '../rules.ts';
import { type RestartFacts, restartGates } from './gates.ts';
import { findLocalEtcd, type LocalChoice } from './local-etcd.ts';
import { readNextStart } from './next-start.ts';
import { checkHandshake, checkImages } from './rehearsals.ts';
import { startGates } from './start-gates.ts';

export interface RestartRequest extends LocalChoice {
  readonly cluster: string;
  readonly changes: readonly SettingChange[];
  readonly timeoutMs: number;
}

export interface RestartPlan {
  readonly name: string;
  readonly label: string;
  readonly gates: readonly MemberGate[];
  /** The files that change. */
  readonly edits: readonly string[];
  /** @returns why the member has not caught up, if it had no quorum to catch up with */
  run(): Promise<string | undefined>;
}

const POLL_MS = 500;
/** A cluster without a quorum may regain it with this member, or may need others to start first. */
const ELECTION_GRACE_MS = 10_000;

/** Changes nothing, except that it pulls a missing image. */
export async function planRestart(request: RestartRequest, context: JobContext): Promise<RestartPlan> {
  const { signal, logger, progress } = context;
  const cluster = clusterOf(context.config, request.cluster);
  const access = accessOf(cluster);
  const probe = (): Promise<ClusterView | Error> =>
    probeCluster(access, { signal, reads: true })
      .catch(asError)
      .finally(() => signal.throwIfAborted());
  const first = await probe();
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
      edits: [],
      run: () => Promise.reject(new WardenError('refused', refusal.message)),
    };
  }
  const service = found;
  const ownIn = (view: ClusterView | Error): RestartFacts['own'] =>
    view instanceof Error || hex(view.clusterId) !== identity?.clusterId
      ? undefined
      : view.members.find(({ id }) => hex(id) === identity.memberId);

  async function evaluate(view: ClusterView | Error): Promise<MemberGate[]> {
    const launch = request.changes.reduce(withChange, await service.readLaunch(signal));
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
    const handshakeGates = await checkHandshake(launch, member.own, access, signal);
    const imageGates = await checkImages(instance, launch, context);
    return [...checked, ...handshakeGates, ...imageGates];
  }

  async function catchUp(findFailure: StartWatch, hadQuorum: boolean): Promise<string | undefined> {
    const polling = { timeoutMs: hadQuorum ? request.timeoutMs : ELECTION_GRACE_MS, intervalMs: POLL_MS, signal };
    return poll(polling, async ({ isOverdue }) => {
      const view = await probe();
      const { done, message } = view instanceof Error ? { done: false, message: view.message } : joinProgress(name, ownIn(view));
      if (done) return undefined;
      const failure = await findFailure(signal);
      if (failure !== undefined) throw failure;
      if (isOverdue() && !hadQuorum) return message;
      if (isOverdue())
        throw new WardenError('timeout', `${service.name} was restarted, but: ${message}`, {
          hint: 'restart no other member; run `etcd-warden doctor`',
        });
      progress({ step: 'catch-up', subject: name, message });
      return AGAIN;
    });
  }

  const gates = await evaluate(first);
  const edits = refusedBy(gates).length > 0 ? [] : await tryEdits(service, request.changes, signal);
  async function runLocked(): Promise<string | undefined> {
    // The confirmation and the lock can take minutes.
    const view = await probe();
    const isNew = ({ verdict }: MemberGate): boolean => verdict === 'overridden' && !gates.some((each) => each.verdict === verdict);
    stopIfRefused((await evaluate(view)).map((each) => (isNew(each) ? { ...each, verdict: 'refused' } : each)));
    const hadQuorum = !(view instanceof Error) && view.quorum && ownIn(view) !== undefined;
    return restartWith(service, request.changes, context, (findFailure) => catchUp(findFailure, hadQuorum));
  }
  async function run(): Promise<string | undefined> {
    if (first instanceof Error || !first.quorum || !cluster.coordinate) return runLocked();
    const { keyPrefix } = cluster;
    const others = healthyOf(first).flatMap((each) => (each === ownIn(first) ? [] : (each.endpoint ?? [])));
    const through = others.length > 0 ? accessThrough(access, others) : access;
    const coordination = openCoordination(through, { keyPrefix, clusterId: first.clusterId, logger });
    const options = { work: 'memberRestart', purpose: `restart of ${name}`, keyPrefix, logger, progress } as const;
    try {
      return await withClusterLock(coordination, options, signal, runLocked);
    } finally {
      await coordination.close();
    }
  }
  return { name, label: service.name, gates, edits, run };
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
    await applyEdits(
      service,
      changes.filter(({ flag }) => flag === 'force-new-cluster'),
      keep,
      uninterrupted,
    );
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
