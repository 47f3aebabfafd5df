/** The screen before a recovery: what was found, which data is used, and what is lost. */
import { lineOf } from '../../step.ts';
import type { Proposal } from '../../recover/assess.ts';
import { othersOf, ownClusterOf } from '../../recover/decide/members.ts';
import { hasApiServer } from '../../recover/decide/order.ts';
import type { OldCluster, RebuildDecision } from '../../recover/decide/types.ts';
import { serviceOf } from '../../recover/host/service.ts';
import type { NewControlPlane, RebuildJournal } from '../../recover/journal.ts';
import { describeMove, describeRebuild } from '../../recover/kubeadm/rebuild.ts';
import { keptLeaderWarnings } from '../../recover/next-steps.ts';
import type { PreparedRebuild, PreparedResume } from '../../recover/run/rebuild.ts';
import type { RankedSources } from '../../restore/candidates/types.ts';
import { hasUncheckedValues, reconstructionText, valueCheckSentences } from '../../restore/from-member/reconstruction.ts';
import { labelled, type Text } from '../output/text.ts';
import { candidatesJson } from '../restore/candidates-report.ts';
import { previewResult } from '../restore/preview.ts';
import type { FixedSource } from '../../restore/loss/stored.ts';
import { type Call, clusterJson, membersText, type Screen, START_MAY_SUFFICE } from './call.ts';
import { memberText } from '../../util/names.ts';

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
export function continuingScreen(decision: RebuildDecision, journal: RebuildJournal, { steps, loss, warnings }: PreparedResume): Screen {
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
    json: { oldClusters: clusters.map(clusterJson), source: { ...sourceJson(source), revision: revision ?? null } },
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

function controlPlaneJson({
  name,
  server,
  version,
  endpoint,
  oldServer,
  filesFrom,
  createdKeys,
}: NewControlPlane): Record<string, unknown> {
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
