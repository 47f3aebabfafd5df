/** Takes a recovery or a join back on this host. The new data is kept too. */
import { asError, WardenError } from '../errors.ts';
import { probePort } from '../etcd/cluster/port-state.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { hex } from '../etcd/ids.ts';
import { mergeSuccessions, type Succession, supersededBy } from '../format/succession.ts';
import { transferLeadershipFrom } from '../member/leadership-transfer.ts';
import type { StepNote } from '../member/procedure.ts';
import { removeMember } from '../member/requests.ts';
import { refused } from '../restore/errors.ts';
import { inspectDataDir } from '../restore/from-data/inspect.ts';
import { hostOf } from '../restore/plan/shell.ts';
import { publishSuccessions } from '../succession/in-stores.ts';
import { command } from '../util/quote.ts';
import { accessAt, type RecoverContext } from './context.ts';
import { uninstallControlPlane } from './control-plane.ts';
import { putOldDataBack } from './host/old-data.ts';
import { leavePrivateAddress } from './host/private-address.ts';
import { reloadUnits, serviceOf, tryStart } from './host/service.ts';
import { type Journal, putFilesBack } from './journal.ts';
import { locationOf } from './next-steps.ts';
import { AddressProbe, isRunning, majorityOf } from './old-cluster.ts';
import { mustBeDeclared, resolveLost } from './rules.ts';
import { listedFrom } from './situation.ts';
import { type RecoveryStep, startClientsSteps, stopSteps } from './steps.ts';
import { storedSuccessions } from './succession.ts';
import type { OldCluster, OldMember } from './types.ts';
import { countWrites, type WrittenKeys } from './writes.ts';

/** What clients have written to the new cluster. */
export interface WrittenSince {
  readonly revisions: bigint;
  /** Undefined if the member does not respond. */
  readonly keys: WrittenKeys | undefined;
}

export interface UndoProposal {
  /** Undefined if the new cluster never served clients, or goes on without this member. */
  readonly written: WrittenSince | undefined;
  /** The new cluster, if this host has built it. */
  readonly cluster: OldCluster | undefined;
  readonly undeclared: readonly OldMember[];
}

export const WITHDRAW_STEP = 'undo-withdraw';

/** @throws WardenError `refused` while another member of a cluster that this host has built is running */
export async function proposeUndo(journal: Journal, context: RecoverContext): Promise<UndoProposal> {
  const { member, restoreRecord, successor, done } = journal;
  if (restoreRecord === undefined || !done.includes('check') || done.includes('undo-stop-etcd'))
    return { written: undefined, cluster: undefined, undeclared: [] };
  const disk = await inspectDataDir(member.dataDir, member.walDir, context.signal).catch(() => undefined);
  const probe = new AddressProbe({ ...member, identity: undefined }, context);
  const own = (await probe.sight([])).find(({ clusterId }) => clusterId === successor);
  const lists = [own === undefined ? [] : await probe.fetchMembers(own), (disk?.summary.members ?? []).map(listedFrom)];
  const cluster = await probe.describe(successor, lists.find(({ length }) => length > 0) ?? []);
  const later = supersededBy(mergeSuccessions([...storedSuccessions(context), ...(await probe.successions())]), successor!);
  if (later !== undefined && !journal.rebuild!.clusters.some(({ clusterId }) => clusterId === later))
    throw refused(
      `cluster ${later} has superseded the cluster of this recovery since`,
      'undo that recovery first, or join it with `recover --join`',
    );
  const running = cluster.members.filter(isRunning);
  if (running.length > 0)
    throw refused(
      `the new cluster has ${running.length === 1 ? 'another running member' : 'other running members'}: ${running.map(({ name }) => name).join(', ')}`,
      `run \`etcd-warden recover --undo\` on ${running.map(locationOf).join(', then on ')}, and last on this host. A host that was added in another way leaves with \`member remove\` or \`kubeadm reset\``,
    );
  const start = BigInt(restoreRecord.revision);
  const keys = await countWrites(journal, context).catch(() => undefined);
  context.signal.throwIfAborted();
  const revision = own?.status?.revision ?? disk?.summary.head.revision ?? start;
  return { written: { revisions: revision - start, keys }, cluster, undeclared: mustBeDeclared([cluster]) };
}

/** @param lost from `--lost` */
export function undoSteps(journal: Journal, lost: readonly string[]): RecoveryStep[] {
  const { member, joining, successor, successions = [], done } = journal;
  // A recovery that only waited for the other members has changed nothing.
  if (joining === undefined && !done.includes('stop-others') && journal.wasStopped !== true && journal.rebuild!.running.length > 0)
    return [];
  const leave: RecoveryStep = { name: 'undo-leave', title: `remove ${member.name} from the new cluster`, run: leaveSuccessor };
  const stops = stopSteps(member, 'undo-');
  const withdraw: RecoveryStep = { name: WITHDRAW_STEP, title: 'withdraw the succession in the stores', run: withdrawSuccessions };
  const start: RecoveryStep = {
    name: 'undo-start-etcd',
    title: member.hasData ? 'start the old member' : 'leave etcd stopped, because it had no data',
    run: (_, context) => startOld(journal, lost, context),
  };
  const starts = [start, ...(member.hasData ? startClientsSteps(member, 'undo-') : [])];
  return [
    ...stops.slice(0, -1),
    ...(joining !== undefined && successor !== undefined ? [leave] : []),
    ...stops.slice(-1),
    { name: 'undo-restore', title: 'put the old data and settings back, and keep the new data next to them', run: putBack },
    // The daemons must not take the old cluster for a superseded one when it starts.
    ...(successions.length > 0 ? [withdraw] : []),
    ...(journal.rebuild?.controlPlane?.isNewHost === true ? [] : starts),
  ];
}

/** The cluster shrinks with each host, so that it keeps its quorum until the last one. */
async function leaveSuccessor({ member, joining, successor }: Journal, context: RecoverContext): Promise<StepNote[]> {
  const access = { ...accessAt(context, joining!.endpoint), discover: true };
  const probe = (): ReturnType<typeof probeCluster> => probeCluster(access, { signal: context.signal, reads: true });
  let view = await probe().catch(asError);
  context.signal.throwIfAborted();
  if (view instanceof Error || hex(view.clusterId) !== successor || !view.quorum)
    return [{ warning: `${member.name} was not removed from cluster ${successor}, which has no quorum at ${joining!.endpoint}` }];
  const own = view.members.find(({ peerUrls }) => peerUrls.some((url) => member.peerUrls.includes(url)));
  if (own === undefined) return [];
  if (view.leader === own.id) {
    await transferLeadershipFrom(view, own, { access, context });
    view = await probe();
  }
  await removeMember(view, own.id, { access, context });
  return [`removed ${member.name} from cluster ${successor}`];
}

async function putBack(journal: Journal, { signal }: RecoverContext): Promise<StepNote[]> {
  await leavePrivateAddress(journal, signal);
  const kept = await putOldDataBack(journal);
  await putFilesBack(journal, signal);
  await uninstallControlPlane(journal, signal);
  await reloadUnits(journal.member, signal);
  if (kept.length + journal.files.length === 0) return [];
  return ['put the old data and settings back', ...(kept.length === 0 ? [] : [`the new data is in ${kept.join(' and ')}`])];
}

export function withdrawnOf({ state, successions = [], earlier }: Journal): Succession[] {
  const own = state === 'undone' || state === 'undoing' ? successions.map((each) => ({ ...each, withdrawn: true as const })) : [];
  return [...earlier.filter(({ withdrawn }) => withdrawn === true), ...own];
}

async function withdrawSuccessions(journal: Journal, context: RecoverContext): Promise<StepNote[]> {
  const outcomes = await publishSuccessions(context.inputs.stores, context.cluster.name, withdrawnOf(journal), context);
  const failures = outcomes.flatMap(({ store, error }) => (error === undefined ? [] : [`store ${store}: ${error.message}`]));
  journal.owesStores = outcomes.length === 0 || failures.length > 0;
  if (!journal.owesStores) return [`withdrew the succession in ${outcomes.map(({ store }) => store).join(', ')}`];
  const why = failures.length === 0 ? 'no store could be read' : failures.join('; ');
  return [{ warning: `the stores may still have the succession (${why}): run \`recover --undo\` again, with the stores` }];
}

async function startOld(journal: Journal, lost: readonly string[], context: RecoverContext): Promise<StepNote[]> {
  const { member, joining } = journal;
  const service = serviceOf(member);
  if (!member.hasData) {
    await service.release?.(context.signal);
    return [];
  }
  if (joining !== undefined) await refuseSecondQuorum(journal, lost, context);
  const failure = await tryStart(member, context.signal);
  return [
    failure === undefined ? `started the old member ${member.name}` : { warning: `the old member ${member.name} is down: ${failure}` },
  ];
}

/** The old members must not regain their quorum while the new cluster runs. */
async function refuseSecondQuorum(
  { member, joining, successor }: Journal,
  lost: readonly string[],
  context: RecoverContext,
): Promise<void> {
  const { endpoint } = joining!;
  const disk = await inspectDataDir(member.dataDir, member.walDir, context.signal).catch(() => undefined);
  const probe = new AddressProbe(member, context);
  const { members } = await probe.describe(member.identity?.clusterId, (disk?.summary.members ?? []).map(listedFrom));
  const sightings = await probe.sight([{ peerUrls: [], clientUrls: [endpoint] }]);
  const own = member.identity?.clusterId;
  // Without a login, a cluster shows only its ID.
  const isRunningThere = sightings.some(({ clusterId, endpoint: at, records = [] }) => {
    const claims = records.filter((each) => each.successor === clusterId && each.predecessor === own);
    return claims.length > 0 ? !claims.every(isOverruled) : clusterId === successor || (at === endpoint && clusterId !== own);
  });
  const declared = resolveLost(lost, [{ clusterId: own, members }]).some(({ clientUrls }) =>
    clientUrls.map(hostOf).includes(hostOf(endpoint)),
  );
  const isUnknown = successor !== undefined && !declared && (await probePort(endpoint, context.signal)) === 'unknown';
  const voters = members.filter((each) => !each.learner && (each.state === 'self' || isRunning(each)));
  if ((isRunningThere || isUnknown) && voters.length >= majorityOf(members))
    throw new WardenError('partial', `${member.name} has its old data again, but stays stopped: two clusters would have a quorum`, {
      hint: `run \`${command('etcd-warden', 'recover', '--undo')}\` on ${hostOf(endpoint)}, then again on this host${isUnknown ? `. If that host is off and stays off, add ${command('--lost', hostOf(endpoint))}` : ''}`,
    });
}

function isOverruled({ choice, predecessor }: Succession): boolean {
  return choice?.clusterId === predecessor;
}
