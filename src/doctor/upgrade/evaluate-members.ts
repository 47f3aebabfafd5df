/** Evaluates whether the members are ready for an upgrade: their health, their versions and their stored member lists. */
import type { V2Api } from '../../etcd/client/http-json.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { isUnknown, reachHint, unknownText } from '../../etcd/cluster/voters.ts';
import { bugsOf, bugText } from '../../etcd/known-bugs.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import type { UsedSettings } from '../../platform/settings.ts';
import { compareNames, maximum, minimum } from '../../util/values.ts';
import { memberText } from '../../util/names.ts';
import { listText, plural } from '../../util/words.ts';
import type { Finding } from '../types.ts';
import type { Differences, NamedMember } from './membership.ts';
import {
  downgradeMinorOf,
  downgradeSuffix,
  mustUpdateFirst,
  panicsOnOldWal,
  recommendedRelease,
  releaseOf,
  type Target,
} from './releases.ts';

export function evaluateHealth({ members, quorum, alarms, strays }: ClusterView): Finding[] {
  const problems = [
    ...(quorum ? [] : ['the cluster has no quorum']),
    ...members.flatMap((member) => {
      if (!member.started) return [`${memberText(labelOf(member))} was added, but never started`];
      if (isUnknown(member, { strays })) return [`${memberText(labelOf(member))} ${unknownText(member)}; ${reachHint(member)}`];
      if (!member.reachable) return [`${memberText(labelOf(member))} does not respond: ${member.error?.message ?? 'no response'}`];
      return member.learner || member.readMs !== undefined || !quorum ? [] : [`reads through ${memberText(labelOf(member))} fail`];
    }),
    ...new Set(alarms.map(({ type }) => `the ${type} alarm is active`)),
  ];
  const [measured, ...evidence] = problems;
  return measured === undefined ? [] : [{ code: 'not-ready-for-upgrade', measured, evidence }];
}

export function evaluateReleases({ view, target }: UpgradeFacts): Finding[] {
  const members = view.members.flatMap((member) => {
    const release = releaseOf(member.status?.version ?? '');
    return release === undefined ? [] : [{ member, ...release, version: member.status!.version }];
  });
  const oldest = minimum(members.map(({ minor }) => minor));
  const newest = maximum(members.map(({ minor }) => minor));
  const findings: Finding[] = [];
  if (newest > oldest) {
    const behind = members.filter(({ minor }) => minor === oldest);
    const names = namesOf(behind.map(({ member }) => member));
    const remedy =
      downgradeMinorOf(view) === undefined
        ? `upgrade ${names} to etcd 3.${oldest + 1} before anything else`
        : `finish the downgrade before anything else; or cancel it, and then install etcd 3.${oldest + 1} on ${names} again`;
    findings.push({ code: 'upgrade-unfinished', measured: `${versionsText(view)}${downgradeSuffix(view)}`, remedy });
  }
  if (target.minor > oldest + 1) {
    const between = Array.from(
      { length: target.minor - oldest - 1 },
      (_, index) => `etcd ${recommendedRelease(oldest + 1 + index)} or later`,
    );
    const measured = `between etcd 3.${oldest} and 3.${target.minor}, all members have to run ${between.join(', and then ')}`;
    findings.push({ code: 'minor-skipped', measured });
  }
  const outdated = members.filter(({ minor, version }) => minor < target.minor && mustUpdateFirst(version));
  for (const [minor, group] of Map.groupBy(outdated, (one) => one.minor)) findings.push(updateFirst(minor, group));
  return [...findings, ...evaluateTarget(target, oldest)];
}

export function evaluateRunningReleases({ members }: Pick<ClusterView, 'members'>): Finding[] {
  return Array.from(byVersion(members), ([version, group]): Finding[] => {
    const [measured, ...evidence] = bugsOf(version).flatMap((bug) => (bug.affects.data === undefined ? [] : [bugText(bug, version)]));
    const minor = releaseOf(version)?.minor;
    if (measured === undefined || minor === undefined) return [];
    const remedy = `update to etcd ${recommendedRelease(minor)} or later, one member at a time`;
    return [{ code: 'release-loses-data', subject: namesOf(group), measured, evidence, remedy }];
  }).flat();
}

function byVersion(members: readonly Member[]): ReadonlyMap<string, readonly Member[]> {
  const responding = members.filter(({ status }) => status !== undefined);
  return Map.groupBy(responding, ({ status }) => status!.version);
}

interface OutdatedMember {
  readonly member: Member;
  readonly version: string;
}

function updateFirst(minor: number, outdated: readonly OutdatedMember[]): Finding {
  const { version } = outdated.reduce((oldest, one) => (patchOf(one) < patchOf(oldest) ? one : oldest));
  const bugs = bugsOf(version).filter(({ affects }) => affects.upgrade !== undefined || affects.promotion === 'avoid');
  const [first = `etcd's upgrade guide does not allow upgrading from etcd ${version} to etcd 3.${minor + 1}`, ...others] = bugs.map((bug) =>
    bugText(bug, version),
  );
  return {
    code: 'upgrade-bugs',
    subject: namesOf(outdated.map(({ member }) => member)),
    measured: first,
    evidence: others,
    remedy: `update all members to etcd ${recommendedRelease(minor)} or later before upgrading any of them to etcd 3.${minor + 1}`,
  };
}

function patchOf({ version }: OutdatedMember): number {
  return releaseOf(version)?.patch ?? 0;
}

/** Reports only bugs that a later patch release fixes, because the others cannot be avoided. */
function evaluateTarget({ minor, patch }: UpgradeFacts['target'], oldestMinor: number): Finding[] {
  if (patch === undefined) return [];
  const version = `3.${minor}.${patch}`;
  const avoidable = bugsOf(version).filter(({ ranges }) =>
    ranges.some(([, fixed]) => releaseOf(fixed)?.minor === minor && isAfter(fixed, patch)),
  );
  const bugs = avoidable.map((bug) => bugText(bug, version));
  const mayHaveOldWal = oldestMinor < minor;
  if (mayHaveOldWal && panicsOnOldWal({ minor, patch }))
    bugs.unshift(`etcd ${version} panics at startup if the member has taken no raft snapshot since it ran etcd 3.5 (fixed in 3.7.4)`);
  const [measured, ...evidence] = bugs;
  if (measured === undefined) return [];
  return [
    { code: 'upgrade-bugs', subject: `etcd ${version}`, measured, evidence, remedy: `choose etcd ${recommendedRelease(minor)} or later` },
  ];
}

function isAfter(fixed: string, patch: number): boolean {
  return (releaseOf(fixed)?.patch ?? 0) > patch;
}

/** Returns one finding for each member that would change, with the databases that list it incorrectly. */
export function evaluateStoredMembership({ view, stored }: UpgradeFacts): Finding[] {
  const findings: Finding[] = [];
  for (const [code, field, text] of [
    ['member-returns', 'returning', 'is not a member, but is still listed'],
    ['member-demoted', 'demoted', 'is a voter, but is listed as a learner'],
  ] as const) {
    const wrong = new Map<string, { readonly member: NamedMember; readonly holders: Member[] }>();
    for (const holder of view.members)
      for (const member of stored.get(holder.id)?.[field] ?? []) {
        const entry = wrong.get(member.id) ?? { member, holders: [] };
        entry.holders.push(holder);
        wrong.set(member.id, entry);
      }
    for (const { member, holders } of wrong.values()) {
      const measured = `${nameAndId(member)} ${text} in the database of ${namesOf(holders)}`;
      findings.push({ code, subject: member.name, measured, remedy: repairOf(holders) });
    }
  }
  return findings;
}

/** Includes the ID, because a new member often has the name of the removed one. */
export function nameAndId({ name, id }: NamedMember): string {
  return name === id ? id : `${name} (${id})`;
}

/** etcd 3.5.26 and later repair the list shortly after startup, when they publish their addresses. */
function repairOf(holders: readonly Member[]): string {
  const old = holders.filter(({ status }) => (releaseOf(status?.version ?? '')?.minor ?? 0) < 5 || mustUpdateFirst(status?.version ?? ''));
  return old.length > 0
    ? `update all members to etcd ${recommendedRelease(5)} or later before upgrading any of them to etcd 3.6: that release corrects its database at startup`
    : `restart ${namesOf(holders)}, one at a time: this etcd release corrects its database at startup`;
}

/** Returns a summary such as `m1 runs etcd 3.5.35, m2 and m3 run etcd 3.6.16`. */
export function versionsText({ members }: Pick<ClusterView, 'members'>): string {
  const groups = byVersion(members);
  const [only, another] = groups.keys();
  if (only === undefined) return 'no member reports its version';
  if (another === undefined && members.every(({ reachable }) => reachable))
    return plural(members.length, `the member runs etcd ${only}`, `all members run etcd ${only}`);
  return Array.from(groups, ([version, group]) => `${namesOf(group)} ${plural(group.length, 'runs', 'run')} etcd ${version}`).join(', ');
}

export function namesOf(members: readonly Pick<Member, 'id' | 'name'>[]): string {
  return listText(members.map(labelOf).toSorted(compareNames));
}

/** What `--upgrade` measured, as input for the evaluation. The maps are keyed by member ID. */
export interface UpgradeFacts {
  readonly view: ClusterView;
  readonly target: Target;
  /** Contains only the members whose database was read. */
  readonly stored: ReadonlyMap<bigint, Differences>;
  readonly settings: ReadonlyMap<bigint, UsedSettings>;
  readonly v2: ReadonlyMap<bigint, V2Api>;
  readonly auth: boolean;
}
