/** Checks that all members are present and consistent with each other, and that their disks have room. */
import { dialable } from '../../backup/succession/member-responses.ts';
import { readDatabaseFacts } from '../../data-dir/database-facts.ts';
import { withoutLogin } from '../../etcd/client/access.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { probeEndpoints, probePeers, type PeerObservation } from '../../etcd/cluster/address-probes.ts';
import { knownQuorum, labelOf, statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { knownMembersPath, readKnownMembers } from '../../etcd/cluster/known-members-file.ts';
import { describeSplit, howToEndSplit, isListed } from '../../etcd/cluster/split.ts';
import { isUnknown, reachHint, unknownText, votersOf } from '../../etcd/cluster/voters.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import type { Step } from '../../step.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { memberArgument, memberText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { count } from '../../util/words.ts';
import { evaluateDisks } from '../disk-findings.ts';
import { diskLimitsOf, readMemberDisks } from '../disks.ts';
import { manualStep } from '../host/fixes.ts';
import { clientPortAtPeerHost, isHttp, readPeerTls, votersInSettings, type Voter } from '../host/peers.ts';
import { findLocalMembers, type LocalMembers } from '../local-members.ts';
import { certainOf, conditionsOf } from '../members/evaluate.ts';
import { restartHazards } from '../members/next-restart.ts';
import { findClosedPeerPorts, peerPortConditions } from '../members/peer-ports.ts';
import { respondingText } from '../members/presence.ts';
import { evaluateSuccession } from '../members/succession.ts';
import { checkPatroni } from '../patroni.ts';
import { reportOf } from '../report.ts';
import { commandBuildersOf } from '../rolling/command-builders.ts';
import { planRollout } from '../rolling/rolling.ts';
import type { CheckContext, DoctorCheck, Finding } from '../types.ts';
import { firstSeenOf, parseFirstSeen, pastGracePeriod } from '../members/grace-period.ts';

export const members: DoctorCheck = {
  name: 'members',
  async run(checkContext) {
    const { view, by, state, context, samples, succession, cluster } = checkContext;
    const local = await findLocalMembers(cluster, view, context.signal);
    const [closedPorts, split, patroni] = await Promise.all([
      findClosedPeerPorts(view, local, context.signal),
      checkForSplit(checkContext, local),
      checkPatroni(cluster, view, context),
    ]);
    const all = [
      ...conditionsOf(view, { samples: new Map([...samples].map(([id, [, latest]]) => [id, latest])) }),
      ...peerPortConditions(view, closedPorts, commandBuildersOf(checkContext).etcdctl),
    ];
    const nowMs = context.now().getTime();
    const since = firstSeenOf(all, parseFirstSeen(state.learned.members?.value), nowMs);
    if (by === 'schedule') state.learned.members = { backup: '', value: since };
    const shown = by === 'schedule' ? pastGracePeriod(all, since, nowMs) : certainOf(all);
    const findings = await Promise.all(
      shown.map(async ({ finding, settings, unchanged }): Promise<Finding> =>
        settings === undefined ? finding : { ...finding, steps: await planRollout(checkContext, [settings], unchanged) },
      ),
    );
    const recoveries = succession === undefined ? [] : evaluateSuccession(succession, cluster.backup.stores.length > 0);
    const { disks, gaps, unchecked } = await readMemberDisks(cluster, view, context);
    const measured = [measuredOf(view), ...unreadSettingsText(view, local), ...diskLimitsOf(disks)].join('; ');
    // Some hazards harm only an operator's next edit or start, so the daemon stays silent.
    const hazards = restartHazards(local).filter(({ code }) => by === 'operator' || FINDINGS[code].behavior.alert !== 'none-command-only');
    const report = reportOf('members', {
      measured,
      findings: [...recoveries, ...split.findings, ...findings, ...evaluateDisks(disks), ...hazards, ...patroni.findings],
      gaps: [...gapsOf(view), ...split.gaps, ...gaps],
    });
    // The grace period starts again with each restart of the daemon.
    const inGracePeriod = all.filter((condition) => !shown.includes(condition));
    const unknownSplit = split.gaps.length > 0 ? ['cluster-split' as const] : [];
    const unknownWait = patroni.isChecked ? [] : ['patroni-waiting' as const];
    return {
      ...report,
      notes: [...split.notes, ...(await checkSingleEndpoint(checkContext))],
      unchecked: [...unchecked, ...unknownSplit, ...unknownWait, ...inGracePeriod.map(({ finding }) => finding.code)],
    };
  },
};

function measuredOf(view: CheckContext['view']): string {
  const learners = view.members.length - votersOf(view).length;
  const versions = new Set(view.members.flatMap(({ status }) => status?.version ?? []));
  return [
    respondingText(view),
    ...(learners === 0 ? [] : [count(learners, 'learner')]),
    ...(versions.size === 0 ? [] : [`etcd ${[...versions].toSorted().join(' and ')}`]),
  ].join('; ');
}

/** Only the host of a member shows its settings. */
function unreadSettingsText({ members: all }: ClusterView, local: LocalMembers): string[] {
  const read = local.members.filter(({ instance }) => instance.effective.complete).map(({ name }) => name);
  if (all.every(({ name }) => read.includes(name))) return [];
  return [read.length === 0 ? 'settings not checked from here' : `settings checked only for ${read.join(', ')}`];
}

function gapsOf(view: ClusterView): string[] {
  if (view.listed === undefined || (!view.quorum && knownQuorum(view) === undefined))
    return view.notes.length > 0 ? [...view.notes] : ['no member returns the member list'];
  return view.members.flatMap((member) =>
    isUnknown(member, view) ? [`${memberText(labelOf(member))} ${unknownText(member)}; ${reachHint(member)}`] : [],
  );
}

// Says beforehand that the backups of a cluster depend on one of its members.

/** Returns at most one note. */
async function checkSingleEndpoint(checkContext: CheckContext): Promise<string[]> {
  const { access, view } = checkContext;
  const [only, ...more] = credentialsOf(access).endpoints;
  if (only === undefined || more.length > 0 || votersOf(view).length < 2) return [];
  // A load balancer fails over by itself.
  const isOneMember = statusesOf(view).some(({ endpoint, balanced }) => endpoint === only.url && balanced !== true);
  const obstacle = isOneMember ? await findObstacle(checkContext) : undefined;
  if (obstacle === undefined) return [];
  return [`only one endpoint, ${only.url}: backups stop while it is down, ${obstacle}. List all members in \`endpoints\``];
}

async function findObstacle({ access, view, context }: CheckContext): Promise<string | undefined> {
  if (access.user !== undefined) return 'because the password is sent to no other address';
  const path = knownMembersPath({ ...access, knownMembers: { stateDir: context.config.stateDir } });
  if (path === undefined) return 'because `discover` is off';
  if (statusesOf(view).length < 2) return 'because no other member responds to this host';
  const known = await readKnownMembers(path, context.signal);
  return known === undefined ? 'unless `run` takes them and keeps its state directory' : undefined;
}

// Judges a cluster by the settings of this host's member too: an etcd that has data ignores `initial-cluster`.

const PROBE_TIMEOUT_MS = 2_000;

/** What runs on a host. Both fields are undefined if only its peer port is known to be open. */
type Observed = Pick<PeerObservation, 'clusterId' | 'members'>;

/** `unrelated`: it is this cluster under another name or address, or its member was removed. */
type Standing = 'separate' | 'unknown' | 'absent' | 'unrelated';

interface SplitReport {
  readonly findings: readonly Finding[];
  readonly gaps: readonly string[];
  readonly notes: readonly string[];
}

const NOTHING: SplitReport = { findings: [], gaps: [], notes: [] };

/**
 * Contacts only the hosts that the settings name, and the member list lacks. A host that was started or restored on its own
 * is the only member. In a larger cluster, the setting is merely out of date.
 */
async function checkForSplit(checkContext: CheckContext, { members: [local] }: LocalMembers): Promise<SplitReport> {
  const { view, context } = checkContext;
  if (local === undefined || view.listed === undefined || view.members.length > 1) return NOTHING;
  const { name, instance } = local;
  const unlisted = votersInSettings(instance).filter((host) => isHttp(host.peerUrls[0]) && !isListed(host, view.members));
  if (unlisted.length === 0) return NOTHING;

  const { readAt, dataDir = 'DATA_DIR' } = instance.effective;
  const [database, observed] = await Promise.all([
    readAt && readDatabaseFacts(readAt.dataDir, context.signal),
    Promise.all(unlisted.map((host) => probeHost(host, instance, checkContext))),
  ]);
  const standings = unlisted.map((host, index) => standingOf(host, observed[index], view, database?.hasRemovedMembers));
  const hostsThatAre = (standing: Standing): Voter[] => unlisted.filter((_, index) => standings[index] === standing);
  const separate = hostsThatAre('separate');
  const unlistedText = (host: Voter): string => `initial-cluster of ${name} names ${host.name} (${host.peerUrls[0]}), which is no member`;
  return {
    findings:
      separate.length === 0
        ? []
        : [{ code: 'cluster-split', subject: name, measured: describeSplit(separate, name), steps: splitSteps(name, dataDir) }],
    gaps: hostsThatAre('unknown').map((host) => `what runs on another host: ${unlistedText(host)}. Run \`doctor\` as root on both hosts`),
    notes: hostsThatAre('absent').map((host) => `${unlistedText(host)}, and does not respond. An etcd that has data ignores that setting`),
  };
}

/** @param hasRemovedMembers undefined if this user cannot read the database */
function standingOf(
  host: Voter,
  observed: Observed | undefined,
  view: Pick<ClusterView, 'clusterId' | 'members'>,
  hasRemovedMembers: boolean | undefined,
): Standing {
  if (observed === undefined) return hasRemovedMembers === false ? 'absent' : 'unrelated';
  const { clusterId, members = [] } = observed;
  // --force-new-cluster also removes members. It keeps the cluster ID.
  const isLeftBehind = clusterId === view.clusterId && isListed(host, members);
  if (isLeftBehind) return 'separate';
  if (hasRemovedMembers === true) return 'unrelated';

  // Every etcd that first started with default settings has the same IDs, so the member lists decide.
  const isOwn = ({ name, clientUrls }: Voter): boolean =>
    view.members.some((own) => own.name === name && String(own.clientUrls) === String(clientUrls));
  if (clusterId === view.clusterId && members.length > 0 && members.every(isOwn)) return 'unrelated';
  const isOtherCluster = clusterId !== undefined && (clusterId !== view.clusterId || members.length > 0);
  return isOtherCluster && hasRemovedMembers === false ? 'separate' : 'unknown';
}

/** Sends no password. @returns undefined if nothing listens there */
async function probeHost(host: Voter, instance: EtcdInstance, { access, context }: CheckContext): Promise<Observed | undefined> {
  const limits = { signal: context.signal, timeoutMs: PROBE_TIMEOUT_MS };
  const endpoint = dialable(access, clientPortAtPeerHost(instance, host) ?? '');
  const isElsewhere = endpoint !== undefined && !instance.effective.clientUrls.includes(endpoint);
  const [atPeerPort, atClientPort] = await Promise.all([
    probePeers([host], await readPeerTls(instance.effective), limits),
    isElsewhere ? probeEndpoints({ ...withoutLogin(access), endpoints: [endpoint] }, limits) : [],
  ]);
  const observed: readonly Observed[] = [...atPeerPort, ...atClientPort];
  return observed.find(({ clusterId }) => clusterId !== undefined) ?? observed[0];
}

function splitSteps(name: string, dataDir: string): Step[] {
  const replace = command('etcd-warden', 'member', 'replace', memberArgument(name));
  return [
    {
      title: howToEndSplit('recover the cluster'),
      commands: [command('etcd-warden', 'recover', '--from-data-dir', dataDir)],
      answer: 'what is lost, then a question. At the end, the command for each other host',
      notes: [`if the others are still one cluster, and are right, use \`${replace}\` with their --endpoints instead`],
      decision: true,
    },
    manualStep(`only if they are meant to be separate clusters: remove them from initial-cluster of ${name}, and restart etcd`),
  ];
}
