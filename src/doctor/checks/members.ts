/** Checks that all members are present and consistent with each other, and that their disks have room. */
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { knownQuorum, labelOf, statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { knownMembersPath, readKnownMembers } from '../../etcd/cluster/known-members-file.ts';
import { isUnknown, reachHint, unknownText, votersOf } from '../../etcd/cluster/voters.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { memberText } from '../../util/names.ts';
import { count } from '../../util/words.ts';
import { diskLimitsOf, evaluateDisks, readMemberDisks } from '../disks.ts';
import { findLocalMembers, type LocalMembers } from '../local-members.ts';
import { certainOf, conditionsOf } from '../members/evaluate.ts';
import { restartHazards } from '../members/next-restart.ts';
import { findClosedPeerPorts, peerPortConditions } from '../members/peer-ports.ts';
import { respondingText } from '../members/presence.ts';
import { checkForSplit } from '../members/split.ts';
import { evaluateSuccession } from '../members/succession.ts';
import type { Condition } from '../members/types.ts';
import { reportOf } from '../report.ts';
import { commandBuildersOf } from '../rolling/command-builders.ts';
import { planRollout } from '../rolling/rolling.ts';
import type { CheckContext, DoctorCheck, Finding } from '../types.ts';

export const members: DoctorCheck = {
  name: 'members',
  async run(checkContext) {
    const { view, by, state, context, samples, succession, cluster } = checkContext;
    const local = await findLocalMembers(cluster, view, context.signal);
    const [closedPorts, split] = await Promise.all([findClosedPeerPorts(view, local, context.signal), checkForSplit(checkContext, local)]);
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
      findings: [...recoveries, ...split.findings, ...findings, ...evaluateDisks(disks), ...hazards],
      gaps: [...gapsOf(view), ...split.gaps, ...gaps],
    });
    // The grace period starts again with each restart of the daemon.
    const inGracePeriod = all.filter((condition) => !shown.includes(condition));
    const unknownSplit = split.gaps.length > 0 ? ['cluster-split' as const] : [];
    return {
      ...report,
      notes: [...split.notes, ...(await checkSingleEndpoint(checkContext))],
      unchecked: [...unchecked, ...unknownSplit, ...inGracePeriod.map(({ finding }) => finding.code)],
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

// Tracks how long conditions have lasted, so that a scheduled run does not report restarts and upgrades. Pure.

/** When each condition was first observed, in ms since the Unix epoch, by condition key. */
export type FirstSeen = Readonly<Record<string, number>>;

/** @param value the state of an earlier doctor run, which may have any shape */
export function parseFirstSeen(value: unknown): FirstSeen {
  return Object.fromEntries(
    Object.entries(Object(value) as Readonly<Record<string, unknown>>).filter((entry): entry is [string, number] =>
      Number.isFinite(entry[1]),
    ),
  );
}

export function firstSeenOf(conditions: readonly Condition[], before: FirstSeen, nowMs: number): FirstSeen {
  return Object.fromEntries(conditions.map(({ key }) => [key, Math.min(before[key] ?? nowMs, nowMs)]));
}

export function pastGracePeriod(conditions: readonly Condition[], since: FirstSeen, nowMs: number): Condition[] {
  return conditions.filter(({ key, graceMs }) => nowMs - (since[key] ?? nowMs) >= graceMs);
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
