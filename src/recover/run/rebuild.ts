/** Prepares and runs a rebuild on this host, or the rest of one. */
import { asError, refused } from '../../errors.ts';
import { accountOf } from '../../restore/loss/account/account.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import type { ProcedureOutcome } from '../../member/procedure.ts';
import { findLaterObstacles, type Proposal } from '../assess.ts';
import { hasConfiguredStore, type RecoverContext } from '../context.ts';
import { saveControlPlane, withControlPlane } from '../kubeadm/steps.ts';
import { resolveLost } from '../decide/lost-flag.ts';
import { lostAfterResume, locationOf, othersOf } from '../decide/members.ts';
import { hasApiServer, STORE_STEPS } from '../decide/order.ts';
import { recordedIn } from '../decide/progress.ts';
import type { Command, OldCluster, OldMember, RebuildDecision } from '../decide/types.ts';
import { readForeignData, readHistories, readRebuildHistories } from '../loss.ts';
import { checkHost, checkKubelet } from '../host/local-member.ts';
import { listOldData, locateOldData } from '../host/old-data.ts';
import { serviceOf } from '../host/service.ts';
import type { LocalMember } from '../host/types.ts';
import { newJournal, type RebuildJournal } from '../journal.ts';
import { predictMove } from '../kubeadm/adapt.ts';
import { checkEndpoint, checkHealth } from '../kubeadm/api-server.ts';
import { checkResumeLogins } from '../logins.ts';
import { gathered } from '../plan.ts';
import { type RebuildRequest, rebuildSteps } from '../rebuild.ts';
import { type HostRun, perform, type PreparedRun, withSaveCommand } from './perform.ts';

export interface Rebuilt {
  readonly journal: RebuildJournal;
  readonly outcome: ProcedureOutcome;
  /** Where the old data is. */
  readonly kept: readonly string[];
  /** The release that the new member runs, if its binary or image shows it. */
  readonly version: string | undefined;
  readonly health: Awaited<ReturnType<typeof checkHealth>> | undefined;
  readonly endpoint: Awaited<ReturnType<typeof checkEndpoint>> | undefined;
}

interface ConfirmableRebuild extends PreparedRun {
  /** @param lost the members that the operator has declared off */
  run(lost: readonly OldMember[]): Promise<Rebuilt>;
}

export interface PreparedRebuild extends ConfirmableRebuild {
  /** On a new host, the member that the control plane will have. */
  readonly member: LocalMember;
  readonly proposal: Proposal;
  readonly move: RebuildJournal['moved'];
}

export interface PreparedResume extends ConfirmableRebuild {
  readonly warnings: readonly string[];
}

export async function prepareRebuild(
  host: HostRun,
  decision: RebuildDecision,
  request: RebuildRequest,
  command: Command,
): Promise<PreparedRebuild> {
  const { context, readings } = host;
  const situation = gathered(readings, 'situation');
  const proposal = gathered(readings, 'proposal');
  const { planned } = proposal;
  const { clusters, running, undeclared } = decision;
  const member = planned?.member ?? host.member;

  const obstacles = planned === undefined ? await findLaterObstacles(member, clusters, proposal, context) : [];
  const unstopped = unstoppedWarnings([...clusters, { clusterId: undefined, members: situation.unlisted }]);
  const proposed = { ...proposal.rebuild, clusters, running, survivors: command.survivors, hadQuorum: decision.quorum === 'yes' };
  const declared = namesOf([...undeclared, ...resolveLost(command.lost, clusters)]);
  const move = member.pods.includes('kube-apiserver') ? await predictMove({ ...proposed, lost: declared }) : undefined;
  const { kept, others, omissions } = await readRebuildHistories(situation, proposal, decision, context);
  const loss = accountOf(kept, others, omissions);
  return {
    member,
    proposal: { ...proposal, warnings: [...obstacles, ...unstopped, ...proposal.warnings] },
    move,
    loss,
    steps: shownSteps(rebuildSteps(member, proposed, request, []), context),
    async run(lost) {
      const journal: RebuildJournal = {
        ...(await newJournal(member, situation.successions, context.now())),
        mode: 'rebuild',
        rebuild: { ...proposed, lost: namesOf(lost) },
        raftLogLoss: proposal.raftLogLoss,
      };
      if (planned !== undefined) await saveControlPlane(journal, planned);
      return finish(host, journal, request, loss);
    },
  };
}

/** The source stays as it was confirmed. What is lost is as of now. */
export async function prepareResume(
  host: HostRun,
  decision: RebuildDecision,
  journal: RebuildJournal,
  request: RebuildRequest,
): Promise<PreparedResume> {
  const { member, rebuild } = journal;
  rebuild.clusters = decision.clusters;
  rebuild.running = decision.running;
  journal.done = journal.done.filter((step) => !decision.again.includes(step));
  const warnings = await checkResume(journal, host.context);
  if (journal.mayHaveServed !== true) {
    rebuild.acceptsNoAuth ||= request.options.acceptsNoAuth;
    rebuild.logins = await checkResumeLogins(journal, { probe: gathered(host.readings, 'probe') }, host.context);
  }
  const loss = await readResumeLoss(host, journal);
  return {
    warnings,
    loss,
    steps: shownSteps(rebuildSteps(member, rebuild, request, journal.done), host.context),
    run(lost) {
      rebuild.lost = lostAfterResume(journal, namesOf(lost));
      journal.state = 'running';
      return finish(host, journal, request, loss);
    },
  };
}

/** @returns warnings */
async function checkResume({ member, rebuild, done, mayHaveServed }: RebuildJournal, context: RecoverContext): Promise<string[]> {
  const { source, controlPlane } = rebuild;
  const needsStores = 'id' in source || (source.kind === 'disk' && source.onto !== undefined);
  if (needsStores && context.inputs.catalog === undefined && !done.includes('restore'))
    throw refused('the source of this recovery is a backup, and no store can be read', 'name its store with --from');
  if (controlPlane === undefined) return mayHaveServed === true ? [] : checkHost(member, { joins: false, isResumed: true }, context);
  // A reboot may have turned swap on again.
  if (done.includes('control-plane')) await checkKubelet(Object.values(controlPlane.manifests), context);
  return [];
}

async function readResumeLoss({ context, readings }: HostRun, journal: RebuildJournal): Promise<LossAccount> {
  const { member, rebuild, successor, restoreRecord } = journal;
  const revision = restoreRecord?.raisedFrom ?? restoreRecord?.revision ?? rebuild.revision;
  const scope = {
    member,
    rebuild: { ...rebuild, revision },
    oldData: member.hasData ? ((await locateOldData(journal)) ?? member) : undefined,
    clusters: rebuild.clusters,
    probe: gathered(readings, 'probe'),
    raftLogLoss: journal.raftLogLoss,
    successor,
    foreign: await readForeignData(journal, context),
  };
  const { kept, others, omissions } = await readHistories(scope, context);
  return accountOf(kept, others, omissions);
}

async function finish(host: HostRun, journal: RebuildJournal, request: RebuildRequest, loss: LossAccount): Promise<Rebuilt> {
  const { member, rebuild } = journal;
  const { signal, progress } = host.context;
  const context = withControlPlane(host.context, journal);
  const performed = await perform({ ...host, context }, journal, rebuildSteps(member, rebuild, request, journal.done), loss);
  const outcome = withSaveCommand(performed, loss, await locateOldData(journal));
  const kept = await listOldData(journal);
  const version = await serviceOf(member).readVersion?.(signal);

  progress({ step: 'endpoint', message: "checking the cluster's endpoint, the kubelet and the nodes" });
  const oldHosts = namesOf(othersOf(rebuild.clusters));
  const isAwaited = (node: string): boolean => journal.moved === undefined && !oldHosts.includes(node);
  const revision = BigInt(recordedIn(journal, 'restoreRecord').revision);
  const health = hasApiServer(member) ? await checkHealth(member, { revision, isAwaited }, signal) : undefined;
  const endpoint = member.pods.includes('kube-apiserver') ? await checkEndpoint({ signal }).catch(asError) : undefined;
  if (!(endpoint instanceof Error)) return { journal, outcome, kept, version, health, endpoint };
  const warnings = [...outcome.warnings, `cannot check the cluster's endpoint: ${endpoint.message}`];
  return { journal, outcome: { ...outcome, warnings }, kept, version, health, endpoint: undefined };
}

/** An etcd with another cluster ID may be unrelated, so no step waits for it. */
function unstoppedWarnings(clusters: readonly OldCluster[]): string[] {
  const replaced = othersOf(clusters).filter(({ state }) => state === 'replaced');
  return replaced.map((other) => `another cluster KEEPS SERVING on ${locationOf(other)}. If it was restored from this one, stop it`);
}

function namesOf(members: readonly OldMember[]): string[] {
  return members.map(({ name }) => name);
}

/** Without a store, the steps for the stores do nothing. */
function shownSteps(steps: PreparedRun['steps'], context: RecoverContext): PreparedRun['steps'] {
  if (hasConfiguredStore(context)) return steps;
  return steps.filter(({ name }) => !STORE_STEPS.some((step) => step === name));
}
