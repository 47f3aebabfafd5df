/** Implements `recover` without `--join` and `--undo`. */
import { resolve } from 'node:path';
import { asError } from '../../errors.ts';
import { proposeRebuild, refuseSuperseded } from '../../recover/assess.ts';
import { refuseRunningMembers, saveControlPlane, withControlPlane } from '../../recover/control-plane.ts';
import { listOldData } from '../../recover/host/old-data.ts';
import { type Journal, newJournal } from '../../recover/journal.ts';
import { checkEndpoint } from '../../recover/kubeadm/api-server.ts';
import { stepsAfterRebuild } from '../../recover/next-steps.ts';
import { type RebuildRequest, rebuildSteps, RECORD_STEP, STORE_STEPS } from '../../recover/rebuild.ts';
import { readSituation, type Situation } from '../../recover/situation.ts';
import { remainingOf } from '../../recover/steps.ts';
import { withdrawnOf } from '../../recover/undo.ts';
import type { CommandResult } from '../command.ts';
import { textOption } from '../options.ts';
import { etcdFor, parseRestoreOptions, searchOptionsOf } from '../restore/options.ts';
import { ask, type Call, namedSourceOf, perform, refuseUnfinished, remoteFlagsOf, resultOf, type Screen } from './call.ts';
import { continuingScreen, rebuildScreen } from './rebuild-screen.ts';
import { nothingBroken, repair } from './repair.ts';

export async function rebuildOrRepair(call: Call): Promise<CommandResult> {
  const { context, member, journal } = call;
  const request = requestOf(call);
  const isUnfinished = journal?.rebuild?.named === request.named && journal.state === 'running';
  if (isUnfinished && !journal.done.includes(RECORD_STEP)) return resume(call, journal, request);
  refuseUnfinished(journal);
  const situation = await readSituation(member, journal === undefined ? [] : withdrawnOf(journal), context);
  const { quorum, current } = situation;
  // Otherwise this is a new disaster of a cluster that was finished by hand.
  if (isUnfinished && current.clusterId === journal.successor && (quorum !== undefined || current.members.length === 1))
    return resume(call, journal, request);
  await refuseSuperseded(situation, request.named !== '');
  if (request.controlPlane !== undefined) await refuseRunningMembers(situation);
  // An only member keeps its quorum when its host loses its address.
  const isStranded = request.controlPlane !== undefined && current.members.length === 1;
  const repaired = quorum !== undefined && request.named === '' && !isStranded ? await repair(call, situation) : 'alone';
  if (repaired === 'alone') return propose(call, situation, request);
  if (repaired !== 'healthy') return repaired;
  const isOwing = journal?.rebuild !== undefined && journal.state === 'finished' && journal.owesStores === true;
  if (!isOwing || journal.successor !== current.clusterId || !lacksBackup(call)) return nothingBroken(call, situation);
  journal.done = journal.done.filter((name) => !STORE_STEPS.includes(name));
  return resume(call, journal, request);
}

/** Whether the stores respond now, and the daemon has not caught up for the recovery. */
function lacksBackup({ context: { inputs }, journal }: Call): boolean {
  return inputs.catalog?.backups.every(({ manifest }) => manifest.clusterId !== journal?.successor) === true;
}

async function propose(given: Call, situation: Situation, request: RebuildRequest): Promise<CommandResult> {
  const proposal = await proposeRebuild(situation, request, given.context);
  const call = { ...given, member: proposal.planned?.member ?? given.member };
  const { context, member } = call;
  const screen = rebuildScreen(call, proposal, rebuildSteps(member, proposal.rebuild, request));
  const { undeclared, rebuild } = proposal;
  const lost = await ask(call, screen, { what: `recover the cluster on ${member.name}`, undeclared, clusters: rebuild.clusters });
  if (!Array.isArray(lost)) return lost;
  const decided = { rebuild: { ...rebuild, lost: lost.map(({ name }) => name) }, earlier: situation.successions };
  const journal = await newJournal(member, decided, context.now());
  if (proposal.planned !== undefined) await saveControlPlane(journal, proposal.planned);
  return finish(call, journal, screen, request);
}

function requestOf({ invocation, context, member, needsControlPlane }: Call): RebuildRequest {
  const controlPlane = {
    newCa: invocation.options['newCa'] === true,
    name: textOption(invocation, 'nodeName')?.trim().toLowerCase(),
    address: textOption(invocation, 'apiserverAdvertiseAddress')
      ?.replaceAll(/[[\]\s]/g, '')
      .toLowerCase(),
  };
  const { stateDir } = context.config;
  const fromDataDir = textOption(invocation, 'fromDataDir');
  const own = fromDataDir !== undefined && resolve(fromDataDir) === member.dataDir ? { fromWalDir: member.walDir } : {};
  // Here --etcd also applies if the recovery chooses a disk by itself.
  const flags = { ...own, ...invocation.options, ...(fromDataDir === undefined && { etcd: undefined }) };
  const options = parseRestoreOptions({ ...invocation, options: flags }, context.cluster, stateDir);
  return {
    options: { ...options, owner: options.owner ?? member.owner },
    named: namedSourceOf(invocation),
    applier: etcdFor(textOption(invocation, 'etcd'), context.cluster, stateDir),
    elsewhere: searchOptionsOf(invocation).elsewhere,
    flags: remoteFlagsOf(invocation),
    controlPlane: needsControlPlane === true ? controlPlane : undefined,
  };
}

async function resume(call: Call, journal: Journal, request: RebuildRequest): Promise<CommandResult> {
  const rebuild = journal.rebuild!;
  const screen = continuingScreen(journal, remainingOf(rebuildSteps(journal.member, rebuild, request), journal));
  // A member that was running at the question may be off by now.
  const clusters = rebuild.clusters.map(({ clusterId, members }) => ({
    clusterId,
    members: members.map((each) => (each.state === 'self' ? each : { ...each, state: 'unknown' as const })),
  }));
  const lost = await ask(call, screen, { what: `continue the recovery on ${journal.member.name}`, clusters });
  if (!Array.isArray(lost)) return lost;
  rebuild.lost = [...new Set([...rebuild.lost, ...lost.map(({ name }) => name)])];
  journal.state = 'running';
  return finish(call, journal, screen, request);
}

async function finish(call: Call, journal: Journal, screen: Screen, request: RebuildRequest): Promise<CommandResult> {
  const { member } = journal;
  const { signal, progress } = call.context;
  const outcome = await perform(
    { ...call, context: withControlPlane(call.context, journal) },
    journal,
    rebuildSteps(member, journal.rebuild!, request),
  );
  progress({ step: 'endpoint', message: "checking the cluster's endpoint" });
  const checked = member.pods.includes('kube-apiserver') ? await checkEndpoint({ signal }).catch(asError) : undefined;
  const endpoint = checked instanceof Error ? undefined : checked;
  const unchecked = checked instanceof Error ? [`cannot check the cluster's endpoint: ${checked.message}`] : [];
  const kept = await listOldData(journal);
  const { clusterId, revision } = journal.restoreRecord!;
  return resultOf(
    call,
    screen,
    { ...outcome, warnings: [...outcome.warnings, ...unchecked] },
    {
      summary: `RECOVERED: cluster ${clusterId} runs on ${member.name}, with one member, from revision ${revision}.${endpoint?.outcome === 'reaches' ? ` ${endpoint.endpoint} reaches its API server.` : ''}`,
      ...stepsAfterRebuild(journal, { kept, endpoint, flags: request.flags }),
      isPartial: journal.owesStores === true,
      json: {
        clusterId,
        revision,
        oldData: kept,
        endpoint: endpoint === undefined ? null : { url: endpoint.endpoint, outcome: endpoint.outcome },
      },
    },
  );
}
