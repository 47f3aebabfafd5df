/** Implements `doctor --upgrade`: its checks, and the steps of the upgrade. */
import { probeV2Api, type V2Api } from '../../etcd/client/http-json.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import type { Member } from '../../etcd/types.ts';
import { type MemberHost, PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { Step } from '../../step.ts';
import { minimum } from '../../util/values.ts';
import { findLocalMembers } from '../local-members.ts';
import { restartHazards, withPrecautions } from '../members/next-restart.ts';
import { reportOf } from '../report.ts';
import { type CommandTarget, etcdctlCommand, locationOf, wardenCommand } from '../rolling/command-builders.ts';
import { detectHostSetup } from '../rolling/host-setup.ts';
import type { CheckContext, CheckReport } from '../types.ts';
import { readUsedSettings } from '../used-settings.ts';
import {
  evaluateHealth,
  evaluateReleases,
  evaluateRunningReleases,
  evaluateStoredMembership,
  namesOf,
  type UpgradeFacts,
  versionsText,
} from './evaluate-members.ts';
import {
  evaluateAuth,
  evaluateSettings,
  evaluateV2Api,
  evaluateV2Files,
  LAST_WITH_V2,
  namesWith,
  readV2Files,
  removedBetween,
  type RemovedSetting,
  type V2Files,
} from './evaluate-settings.ts';
import { isSame, type StreamedLists, streamLists } from './membership.ts';
import { downgradeMinorOf, downgradeSuffix, mustUpdateFirst, recommendedRelease, releaseOf, type Target } from './releases.ts';

export interface UpgradeReport extends CheckReport {
  /** The steps of the whole upgrade. The steps of a finding only fix that finding. */
  readonly steps: readonly Step[];
}

const V2_GAP = 'v2 data from an earlier --enable-v2, which stops etcd 3.6: run this command as root on the host of a member';

const NO_LISTS: StreamedLists = { stored: new Map(), auth: false, gaps: [] };

/** @throws only when the signal aborts */
export async function checkUpgrade(checkContext: CheckContext, target: Target): Promise<UpgradeReport> {
  const { view, access } = checkContext;
  const dropsV2 = target.minor > LAST_WITH_V2;
  const [host, settings, v2, lists] = await Promise.all([
    detectHostSetup(checkContext),
    readUsedSettings(view, checkContext.context.signal),
    dropsV2 ? probeV2Apis(checkContext) : new Map<bigint, V2Api>(),
    dropsV2 ? streamLists(checkContext) : NO_LISTS,
  ]);
  const facts: UpgradeFacts = { view, target, settings, v2, stored: lists.stored, auth: lists.auth || access.user !== undefined };
  const stages = stagesOf(view, target);
  const local = await findLocalMembers(checkContext.cluster, view, checkContext.context.signal);
  // A member that still serves the v2 API has a finding of its own.
  const v2Files: V2Files = dropsV2 && v2.size === 0 ? await readV2Files(view, local, checkContext.context.signal) : new Map();
  const unreadV2 = namesWith(v2Files, 'unread');
  // All members have the same v2 keys, so the files of one are evidence.
  const isV2Unknown = v2Files.size > 0 && unreadV2.length === v2Files.size;
  const gaps = [...lists.gaps, ...(isV2Unknown ? [V2_GAP] : [])];
  // The `members` check reports these.
  const hazards = restartHazards(local);
  const findings = [
    evaluateHealth(view),
    evaluateRunningReleases(view),
    evaluateReleases(facts),
    evaluateStoredMembership(facts),
    evaluateSettings(facts),
    evaluateV2Api(facts),
    evaluateV2Files(v2Files),
    evaluateAuth(facts),
  ].flat();
  const plan = {
    stages,
    platform: host.platform,
    from: minimum(statusesOf(view).map(({ version }) => releaseOf(version)?.minor ?? target.minor)),
    unread: view.members.some(({ id }) => settings.get(id)?.complete !== true),
    commandTarget: checkContext,
    downgradeMinor: downgradeMinorOf(view),
  };
  const clear =
    findings.length + hazards.length === 0 && gaps.length === 0 && plan.downgradeMinor === undefined
      ? `; nothing was found that prevents an upgrade to etcd 3.${target.minor}`
      : '';
  const result =
    stages.length === 0
      ? ', so no member needs this upgrade'
      : `${listsText(facts)}${clear}${plan.unread ? '; the settings and files of members on other hosts were not checked' : ''}`;
  return {
    ...reportOf('upgrade', { measured: `${versionsText(view)}${result}${downgradeSuffix(view)}`, findings, gaps }),
    steps: withPrecautions(upgradeSteps(plan), hazards),
  };
}

function listsText({ stored, view }: UpgradeFacts): string {
  const correct = view.members.filter(({ id }) => {
    const differences = stored.get(id);
    return differences !== undefined && isSame(differences);
  });
  if (correct.length === 0) return '';
  return correct.length === view.members.length
    ? ', and the stored member list is correct'
    : `, and the member list stored by ${namesOf(correct)} is correct`;
}

async function probeV2Apis({ view, access, context }: CheckContext): Promise<ReadonlyMap<bigint, V2Api>> {
  const old = statusesOf(view).filter(({ version }) => (releaseOf(version)?.minor ?? 0) <= LAST_WITH_V2);
  const results = await Promise.all(
    old.map(async ({ memberId, endpoint }) => [memberId, await probeV2Api(access, endpoint, context.signal)] as const),
  );
  return new Map(results.flatMap(([id, result]) => (result === undefined ? [] : [[id, result] as const])));
}

// The steps of an upgrade: a backup first, then one member at a time, the leader last.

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
