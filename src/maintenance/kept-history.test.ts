/** Follows generated settings of etcd through the rounds of two weeks, to the revisions that are compacted. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { clusterOf, HOUR_MS, POLICY, TIDY } from '../../test/support/maintenance/planner.ts';
import { EMPTY_PAST, NOW_MS } from '../../test/support/maintenance/plans.ts';
import { givenSettings, type UsedSettings, withConfigFile } from '../platform/settings.ts';
import { retentionsOf } from './observe/auto-compaction.ts';
import { plan } from './planner/plan.ts';
import type { Policy } from './planner/types.ts';
import { changesBeforeRound, withChange } from './record-entries.ts';
import { decodeRecord, encodeRecord } from './record-format.ts';

const REVISIONS_PER_HOUR = 2_000;
const ROUND_HOURS = 6;
const UNSEEN: UsedSettings = { settings: [], complete: false };
const NO_RETENTION: UsedSettings = { settings: [], complete: true };

const inFile = (text: string) => withConfigFile(givenSettings(['--config-file=etcd.yaml'], []), async () => text);
const inProcess = async (args: string[], environment: string[] = []) => ({ settings: givenSettings(args, environment), complete: true });
const SPELLINGS = {
  number: (hours: number) => inFile(`auto-compaction-retention: ${hours}`),
  string: (hours: number) => inFile(`auto-compaction-retention: '${hours}'\r\nauto-compaction-mode: ''`),
  duration: (hours: number) => inFile(`auto-compaction-retention: ${hours * 60}m`),
  json: (hours: number) => inFile(JSON.stringify({ 'auto-compaction-retention': String(hours) })),
  flag: (hours: number) => inProcess(['--auto-compaction-retention', String(hours)]),
  emptyMode: (hours: number) => inProcess([`--auto-compaction-retention=${hours}`, '--auto-compaction-mode=']),
  environment: (hours: number) => inProcess([], [`ETCD_AUTO_COMPACTION_RETENTION=${hours}`]),
};

interface Story {
  readonly version: string;
  readonly policy?: Policy;
  /** What a round sees of the settings of the three members. */
  readonly seenIn: (round: number) => readonly UsedSettings[];
  /** An earlier release has been compacting the cluster. */
  readonly isUpgrade?: boolean;
  /** Up to which hour another client has compacted. */
  readonly compactedByOther?: (hour: number) => number;
}

/** @returns the hours of history that each compaction leaves */
function keptHoursIn({ version, policy = POLICY, seenIn, isUpgrade, compactedByOther }: Story): number[] {
  const revisionAt = (hour: number) => BigInt(Math.max(0, hour + 1) * REVISIONS_PER_HOUR);
  let past = isUpgrade === true ? withChange(EMPTY_PAST, { kind: 'compacted', atMs: NOW_MS - HOUR_MS, revision: 10n }) : EMPTY_PAST;
  const kept: number[] = [];
  for (let hour = 0; hour < 14 * 24; hour += ROUND_HOURS) {
    const nowMs = NOW_MS + hour * HOUR_MS;
    const members = seenIn(hour / ROUND_HOURS).map((used, index) => ({ id: `${index + 1}a`, version, used }));
    const compactRevision = compactedByOther === undefined ? (past.compaction?.revision ?? 0n) : revisionAt(compactedByOther(hour));
    const timeline = { nowMs, revision: revisionAt(hour), compactRevision, marks: past.marks ?? [], past };
    const state = clusterOf(3, { each: () => TIDY, ...timeline, ...retentionsOf(members, past.retention?.ignored) });
    const planned = plan(state, policy, { kind: 'routine', since: nowMs });
    past = changesBeforeRound({ work: { kind: 'routine' }, withoutDaemon: true }, state, { plan: planned, policy }).reduce(
      withChange,
      past,
    );
    if (planned.action?.kind === 'compact') {
      const revision = BigInt(planned.action.revision);
      kept.push(Number(state.revision - revision) / REVISIONS_PER_HOUR);
      past = withChange(past, { kind: 'compacted', atMs: nowMs, revision });
    }
    const stored = decodeRecord(encodeRecord(past));
    if ('reason' in stored) throw new Error(stored.reason);
    past = stored.past;
  }
  return kept;
}

test('a visible retention without a mode means hours: regular compaction keeps them, and removes what is older', async () => {
  const stories = fc.record({
    hours: fc.integer({ min: 1, max: 120 }),
    spelling: fc.constantFrom(...(Object.keys(SPELLINGS) as (keyof typeof SPELLINGS)[])),
    version: fc.constantFrom('3.4.23', '3.5.21', '3.6.16', '3.7.3'),
    others: fc.constantFrom(UNSEEN, NO_RETENTION),
    position: fc.nat(2),
    isUpgrade: fc.boolean(),
  });
  await fc.assert(
    fc.asyncProperty(stories, async ({ hours, spelling, others, position, ...story }) => {
      const seen = [others, others, others].with(position, await SPELLINGS[spelling](hours));
      const kept = keptHoursIn({ ...story, seenIn: () => seen });
      expect(Math.min(...kept)).toBeGreaterThanOrEqual(hours);
      expect(Math.min(...kept)).toBeLessThan(hours + 2 * ROUND_HOURS);
    }),
    { seed: 108, numRuns: 25 },
  );
});

test('an ignored retention holds on hosts that cannot see it, until its member is seen without it', async () => {
  const file = await SPELLINGS.number(72);
  const afterFirstRound = (later: readonly UsedSettings[]) =>
    Math.min(...keptHoursIn({ version: '3.5.21', seenIn: (round) => (round === 0 ? [file, UNSEEN, UNSEEN] : later) }));
  expect(afterFirstRound([UNSEEN, NO_RETENTION, UNSEEN])).toBe(72);
  expect(afterFirstRound([UNSEEN, UNSEEN, UNSEEN])).toBe(72);
  expect(afterFirstRound([NO_RETENTION, UNSEEN, UNSEEN])).toBe(ROUND_HOURS);
});

test('only maintenance.keep replaces an ignored retention, and a job that keeps more is left alone', async () => {
  const seen = [await SPELLINGS.number(72), UNSEEN, UNSEEN];
  const story = { version: '3.5.21', seenIn: () => seen };
  const explicit = { ...POLICY, keep: { ms: 12 * HOUR_MS }, binding: { ...POLICY.binding, keep: true } };
  expect(Math.min(...keptHoursIn({ ...story, policy: explicit }))).toBe(12);
  expect(Math.min(...keptHoursIn({ ...story, policy: { ...POLICY, compaction: 'on' } }))).toBe(72);
  expect(keptHoursIn({ ...story, compactedByOther: (hour) => Math.floor(hour / 4) })).toEqual([]);
});

test('a recorded retention is left to etcd, whose private settings may keep more by now', async () => {
  const keptWithRecord = (used: UsedSettings) =>
    keptHoursIn({
      version: '3.6.16',
      seenIn: () => [{ ...used, complete: false, isRecorded: true }, UNSEEN, UNSEEN],
      compactedByOther: (hour) => hour - 7 * 24,
    });
  expect(keptWithRecord(await SPELLINGS.environment(1))).toEqual([]);
  expect(keptWithRecord(await SPELLINGS.number(1))).toEqual([]);
  expect(keptWithRecord(await SPELLINGS.flag(1)), 'a flag is read from the running process').not.toEqual([]);
});
