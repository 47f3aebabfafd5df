/** The screen before a recovery: what was found, which data is used, and what is lost. */
import type { Proposal } from '../../recover/assess.ts';
import type { Journal } from '../../recover/journal.ts';
import { describeRebuild } from '../../recover/kubeadm/rebuild-text.ts';
import { othersOf } from '../../recover/old-cluster.ts';
import type { RecoveryStep } from '../../recover/steps.ts';
import type { FixedSource, NewControlPlane, Rebuild } from '../../recover/types.ts';
import type { RankedSources } from '../../restore/candidates/types.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { Text } from '../output/text.ts';
import { candidatesJson } from '../restore/candidates-report.ts';
import { previewResult } from '../restore/preview.ts';
import { type Call, clusterJson, membersText, type Screen } from './call.ts';

const V2_LOSS =
  'ALL DATA OF THE v2 API, which only the old data directory keeps. If an old member still responds, save it first: `curl ENDPOINT/v2/keys?recursive=true`';

export function rebuildScreen(call: Call, proposal: Proposal, steps: readonly RecoveryStep[]): Screen {
  const { invocation, context, member } = call;
  const { rebuild, ranked, revisions, dropped, edits, undeclared } = proposal;
  const preview = proposal.preview && previewResult('summary', invocation, proposal.preview, context.inputs);
  const { controlPlane, hadQuorum: hasQuorum } = rebuild;
  const [own, ...more] = rebuild.clusters;
  const unlisted = (context.inputs.catalog?.unreachable ?? []).map(
    ({ store, error }) => `store ${store} may hold newer data: ${error.message}`,
  );
  return {
    action: 'rebuild',
    headline: `Recover cluster ${context.cluster.name} on ${member.name}, which runs as ${member.label}.`,
    facts: [
      ['found', [`cluster ${own!.clusterId ?? 'of unknown ID'} has ${hasQuorum ? 'a quorum' : 'no quorum'}`, membersText(own!)]],
      ...more.map((other): [string, Text] => [
        '',
        [
          other.clusterId === own!.clusterId
            ? 'the newest backup lists these members'
            : `the newest backup is of cluster ${other.clusterId}, which is superseded too`,
          membersText(other),
        ],
      ]),
      [
        'data',
        [
          sourceText(rebuild.source, revisions.source),
          ranked !== undefined && ranked.sources.length > 1 && isBest(ranked, rebuild.source) && ranked.why,
        ],
      ],
      ['lost', [lossText(proposal, member.dataDir, context.now()), filterText(rebuild), proposal.losesV2 && V2_LOSS]],
      ['kubeadm', controlPlane && describeRebuild(controlPlane)],
      ['clients', clientsText(call, proposal)],
      ['edits', edits.length === 0 ? undefined : `${edits.join(', ')}; the original is kept`],
    ],
    details: proposal.preview?.compared !== undefined && [preview?.text, ''],
    warnings: [...proposal.warnings, ...unlisted],
    steps,
    json: {
      oldClusters: rebuild.clusters.map(clusterJson),
      quorum: hasQuorum,
      mustDeclareLost: undeclared.map(({ name }) => name),
      source: { ...sourceJson(rebuild.source), revision: String(revisions.source) },
      droppedEntries: dropped?.entries ?? 0,
      revisionsGoBack: goesBack(proposal),
      edits,
      notes: proposal.notes,
      ...(controlPlane && { controlPlane: controlPlaneJson(controlPlane) }),
      ...(ranked && { newest: candidatesJson(ranked) }),
      ...(preview && { preview: preview.json }),
    },
  };
}

export function continuingScreen({ member, stamp, rebuild, restoreRecord }: Journal, steps: readonly RecoveryStep[]): Screen {
  const { source, clusters, only, without } = rebuild!;
  const revision = restoreRecord?.raisedFrom ?? restoreRecord?.revision;
  return {
    action: 'rebuild',
    headline: `Continue the recovery on ${member.name} that started at ${stamp}.`,
    facts: [
      ['data', `${sourceText(source, revision)}, as confirmed then`],
      ['lost', only.length + without.length > 0 ? filterText(rebuild!) : undefined],
    ],
    warnings: [],
    steps,
    json: { oldClusters: clusters.map(clusterJson), source: { ...sourceJson(source), revision: revision ?? null } },
  };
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

function sourceText(source: FixedSource, revision: bigint | string | undefined): string {
  const at = revision === undefined ? '' : `, revision ${revision}`;
  if (source.kind === 'file') return `the file ${source.path}${at}`;
  if (source.kind !== 'disk')
    return `backup ${source.id}${source.kind === 'changes' ? ' plus the change log' : ''}, as of ${source.time}${at}`;
  return source.onto === undefined
    ? `the database and raft log in ${source.path}`
    : `backup ${source.onto} plus the raft log in ${source.path}`;
}

function sourceJson(source: FixedSource): Record<string, unknown> {
  return { kind: source.kind, name: 'id' in source ? source.id : source.path, time: 'id' in source ? source.time : null };
}

/** The reason for the ranking is misleading if its first source turned out to be unusable. */
function isBest({ best }: RankedSources, source: FixedSource): boolean {
  return best?.kind === source.kind && (source.kind !== 'disk' || source.onto === undefined);
}

function filterText({ only, without }: Pick<Rebuild, 'only' | 'without'>): Text {
  return [only.length > 0 && `all keys outside ${only.join(', ')}`, without.length > 0 && `all keys under ${without.join(', ')}`];
}

function lossText(
  { rebuild: { source, clusters }, dropped, preview, flaws, revisions, losesV2 }: Proposal,
  dataDir: string,
  now: Date,
): Text {
  if (source.kind === 'file' && source.identity === undefined) return 'the last writes, which were only in the unreadable raft log';
  if (source.kind === 'file') return `all writes since the file was saved${preview?.compared === undefined ? '' : '; see below'}`;
  if (source.kind !== 'disk') {
    const age = formatDurationShort(Math.max(0, now.getTime() - Date.parse(source.time)));
    return `all writes of the last ${age}${preview?.compared === undefined ? ', if there were any' : '; see below'}`;
  }
  const others = othersOf(clusters).flatMap(({ name, learner }) => (learner ? [] : [name]));
  const isOlder = source.path !== dataDir || source.revision !== undefined;
  const losses = [
    ...flaws,
    dropped !== undefined &&
      `the last ${dropped.entries === 1 ? 'raft log entry' : `${dropped.entries} raft log entries`}, because ${dropped.reason}. To keep them, add --etcd with an etcd binary of the same release`,
    isOlder &&
      `all writes after revision ${revisions.source}${revisions.seen > revisions.source ? `; the cluster has reached ${revisions.seen}` : ', if there were any'}`,
    !isOlder && others.length > 0 && `writes that reached ${others.join(', ')} but not this member, if there were any`,
  ].filter(Boolean);
  return losses.length > 0 || losesV2 ? losses : 'no write';
}

function goesBack({ revisions: { source, seen, bump = 0n } }: Proposal): boolean {
  return source + bump < seen;
}

function clientsText({ member }: Call, proposal: Proposal): Text {
  const { source, seen, bump } = proposal.revisions;
  const stopped = [...(member.pods.length > 0 ? ['the control plane of this host'] : []), ...member.dependents];
  const scope = stopped.length === 0 ? 'recover cannot stop them' : `recover stops only ${stopped.join(', ')}`;
  const advice = 'restart the clients that watch or cache keys, or add --bump-revision';
  const revisions = goesBack(proposal)
    ? `REVISIONS GO BACK from ${seen} to ${source + (bump ?? 0n)}: ${advice}`
    : bump !== undefined
      ? `Revisions are bumped by ${bump}, so they do not go back`
      : `Revisions go back only if ${proposal.rebuild.source.kind === 'disk' ? 'another member was ahead' : 'there were later writes'}; then ${advice}`;
  return `${member.platform === 'kubeadm' && member.pods.length > 0 ? 'the control plane of this host is stopped meanwhile' : `${scope}: others can write as soon as etcd has started`}. ${revisions}`;
}
