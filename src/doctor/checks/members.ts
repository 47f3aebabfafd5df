/** Checks that all members are present and consistent with each other, and that their disks have room. */
import { knownQuorum, labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { isUnknown, reachHint, unknownText, votersOf } from '../../etcd/cluster/voters.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { count } from '../../util/plural.ts';
import { certainOf, conditionsOf } from '../members/evaluate.ts';
import { respondingText } from '../members/presence.ts';
import { pastGracePeriod, parseFirstSeen, firstSeenOf } from '../members/grace-period.ts';
import { findLocalMembers, type LocalMembers } from '../local-members.ts';
import { restartHazards } from '../members/next-restart.ts';
import { findClosedPeerPorts, peerPortConditions } from '../members/peer-ports.ts';
import { diskLimitsOf, evaluateDisks, readMemberDisks } from '../disks.ts';
import { commandBuildersOf } from '../rolling/command-builders.ts';
import { reportOf } from '../report.ts';
import { planRollout } from '../rolling/rolling.ts';
import type { DoctorCheck, Finding, CheckContext } from '../types.ts';
import { evaluateSuccession } from '../members/succession.ts';
import { memberText } from '../../util/names.ts';
import { checkSingleEndpoint } from '../members/single-endpoint.ts';
import { checkForSplit } from '../members/split.ts';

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
