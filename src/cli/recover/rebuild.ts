/** Shows, confirms and runs a rebuild, or the rest of one. */
import { resolve } from 'node:path';
import { etcdctl } from '../../etcd/client/etcdctl.ts';
import type { Proposal } from '../../recover/assess.ts';
import { hasConfiguredStore } from '../../recover/context.ts';
import { othersOf, ownClusterOf } from '../../recover/decide/members.ts';
import { hasApiServer } from '../../recover/decide/order.ts';
import { recordedIn } from '../../recover/decide/progress.ts';
import type { Command, OldCluster, RebuildDecision } from '../../recover/decide/types.ts';
import { serviceOf } from '../../recover/host/service.ts';
import type { NewControlPlane, RebuildJournal } from '../../recover/journal.ts';
import type { Health } from '../../recover/kubeadm/api-server.ts';
import { describeMove, describeRebuild } from '../../recover/kubeadm/rebuild.ts';
import {
  cleanUpSteps,
  evictionTimeOf,
  finishedRebuildOf,
  keptLeaderWarnings,
  namesText,
  overdueNodesOf,
  rerunWarnings,
  stepsAfterRebuild,
} from '../../recover/next-steps.ts';
import type { RebuildRequest } from '../../recover/rebuild.ts';
import { type PreparedRebuild, type PreparedResume, prepareRebuild, prepareResume, type Rebuilt } from '../../recover/run/rebuild.ts';
import type { RankedSources } from '../../restore/candidates/types.ts';
import { reconstructionText } from '../../restore/from-member/reconstruction.ts';
import { hasUncheckedValues, valueCheckSentences } from '../../restore/from-member/value-check.ts';
import type { FixedSource } from '../../restore/loss/stored.ts';
import { lineOf } from '../../step.ts';
import { connectionFlags } from '../../suggest/config-flags.ts';
import { memberText } from '../../util/names.ts';
import type { CommandResult } from '../command.ts';
import { loginsText } from '../output/loss.ts';
import { fields, labelled, type Text } from '../output/text.ts';
import { candidatesJson } from '../restore/candidates-report.ts';
import { etcdFor, lossPolicyOf, parseRestoreOptions, salvageOf, searchOptionsOf } from '../restore/options.ts';
import { previewResult } from '../restore/preview.ts';
import {
  asRestore,
  type Call,
  clusterJson,
  confirmScreen,
  membersText,
  namedSourceOf,
  remoteFlagsOf,
  resultOf,
  type Screen,
  START_MAY_SUFFICE,
} from './call.ts';
import { RECOVER_FLAGS } from './flags.ts';

const NO_BACKUP = 'the new cluster has no backup, because no store was given: run `etcd-warden backup --to STORE`, or start the daemon';

export async function rebuild(given: Call, decision: RebuildDecision, request: RebuildRequest, command: Command): Promise<CommandResult> {
  const prepared = await prepareRebuild(given, decision, request, command);
  const call = { ...given, member: prepared.member };
  const { clusters, undeclared } = decision;
  const shown = rebuildScreen(call, decision, prepared);
  const rerun = rerunWarnings(finishedRebuildOf(given.journal, given.member), command);
  const screen = { ...shown, warnings: [...shown.warnings, ...rerun] };
  const answer = await confirmScreen(call, screen, {
    what: `recover the cluster on ${memberText(call.member.name)}`,
    undeclared,
    clusters,
  });
  if (answer.kind === 'dry-run') return answer.result;
  return recoveredResult(call, screen, await prepared.run(answer.lost), request);
}

export function requestOf(
  { invocation, context, member, ownEtcd }: Pick<Call, 'invocation' | 'context' | 'member' | 'ownEtcd'>,
  needsControlPlane: boolean,
): RebuildRequest {
  const controlPlane = {
    newCa: invocation.options.newCa === true,
    name: invocation.options.nodeName?.trim().toLowerCase(),
    address: invocation.options.apiserverAdvertiseAddress?.replaceAll(/[[\]\s]/g, '').toLowerCase(),
    criSocket: invocation.options.criSocket?.trim(),
  };
  const { stateDir } = context.config;
  const { fromDataDir } = invocation.options;
  const own = fromDataDir !== undefined && resolve(fromDataDir) === member.dataDir ? { fromWalDir: member.walDir } : {};
  const named = namedSourceOf(invocation);
  // Here --etcd and --salvage also apply if the recovery chooses a disk by itself.
  const forAnyDisk = { ...(fromDataDir === undefined && { etcd: undefined }), ...(named === '' && { salvage: undefined }) };
  const restore = asRestore(invocation);
  const flags = { ...own, ...restore.options, ...forAnyDisk };
  const options = parseRestoreOptions({ ...invocation, options: flags }, context.cluster, stateDir);
  const configured = etcdFor(invocation.options.etcd, context.cluster, stateDir);
  const binary = { ...configured, etcd: configured.etcdRequired === true ? configured.etcd : (ownEtcd ?? configured.etcd) };
  const source = 'member' in options.source ? { ...options.source, member: { ...options.source.member, ...binary } } : options.source;
  return {
    options: { ...options, source, owner: options.owner ?? member.owner },
    named,
    applier: {
      ...binary,
      ...salvageOf(restore),
      ...lossPolicyOf('recover', RECOVER_FLAGS, invocation),
    },
    elsewhere: searchOptionsOf(restore).elsewhere,
    flags: remoteFlagsOf(invocation),
    controlPlane: needsControlPlane ? controlPlane : undefined,
  };
}

export async function resume(
  call: Call,
  decision: RebuildDecision,
  journal: RebuildJournal,
  request: RebuildRequest,
): Promise<CommandResult> {
  const prepared = await prepareResume(call, decision, journal, request);
  const { clusters, undeclared } = decision;
  const screen = continuingScreen(decision, journal, prepared);
  const answer = await confirmScreen(call, screen, {
    what: `continue the recovery on ${memberText(journal.member.name)}`,
    clusters,
    undeclared,
    isResumed: true,
  });
  if (answer.kind === 'dry-run') return answer.result;
  return recoveredResult(call, screen, await prepared.run(answer.lost), request);
}

export function recoveredResult(call: Call, screen: Screen, rebuilt: Rebuilt, request: RebuildRequest): CommandResult {
  const { journal, outcome, kept, health, endpoint, version } = rebuilt;
  const { member } = journal;
  const { clusterId, revision } = recordedIn(journal, 'restoreRecord');
  const overdue = overdueNodesOf(journal, health);
  const hasStore = hasConfiguredStore(call.context);
  const warnings = hasStore ? outcome.warnings : [...outcome.warnings, NO_BACKUP];
  const withWarnings = { ...outcome, warnings };
  const newCluster = { ...call.context.cluster, endpoints: [member.clientUrl] };
  return resultOf(call, screen, withWarnings, {
    summary: `RECOVERED: cluster ${clusterId} runs on ${memberText(member.name)}, with one member, from revision ${revision}.${endpoint?.outcome === 'reaches' ? ` ${endpoint.endpoint} reaches its API server.` : ''}`,
    details: [healthText(health, overdue), uncheckedText(journal.rebuild.source), loginsText(journal.rebuild.logins)],
    ...stepsAfterRebuild(journal, {
      endpoint,
      health,
      version,
      flags: request.flags,
      connection: connectionFlags(newCluster),
      etcdctl: (...args) => etcdctl(newCluster, ...args),
    }),
    kept,
    cleanUp: cleanUpSteps(journal, kept),
    isPartial: (hasStore && journal.owesStores === true) || hasUncheckedValues(journal.rebuild.source.valueCheck),
    json: {
      clusterId,
      revision,
      oldData: kept,
      endpoint: endpoint === undefined ? null : { url: endpoint.endpoint, outcome: endpoint.outcome },
      kubernetes: healthJson(health, overdue.length === 0 ? undefined : evictionTimeOf(journal, health)),
    },
  });
}

// Says what works in Kubernetes after a recovery, and what does not yet.

/** @param overdue the nodes that do not report, apart from those that were declared lost */
export function healthText(health: Health | undefined, overdue: readonly string[]): Text {
  if (health === undefined) return undefined;
  const reporting = health.nodes?.reporting ?? [];
  const works = [...health.works, ...(reporting.length === 0 ? [] : [`nodes that report: ${namesText(reporting)}`])];
  const problems = [...health.problems, ...(overdue.length === 0 ? [] : [`nodes that do not report: ${namesText(overdue)}`])];
  return fields([
    ['checked', works.length === 0 ? undefined : works.join('; ')],
    ['NOT YET', problems.length === 0 ? undefined : problems],
  ]);
}

export function healthJson(health: Health | undefined, evictionTime: string | undefined): Record<string, unknown> | null {
  if (health === undefined) return null;
  const { works, problems, nodes } = health;
  return { works, problems, nodes: nodes ?? null, evictionTime: evictionTime ?? null };
}

// The screen before a recovery: what was found, which data is used, and what is lost.

const EVICTION =
  'a node that cannot reach this API server CAN LOSE ITS PODS after 5 minutes: be ready to correct the load balancer or the workers';

export function rebuildScreen(
  call: Pick<Call, 'invocation' | 'context' | 'member'>,
  decision: RebuildDecision,
  { proposal, steps, move, loss }: Pick<PreparedRebuild, 'proposal' | 'steps' | 'move' | 'loss'>,
): Screen {
  const { invocation, context, member } = call;
  const { rebuild, ranked, revisions, droppedEntries, edits } = proposal;
  const { clusters, undeclared, startMaySuffice } = decision;
  const preview = proposal.preview && previewResult('brief', invocation, proposal.preview, context.inputs);
  const { controlPlane } = rebuild;
  // The nodes of a single control plane keep their API server.
  const mayStrandNodes = othersOf(clusters).length > 0 || controlPlane !== undefined || move !== undefined;
  // The step that stops etcd names its unit or manifest.
  const serviceText = steps.some(({ name }) => name === 'stop-etcd') ? '' : `, which runs as ${member.label}`;
  const unlisted = (context.inputs.catalog?.unreachable ?? []).map(
    ({ store, error }) => `store ${store} may hold newer data: ${error.message}`,
  );
  const startAdvice = startMaySuffice ? `${START_MAY_SUFFICE}: \`${lineOf(serviceOf(member).commands.start)}\`` : undefined;
  const alternatives = [proposal.newerChanges, startAdvice].filter((each) => each !== undefined);
  return {
    action: 'rebuild',
    first: alternatives.length === 0 ? undefined : alternatives.join('. '),
    headline: `Recover cluster ${context.cluster.name} on ${memberText(member.name)}${serviceText}.`,
    facts: [
      ...foundFacts(decision),
      [
        'data',
        [
          sourceText(rebuild.source, revisions.source),
          ranked !== undefined && ranked.sources.length > 1 && isBest(ranked, rebuild.source) && ranked.why,
        ],
      ],
      ['kubeadm', controlPlane === undefined ? move && describeMove(move.oldServer, move.server) : describeRebuild(controlPlane)],
      ['clients', clientsText(call, proposal)],
      ['nodes', hasApiServer(member) && mayStrandNodes ? EVICTION : undefined],
      ['edits', edits.length === 0 ? undefined : `${edits.join(', ')}; the original is kept`],
    ],
    loss,
    details: [proposal.preview?.compared !== undefined && [preview?.text, ''], labelled('note', proposal.sourceNotes)],
    warnings: [...proposal.warnings, ...unlisted],
    steps,
    json: {
      oldClusters: clusters.map(clusterJson),
      quorum: decision.quorum === 'yes',
      mustDeclareLost: undeclared.map(({ name }) => name),
      source: { ...sourceJson(rebuild.source), revision: String(revisions.source) },
      droppedEntries,
      logins: rebuild.logins ?? null,
      revisionsGoBack: goesBack(proposal),
      edits,
      notes: [...(startMaySuffice ? [START_MAY_SUFFICE] : []), ...proposal.notes],
      ...(controlPlane && { controlPlane: controlPlaneJson(controlPlane) }),
      ...(ranked && { newest: candidatesJson(ranked) }),
      ...(preview && { preview: preview.json }),
    },
  };
}

/** The source is the confirmed one. What was found, and what is lost, is as of now. */
function continuingScreen(decision: RebuildDecision, journal: RebuildJournal, { steps, loss, warnings }: PreparedResume): Screen {
  const { member, stamp, rebuild, restoreRecord } = journal;
  const { source } = rebuild;
  const { clusters } = decision;
  const revision = restoreRecord?.raisedFrom ?? restoreRecord?.revision ?? rebuild.revision ?? source.revision;
  return {
    action: 'rebuild',
    headline: `Continue the recovery on ${memberText(member.name)} that started at ${stamp}.`,
    facts: [
      ...(journal.mayHaveServed === true ? [] : foundFacts(decision)),
      ['data', `${sourceText(source, revision)}, as confirmed then`],
      ['nodes', hasApiServer(member) ? EVICTION : undefined],
    ],
    loss,
    warnings: [...warnings, ...keptLeaderWarnings(rebuild)],
    steps,
    json: {
      oldClusters: clusters.map(clusterJson),
      source: { ...sourceJson(source), revision: revision ?? null },
      logins: rebuild.logins ?? null,
    },
  };
}

export const QUORUM_TEXT = { yes: 'has a quorum', no: 'has no quorum', unknown: 'MAY HAVE A QUORUM: its running members cannot be read' };

function foundFacts({ clusters, quorum }: RebuildDecision): [string, Text][] {
  const own = ownClusterOf({ clusters });
  const more = clusters.slice(1);
  const introOf = ({ clusterId, members }: OldCluster): string => {
    if (clusterId === own.clusterId) return "the newest backup, or this host's disk, lists these members";
    if (members.length === 0) return `cluster ${clusterId} is declared lost. It is superseded too, with all writes that only it has`;
    return `the newest backup is of cluster ${clusterId}, which is superseded too`;
  };
  return [
    ['found', [`cluster ${own.clusterId ?? 'of unknown ID'} ${QUORUM_TEXT[quorum]}`, membersText(own)]],
    ...more.map((other): [string, Text] => ['', [introOf(other), membersText(other)]]),
  ];
}

function controlPlaneJson(controlPlane: NewControlPlane): Record<string, unknown> {
  const { name, server, version, endpoint, oldServer, filesFrom, createdKeys } = controlPlane;
  return { nodeName: name, server, version, endpoint: endpoint ?? null, oldServer: oldServer ?? null, filesFrom, createdKeys };
}

export function sourceText(source: FixedSource, revision: bigint | string | undefined): string {
  const at = revision === undefined ? '' : `, revision ${revision}`;
  if (source.kind === 'file') return `the file ${source.path}${at}`;
  if (source.kind !== 'disk')
    return `backup ${source.id}${source.kind === 'changes' ? ' plus the change log' : ''}, as of ${source.time}${at}`;
  const { reconstruction } = source;
  const damage = reconstruction && `the database in ${source.path} is damaged: ${reconstruction.damage}`;
  if (reconstruction !== undefined && source.onto === undefined) return `${reconstructionText(reconstruction)}, because ${damage}`;
  return source.onto === undefined
    ? `the database and raft log in ${source.path}`
    : `backup ${source.onto} plus the raft log in ${source.path}${damage === undefined ? '' : `, because ${damage}`}`;
}

export function sourceJson(source: FixedSource): Record<string, unknown> {
  const reconstruction = source.kind === 'disk' ? source.reconstruction : undefined;
  const { valueCheck } = source;
  return {
    kind: source.kind,
    name: 'id' in source ? source.id : source.path,
    time: 'id' in source ? source.time : null,
    reconstruction,
    valueCheck,
  };
}

/** The result repeats it, because it is the reason for exit code 3. */
export function uncheckedText({ valueCheck }: FixedSource): Text {
  return hasUncheckedValues(valueCheck) && labelled('warning', valueCheckSentences(valueCheck));
}

/** The reason for the ranking is misleading if its first source turned out to be unusable. */
function isBest({ best }: RankedSources, source: FixedSource): boolean {
  return best?.kind === source.kind && (source.kind !== 'disk' || source.onto === undefined);
}

function goesBack({ revisions: { source, seen, bump = 0n } }: Proposal): boolean {
  return source + bump < seen;
}

function revisionsText(proposal: Proposal): string {
  const { source, seen, bump, isComplete } = proposal.revisions;
  const advice = 'restart the clients that watch or cache keys';
  if (goesBack(proposal)) return `REVISIONS GO BACK from ${seen} to ${source + (bump ?? 0n)}: ${advice}`;
  if (bump !== undefined) return `Revisions jump ahead by ${bump}, so that they never go back`;
  if (isComplete === true) return 'Revisions continue, because the data has every write';
  const condition = proposal.rebuild.source.kind === 'disk' ? 'another member was ahead' : 'there were later writes';
  return `Revisions go back only if ${condition}; then ${advice}`;
}

function clientsText({ member }: Pick<Call, 'member'>, proposal: Proposal): Text {
  const stopped = [...(member.pods.length > 0 ? ['the control plane of this host'] : []), ...(member.units ?? []), ...member.dependents];
  const scope = stopped.length === 0 ? 'recover cannot stop them' : `recover stops only ${stopped.join(', ')}`;
  const revisions = revisionsText(proposal);
  // On kubeadm, the steps say that the control plane is stopped.
  const stopsAllClients = member.platform === 'kubeadm' && member.pods.length > 0;
  return stopsAllClients ? revisions : `${scope}: others can write as soon as etcd has started. ${revisions}`;
}
