/** Evaluates database sizes and quotas. The thresholds match those of the alerts and of maintenance. */
import { keepsFreePages } from '../../maintenance/planner/free-pages.ts';
import { isBloatedLearner, learnerRemedy } from '../../maintenance/planner/defragmentation.ts';
import {
  ALMOST_FULL,
  freeBytes,
  isNearQuota,
  quotaShareOf,
  quotaText,
  shareText,
  sizesOf,
  staysAboveLoweredShare,
} from '../../maintenance/planner/thresholds.ts';
import { historyBytesOf, largestText } from '../../maintenance/planner/live-data.ts';
import { isLimitedByQuota } from '../../maintenance/planner/quota/pressure.ts';
import type { MemberState, QuotaWarning, Refusal, Rule } from '../../maintenance/planner/types.ts';
import { type FindingCode, FINDINGS } from '../../telemetry/findings/findings.ts';
import { memberText } from '../../util/names.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { alarmFinding } from '../assessment/alarms.ts';
import type { Finding } from '../types.ts';
import { hasNospaceAlarm, reclaimableOf, type ReclaimableSpace, RECOMMENDED_QUOTA, remedyOf } from './remedy.ts';
import type { QuotaFacts, QuotaFinding } from './types.ts';

/** The first two limits match the EtcdQuotaNear and EtcdQuotaSoonReached alerts. */
export const LIMITS = { near: ALMOST_FULL, soonMs: 3 * 86_400_000, full: 0.8, inUse: 0.9 } as const;
/** A young or quiet cluster needs no compaction yet. */
const COMPACTION_SHARE = 0.1;

/** With these findings, the database will soon reject writes, or already does. */
export const IN_DANGER: ReadonlySet<FindingCode> = new Set<FindingCode>(['no-space', 'quota-near', 'quota-soon', 'full-of-data']);

export function evaluateQuota(facts: QuotaFacts): QuotaFinding[] {
  const learners = bloatedLearners(facts);
  const others = facts.state.members.filter((member) => !learners.includes(member));
  return [
    ...space(others, facts),
    ...learners.map(learnerFinding),
    ...diskFindings(facts.plan.refusals),
    ...compaction(facts),
    ...largeQuota(facts),
  ];
}

function shareOf(member: MemberState): number {
  return quotaShareOf(sizesOf(member));
}

/** Returns the member that uses the largest share of its quota or, without quotas, the largest member. */
export function fullest({ members }: Pick<QuotaFacts['state'], 'members'>): MemberState | undefined {
  return members.filter(({ reachable }) => reachable).toSorted((a, b) => shareOf(b) - shareOf(a) || b.dbSize - a.dbSize)[0];
}

/** Whether the member did not report its quota and is near or above etcd's default. The real quota may then be larger. */
export function isQuotaAssumed({ state, policy }: Pick<QuotaFacts, 'state' | 'policy'>): boolean {
  const member = fullest(state);
  return !hasNospaceAlarm(state) && member?.quota.source === 'default' && isNearQuota(sizesOf(member), policy);
}

/** No maintenance shrinks these members, so they need an operator even where a daemon runs. Under NOSPACE, the recovery advises. */
function bloatedLearners(facts: QuotaFacts): readonly MemberState[] {
  const { state, policy } = facts;
  if (hasNospaceAlarm(state) || isQuotaAssumed(facts)) return [];
  return state.members.filter((member) => isBloatedLearner(member, policy));
}

function learnerFinding(learner: MemberState): QuotaFinding {
  return {
    code: shareOf(learner) > LIMITS.near ? 'quota-near' : 'defragmentation-due',
    subject: learner.name,
    measured: `the learner ${usedText(learner)}`,
    evidence: [
      `${formatBytes(freeBytes(learner))} of its database are free, but etcd does not defragment learners`,
      'a full learner raises NOSPACE for the whole cluster',
    ],
    remedy: learnerRemedy(learner),
  };
}

/** Returns at most one finding, because all of them have the same remedies. */
function space(members: readonly MemberState[], facts: QuotaFacts): QuotaFinding[] {
  const member = fullest({ members });
  if (member === undefined || isQuotaAssumed(facts)) return [];
  if (hasNospaceAlarm(facts.state)) return [{ ...alarmFinding('NOSPACE'), ...describeUsage(member, facts) }];
  const code = dangerOf(member, facts);
  if (code === undefined) return [];
  return [{ code, ...(code === 'quota-soon' ? describeGrowth(member, facts) : describeUsage(member, facts)) }];
}

/** Returns the most urgent danger to a database that still accepts writes. */
function dangerOf(member: MemberState, facts: QuotaFacts): FindingCode | undefined {
  const { state, forecast, policy, maintained } = facts;
  const share = shareOf(member);
  const goesByBytesInUse = maintained && keepsFreePages(member, state, policy);
  const usedShare = goesByBytesInUse ? shareOf({ ...member, dbSize: member.dbSizeInUse }) : share;
  if (usedShare > LIMITS.near) return 'quota-near';
  const leftMs = (forecast?.reachedMs ?? Infinity) - state.nowMs;
  if (leftMs < LIMITS.soonMs) return 'quota-soon';
  if (share > LIMITS.full && isFullOfData(member, facts)) return 'full-of-data';
  const isDue = isNearQuota(sizesOf(member), policy) && !staysAboveLoweredShare(member, state, policy);
  const isWorthDefragmenting = isDue && freeBytes(member) >= policy.minGain;
  return isWorthDefragmenting && !maintained ? 'defragmentation-due' : undefined;
}

function describeUsage(member: MemberState, facts: QuotaFacts): Omit<QuotaFinding, 'code'> {
  const reclaimable = reclaimableOf(member, facts);
  const evidence = evidenceOf(member, reclaimable, facts);
  return { subject: member.name, measured: usedText(member), evidence, ...remedyOf(member, reclaimable, facts) };
}

/** Describes the member that reaches its quota first. The forecast moves from the evidence to the main sentence. */
function describeGrowth(fullestMember: MemberState, facts: QuotaFacts): Omit<QuotaFinding, 'code'> {
  const member = facts.state.members.find(({ name }) => name === facts.forecast?.member) ?? fullestMember;
  const usage = describeUsage(member, { ...facts, forecast: undefined });
  return { ...usage, measured: `${usage.measured}, and ${forecastText(facts)}` };
}

/** Goes by the size in use without the history that a compaction removes, as far as that is known. */
function isFullOfData(member: MemberState, facts: QuotaFacts): boolean {
  const { history } = reclaimableOf(member, facts);
  // Between two cuts, the file is meant to be full of history.
  if (history === undefined && facts.maintained && isLimitedByQuota(facts.state)) return false;
  return (member.dbSizeInUse - (history ?? 0)) / member.dbSize > LIMITS.inUse;
}

export function usedText({ name, dbSize, quota, dbSizeInUse }: MemberState): string {
  return quota.bytes === undefined
    ? `${memberText(name)} has ${formatBytes(dbSize)} and no quota`
    : `${memberText(name)} uses ${shareText(quotaShareOf({ dbSize, dbSizeInUse, quotaBytes: quota.bytes }))} of ${quotaText(quota.source, quota.bytes)}`;
}

const FORECAST_HORIZON_MS = 365 * 86_400_000;

export function forecastText({ forecast, state }: Pick<QuotaFacts, 'forecast' | 'state'>): string | undefined {
  if (forecast?.reachedMs === undefined || forecast.reachedMs - state.nowMs > FORECAST_HORIZON_MS) return undefined;
  const { member, bytesPerDay, reachedMs } = forecast;
  const left = reachedMs <= state.nowMs ? 'now' : `in ${formatDurationShort(reachedMs - state.nowMs)}`;
  return `at a growth of ${formatBytes(bytesPerDay)} per day, ${memberText(member)} reaches its quota ${left}`;
}

function evidenceOf(member: MemberState, { free }: ReclaimableSpace, facts: QuotaFacts): string[] {
  const { name } = member;
  const { plan, maintained, policy, writer } = facts;
  const obstacle = maintained && !plan.complete ? plan.refusals[0] : undefined;
  return [
    forecastText(facts),
    `a defragmentation of ${memberText(name)} frees ${free < policy.minGain ? 'only ' : ''}${formatBytes(free)}`,
    historyText(member, facts),
    contentsText(facts),
    writer,
    obstacle && `maintenance cannot continue: ${obstacle.message}`,
  ].filter((sentence) => sentence !== undefined);
}

function historyText({ dbSizeInUse }: MemberState, { contents, state: { live, nowMs } }: QuotaFacts): string | undefined {
  const measured = historyBytesOf(dbSizeInUse, live);
  if (measured !== undefined) return `a compaction can free up to ${formatBytes(measured)} of history`;
  if (contents === undefined) return undefined;
  return `the backup from ${formatDurationShort(Math.max(0, nowMs - contents.atMs))} ago has ${formatBytes(contents.historyBytes)} of history`;
}

/** The backup lacks keys that were written after it, so the sentence states its age. */
export function contentsText({ contents, state: { live, nowMs, backupsOff } }: Pick<QuotaFacts, 'contents' | 'state'>): string {
  if (live?.largest !== undefined && live.largest.length > 0)
    return `largest prefixes in the live data${live.whole ? '' : ', estimated'}: ${largestText(live.largest)}`;
  if (contents === undefined)
    return `it is unknown which keys use the space${backupsOff === true ? '' : ': no backup with a key index was read'}`;
  return `largest prefixes in the backup from ${formatDurationShort(Math.max(0, nowMs - contents.atMs))} ago: ${largestText(contents.prefixes)}`;
}

function compaction(facts: QuotaFacts): QuotaFinding[] {
  const { state, compactor, maintained, contents } = facts;
  const member = fullest(state);
  const isNeverCompacted = compactor === 'none' && !maintained;
  const isLargeEnough = member !== undefined && shareOf(member) >= COMPACTION_SHARE;
  if (!isNeverCompacted || !isLargeEnough) return [];
  const changes = state.revision - (state.compactRevision ?? 0n);
  const size = contents === undefined ? '' : `, which take ${formatBytes(contents.historyBytes)}`;
  const { before = [] } = shareOf(member) > LIMITS.full ? remedyOf(member, reclaimableOf(member, facts), facts) : {};
  return [
    {
      code: 'no-compaction',
      measured: `etcd keeps the last ${changes} changes${size}, and nothing compacts them`,
      ...(before.length === 0 ? {} : { before }),
      change: [
        { flag: 'auto-compaction-mode', value: 'periodic' },
        { flag: 'auto-compaction-retention', value: '1h' },
      ],
      remedy: 'run the etcd-warden daemon with `maintenance.enabled`, or enable auto-compaction in etcd',
    },
  ];
}

function largeQuota({ state: { members } }: QuotaFacts): QuotaFinding[] {
  const large = members.filter(({ reachable, quota }) => reachable && (quota.bytes === undefined || quota.bytes > RECOMMENDED_QUOTA));
  if (large.length === 0) return [];
  const texts = large.map(
    ({ name, quota }) => `${memberText(name)} has ${quota.bytes === undefined ? 'no quota' : `a quota of ${formatBytes(quota.bytes)}`}`,
  );
  return [{ code: 'quota-large', measured: texts.join(', ') }];
}

/**
 * An assumed quota says nothing about the disk.
 * @param disks by member ID
 */
export function quotasAboveDisk(members: readonly MemberState[], disks: ReadonlyMap<string, MemberState['disk']>): Finding[] {
  return members.flatMap(({ id, name, quota, dbSize }): Finding[] => {
    const disk = disks.get(id);
    if (disk === undefined || quota.bytes === undefined || quota.source === 'default') return [];
    const roomBytes = dbSize + disk.freeBytes;
    if (roomBytes >= quota.bytes) return [];
    const measured = `the disk of ${memberText(name)} is full at a database of ${formatBytes(roomBytes)}, below its quota of ${formatBytes(quota.bytes)}`;
    return [{ code: 'quota-above-disk', subject: name, measured }];
  });
}

export const DISK_CODES = {
  'disk-space': 'defrag-lacks-space',
  'disk-filled': 'defrag-paused',
} as const satisfies Partial<Record<Rule, FindingCode>>;

/** @param refusals those of a routine round */
export function diskFindings(refusals: readonly Refusal[]): Omit<Finding, 'steps'>[] {
  return Object.entries(DISK_CODES).flatMap(([diskRule, code]) =>
    refusals
      .filter(({ rule }) => rule === diskRule)
      .map(({ member, message, hint }) => ({ code, subject: member, measured: message, remedy: hint })),
  );
}

/** The advice is a step, because notifications and `status` show steps, but no remedies. */
export function warningFinding({ code, measured, advice }: QuotaWarning): Finding {
  return { code, measured, steps: [{ title: advice, why: FINDINGS[code].title, commands: [], decision: true }] };
}
