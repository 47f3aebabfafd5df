/** The steps of an upgrade: a backup first, then one member at a time, the leader last. */
import type { Member } from '../../etcd/types.ts';
import { type MemberHost, PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { Step } from '../../step.ts';
import { locationOf, type CommandTarget, etcdctlCommand, wardenCommand } from '../rolling/command-builders.ts';
import type { CheckContext } from '../types.ts';
import { minimum } from '../../util/arrays.ts';
import { mustUpdateFirst, releaseOf, recommendedRelease, type Target } from './releases.ts';
import { type RemovedSetting, removedBetween } from './removed-settings.ts';

/** All members that do not run this release yet are upgraded to it before the next stage starts. */
export interface Stage {
  readonly minor: number;
  /** The release to install, such as `3.5.32 or later`. */
  readonly release: string;
  readonly members: readonly Member[];
}

export function stagesOf({ members, leader }: Pick<CheckContext['view'], 'members' | 'leader'>, target: Target): readonly Stage[] {
  const rank = (member: Member): number => (member.id === leader ? 2 : member.learner ? 0 : 1);
  const known = members
    .toSorted((a, b) => rank(a) - rank(b))
    .flatMap((member) => {
      const release = releaseOf(member.status?.version ?? '');
      return release === undefined ? [] : [{ member, release, version: member.status!.version }];
    });
  const stages: Stage[] = [];
  for (let minor = minimum(known.map(({ release }) => release.minor)); minor <= target.minor; minor += 1) {
    const isLast = minor === target.minor;
    const behind = known.filter(({ release, version }) => {
      if (release.minor !== minor) return release.minor < minor;
      return isLast ? release.patch < (target.patch ?? 0) : mustUpdateFirst(version);
    });
    const release = isLast && target.patch !== undefined ? `3.${minor}.${target.patch}` : `${recommendedRelease(minor)} or later`;
    if (behind.length > 0) stages.push({ minor, release, members: behind.map(({ member }) => member) });
  }
  return stages;
}

export interface UpgradePlan {
  readonly stages: readonly Stage[];
  readonly platform: MemberHost['platform'];
  /** The oldest minor version that is running. */
  readonly from: number;
  /** Whether the settings of some members are unknown. */
  readonly unread: boolean;
  readonly commandTarget: CommandTarget;
  /** The target of a downgrade in progress. etcd keeps the cluster at that version until the downgrade ends. */
  readonly downgradeMinor?: number | undefined;
}

export function upgradeSteps({ stages, platform, from, unread, commandTarget, downgradeMinor }: UpgradePlan): readonly Step[] {
  if (stages.length === 0) return [];
  const steps: Step[] = [{ title: 'take a backup', commands: [backupCommand(commandTarget)] }];
  if (downgradeMinor !== undefined)
    steps.push({
      title: `cancel the downgrade to etcd 3.${downgradeMinor}, with etcdctl 3.6 or later`,
      commands: [etcdctlCommand(commandTarget, undefined, 'downgrade', 'cancel')],
    });
  let before = from;
  for (const [index, { minor, release, members }] of stages.entries()) {
    const removed = unread ? removedBetween(before, minor) : [];
    before = minor;
    if (removed.length > 0)
      steps.push({
        title: `check for these settings on all members, and remove them as you install etcd 3.${minor}: it does not start with them`,
        commands: patternsOf(removed),
      });
    for (const member of members)
      steps.push({
        title: `${PLATFORM_TABLE[platform].install(release)}, and continue only when all members respond`,
        where: locationOf(member),
        commands: [wardenCommand(commandTarget, 'status', '--cluster-only')],
      });
    const next = stages[index + 1];
    if (next !== undefined)
      steps.push({ title: 'check the next stage', commands: [wardenCommand(commandTarget, 'doctor', '--upgrade', `3.${next.minor}`)] });
  }
  return steps;
}

function backupCommand(commandTarget: CommandTarget): string {
  const to = commandTarget.cluster.backup.stores.length === 0 ? ['--to', '/var/backups/etcd'] : [];
  return wardenCommand(commandTarget, 'backup', '--label', 'before-upgrade', ...to);
}

/** Collapses each family of flags into one pattern. etcd 3.7 has no experimental flags at all. */
function patternsOf(removed: readonly RemovedSetting[]): string[] {
  const patterns = removed.map(({ flag, minor, value }) => {
    if (minor >= 7 && flag.startsWith('experimental-')) return '--experimental-*';
    return flag.startsWith('proxy') ? '--proxy*' : `--${flag}${value === undefined ? '' : `=${value}`}`;
  });
  return [...new Set(patterns)];
}
