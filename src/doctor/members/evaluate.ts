/** Evaluates the members of a cluster from a single probe. Pure. */
import { divergenceText, labelOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { compareNames, maximum } from '../../util/values.ts';
import { memberText } from '../../util/names.ts';
import { formatBytes } from '../../util/units.ts';
import { probedAlarm } from '../assessment/alarms.ts';
import type { Finding } from '../types.ts';
import { downgradeMinorOf, downgradeSuffix, releaseOf, reportsDowngrade } from '../upgrade/releases.ts';
import { absences, composition, deadEndpoints, strayConditions } from './presence.ts';
import { CHANGE_GRACE_MS, type Condition, type MembersObservation, RESTART_GRACE_MS } from './types.ts';

/**
 * For `status` and other callers that have only a view.
 * @param part any other known facts
 */
export function evaluateMembers(view: ClusterView, part: Partial<Omit<MembersObservation, 'view'>> = {}): Finding[] {
  return certainOf(conditionsOf(view, part)).map(({ finding }) => finding);
}

/** Selects the conditions that a single probe proves. */
export function certainOf(conditions: readonly Condition[]): Condition[] {
  return conditions.filter(({ needsTime }) => needsTime !== true);
}

/** The only source of findings about the members of a probe. `doctor`, `status` and the daemon differ only in how long they wait. */
export function conditionsOf(view: ClusterView, part: Partial<Omit<MembersObservation, 'view'>> = {}): Condition[] {
  const members = view.members.toSorted((a, b) => compareNames(labelOf(a), labelOf(b)));
  const observation: MembersObservation = {
    view: { ...view, members },
    samples: new Map(),
    ...part,
  };
  const urgent = [
    ...corruption(observation),
    ...replicationConditions(observation),
    ...strayConditions(observation),
    ...absences(observation),
  ];
  // Without quorum, the membership cannot be changed and no member keeps up.
  return view.quorum
    ? [
        ...urgent,
        ...deadEndpoints(observation),
        ...composition(observation),
        ...lags(observation),
        ...versions(observation),
        ...quotas(observation),
        ...clocks(observation),
        ...nearLimits(observation),
      ]
    : urgent;
}

function corruption({ view }: MembersObservation): Condition[] {
  return probedAlarm('CORRUPT', view).map((finding) => ({ key: 'corrupt', graceMs: 0, finding }));
}

// Detects differences between members that should be consistent.

export function versions({ view }: MembersObservation): Condition[] {
  const groups = Map.groupBy(
    view.members.flatMap((member) => (member.status === undefined ? [] : [{ name: labelOf(member), version: member.status.version }])),
    ({ version }) => version,
  );
  if (groups.size < 2) return [];
  const sorted = [...groups].toSorted(([a], [b]) => compareNames(a, b));
  const [oldest, behind] = sorted[0]!;
  const newest = sorted.at(-1)![0];
  const names = behind.map(({ name }) => name).join(', ');
  const running = sorted.map(([version, members]) => `${members.map(({ name }) => name).join(', ')}: etcd ${version}`).join('; ');
  return [
    {
      key: `versions ${oldest}`,
      graceMs: CHANGE_GRACE_MS,
      finding: {
        code: 'mixed-versions',
        measured: `${running}${downgradeSuffix(view)}`,
        remedy: `${downgradeRemedy(view) ?? upgradeRemedy(names, oldest, newest)} Take a backup first.`,
      },
    },
  ];
}

function downgradeRemedy(view: ClusterView): string | undefined {
  const target = downgradeMinorOf(view);
  if (target === undefined) return undefined;
  const remaining = view.members.filter(({ status }) => (releaseOf(status?.version ?? '')?.minor ?? 0) > target);
  if (remaining.length === 0) return undefined;
  return `Finish the downgrade: install etcd 3.${target} on ${remaining.map(labelOf).join(', ')}, one member at a time.`;
}

function upgradeRemedy(names: string, oldest: string, newest: string): string {
  const upgrade = `Upgrade ${names} from ${oldest} to ${newest}`;
  const mayBeDowngrade = releaseOf(oldest)?.minor !== releaseOf(newest)?.minor && !reportsDowngrade(newest);
  return mayBeDowngrade ? `${upgrade}, unless you are downgrading the cluster: these releases do not report a downgrade.` : `${upgrade}.`;
}

export function quotas({ view, samples }: MembersObservation): Condition[] {
  const known = view.members.flatMap((member) => {
    const bytes = samples.get(hex(member.id))?.quotaBytes ?? member.status?.dbSizeQuota;
    return bytes === undefined ? [] : [{ name: labelOf(member), bytes: bytes < 0 ? Infinity : bytes }];
  });
  const groups = [...Map.groupBy(known, ({ bytes }) => bytes)].toSorted(([a], [b]) => a - b);
  if (groups.length < 2) return [];
  const largestQuota = groups.findLast(([bytes]) => bytes !== Infinity)?.[0] ?? 0;
  // A member without a quota can have outgrown that of the others.
  const largestDatabase = maximum(view.members.map(({ status }) => status?.dbSize ?? 0));
  const common = largestDatabase < largestQuota ? largestQuota : 2 ** Math.ceil(Math.log2(2 * largestDatabase));
  const text = (bytes: number): string => (bytes === Infinity ? 'no quota' : formatBytes(bytes));
  return [
    {
      key: 'quotas',
      graceMs: CHANGE_GRACE_MS,
      finding: {
        code: 'quotas-differ',
        measured: groups.map(([bytes, members]) => `${members.map(({ name }) => name).join(', ')}: ${text(bytes)}`).join('; '),
        remedy: `Set --quota-backend-bytes=${common} (${formatBytes(common)}) on all members, if their disks have enough space for it.`,
      },
      settings: [{ flag: 'quota-backend-bytes', value: String(common) }],
      unchanged: known.filter(({ bytes }) => bytes === common).map(({ name }) => name),
    },
  ];
}

/** Beyond this lag, the member rejects writes with "too many requests" (maxGapBetweenApplyAndCommitIndex in etcdserver). */
const MAX_APPLY_LAG = 5_000n;

function lags({ view }: MembersObservation): Condition[] {
  // Some members are queried only after an unreachable member has timed out. The others have moved on in the meantime,
  // so only the member's own log is comparable.
  const isSlow = view.members.some(({ error }) => error !== undefined);
  return view.members.flatMap((member): Condition[] => {
    const { learner, id, status } = member;
    const lag = isSlow && status !== undefined ? status.raftIndex - status.raftAppliedIndex : member.lag;
    if (lag === undefined || lag <= MAX_APPLY_LAG || learner) return [];
    const name = labelOf(member);
    const measured = `${name} has applied ${lag} fewer raft entries than ${isSlow ? 'it has received' : 'the most advanced member has received'}`;
    return [{ key: `lag ${hex(id)}`, graceMs: RESTART_GRACE_MS, finding: { code: 'member-behind', subject: name, measured } }];
  });
}

/**
 * etcd warns when two members' clocks are more than one second apart. The samples have a resolution of one second, so
 * clocks that appear two seconds apart differ by more than one. A clock is compared with those of the other members,
 * and with the local clock only if they agree.
 */
const SKEW_MS = 2_000;

export function clocks({ view, samples }: MembersObservation): Condition[] {
  const known = view.members.flatMap((member) => {
    const aheadMs = samples.get(hex(member.id))?.clockAheadMs;
    return aheadMs === undefined ? [] : [{ name: labelOf(member), aheadMs }];
  });
  const [first] = known;
  if (first === undefined) return [];
  if (known.length === 1) return Math.abs(first.aheadMs) < SKEW_MS ? [] : [skew(first.name, first.aheadMs, 'that of this host')];
  // The majority is taken to be correct. With two members, it is the clock closer to the local one.
  const usual =
    known.length > 2
      ? known.map(({ aheadMs }) => aheadMs).toSorted((a, b) => a - b)[Math.floor(known.length / 2)]!
      : known.map(({ aheadMs }) => aheadMs).toSorted((a, b) => Math.abs(a) - Math.abs(b))[0]!;
  const wrong = known.filter(({ aheadMs }) => Math.abs(aheadMs - usual) >= SKEW_MS);
  const right = `that of ${known.flatMap((one) => (wrong.includes(one) ? [] : [one.name])).join(', ')}`;
  const conditions = wrong.map(({ name, aheadMs }) => skew(name, aheadMs - usual, right));
  // The local clock matters too, because it timestamps the backups.
  return Math.abs(usual) < SKEW_MS ? conditions : [...conditions, skew('this host', -usual, right)];
}

function skew(name: string, aheadMs: number, reference: string): Condition {
  const seconds = Math.round(Math.abs(aheadMs) / 1000);
  const measured = `the clock of ${name} is ${seconds} s ${aheadMs > 0 ? 'ahead of' : 'behind'} ${reference}`;
  return { key: `clock ${name}`, graceMs: 0, finding: { code: 'clock-skew', subject: name, measured } };
}

// Warns of a member that will soon reach its limit of open files.

/** etcd keeps this many file descriptors for itself, and accepts no client connection beyond the rest (embed/etcd.go). */
const RESERVED_FILES = 150;
const NEAR_FRACTION = 0.8;

function nearLimits({ view, samples }: MembersObservation): Condition[] {
  return view.members.flatMap((member): Condition[] => {
    const { openFiles = 0, maxFiles = Infinity } = samples.get(hex(member.id)) ?? {};
    if (openFiles < NEAR_FRACTION * (maxFiles - RESERVED_FILES)) return [];
    const subject = labelOf(member);
    const measured = `${subject} has ${openFiles} open files and connections. With its limit of ${maxFiles}, it accepts ${maxFiles - RESERVED_FILES} client connections`;
    return [{ key: `files ${hex(member.id)}`, graceMs: 0, finding: { code: 'file-limit-near', subject, measured } }];
  });
}

// Evaluates members that respond, but have other data or complete no writes.

export const REPLICATION_FAULT_CODES = ['members-diverged', 'writes-time-out'] as const;

/** A probe confirms both findings before it reports them, so they need no grace period. */
function replicationConditions({ view, samples }: MembersObservation): Condition[] {
  return replicationFaultsOf(view, samples).map((finding) => ({ key: finding.code, graceMs: 0, finding }));
}

export function replicationFaultsOf(view: ClusterView, samples: MembersObservation['samples'] = new Map()): Finding[] {
  const { divergence } = view;
  const diverged: Finding[] = divergence === undefined ? [] : [{ code: 'members-diverged', measured: divergenceText(divergence) }];
  return [...diverged, ...writeFailures({ view, samples })];
}

function writeFailures({ view, samples }: MembersObservation): Finding[] {
  const failing = view.members.filter(({ writeFailure }) => writeFailure !== undefined);
  if (failing.length === 0) return [];
  const subject = failing.map(labelOf).join(', ');
  const evidence = failing.flatMap((member) => {
    const failed = samples.get(hex(member.id))?.failedWrites ?? 0;
    return [
      ...(member.writeFailure === 'dropped'
        ? [`${memberText(labelOf(member))} commits raft entries but skips them, as etcd does after its WAL was deleted or rolled back`]
        : []),
      ...(failed > 0 ? [`${memberText(labelOf(member))} reports ${failed} failed proposals since it started`] : []),
    ];
  });
  return [{ code: 'writes-time-out', subject, measured: `reads through ${subject} work, but two test proposals timed out`, evidence }];
}
