/** A summary is never better than its details: the line of an overview, an exit code, the heartbeat, and the verdict of `report`. */
import { expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { GENERATION_TWO } from '../../../test/support/backups/manifests.ts';
import { sampleRun } from '../../../test/support/backups/runs.ts';
import { backupResult, clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import { observationOf, planOf } from '../../../test/support/maintenance/plans.ts';
import { type Random, seeded } from '../../../test/support/random.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { temporaryDirectory } from '../../../test/support/watchdog.ts';
import type { BackupResult } from '../../backup/backup.ts';
import { exitCodeOfBackup, isSuccess, recordedOutcomeOf } from '../../backup/shortcomings.ts';
import { readCatalog } from '../../catalog/load.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { exitCodeOf, JobResults, partsOf } from '../../daemon/once/parts.ts';
import { assessCluster, backupFaults } from '../../doctor/assessment/assess.ts';
import { gatherBackupFacts } from '../../doctor/backups/gather.ts';
import { problemsOf } from '../../doctor/problems.ts';
import { reportOf, worst } from '../../doctor/report.ts';
import { CHECKS, type Finding, type Verdict } from '../../doctor/types.ts';
import { WardenError } from '../../errors.ts';
import { BACKUP_WARNINGS } from '../../format/backup-warnings.ts';
import { reportOf as runReportOf } from '../../runs/report.ts';
import { FINDINGS, type FindingCode } from '../../telemetry/findings/findings.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { HOUR_MS } from '../../util/units.ts';
import { doctorRunText, doctorSummaryOf } from '../doctor/text.ts';
import { backupText } from '../commands/backups/backup.ts';
import { listSummaryOf } from '../commands/backups/list.ts';
import { BACKUP_COLUMNS, catalogNotes } from '../output/backups.ts';
import { table } from '../output/table.ts';
import { render, type Text } from '../output/text.ts';
import { reportCluster } from '../status/cluster.ts';
import { type StatusReport, statusText } from '../status/report.ts';
import { absenceOf } from '../status/schedule.ts';
import { statusSummaryOf } from '../status/status.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');
const { signal } = new AbortController();
const cluster = clusterConfig({ backup: { stores: ['disk', 's3'] } });
const SERVICE = { kind: 'daemon', name: 'etcd-warden.service' } as const;
const TIMER = { kind: 'timer', name: 'etcd-warden-once.timer' } as const;

const rarely = (random: Random): boolean => random.below(10) === 0;

/** Returns the worst state whose pattern the screen matches. Colors appear as their names. */
function shownIn(text: Text, patterns: Partial<Record<Verdict, RegExp>>): Verdict {
  const screen = render(text, Infinity, undefined, (color, painted) => `<${color}>${painted}`);
  return worst(Object.entries(patterns).map(([state, pattern]) => (pattern.test(screen) ? (state as Verdict) : 'ok')));
}

/** Also requires that a flawless cluster is `ok`, and that the seeds reach three states. */
async function expectHonest(sample: (random: Random) => Promise<[summary: Verdict, details: Verdict]>): Promise<void> {
  const states = new Set<Verdict>();
  for (let seed = 0; seed < 150; seed += 1) {
    const [summary, details] = await sample(seeded(seed));
    expect([seed, summary, summary === 'ok']).toEqual([seed, worst([summary, details]), details === 'ok']);
    states.add(summary);
  }
  expect(states.size).toBeGreaterThanOrEqual(3);
}

async function randomCatalog(random: Random): Promise<Catalog> {
  const [disk, s3] = [memoryStore('disk'), memoryStore('s3')];
  const isOld = rarely(random);
  const time = new Date(NOW - (isOld ? 30 : 1) * HOUR_MS).toISOString();
  const { id } = seedBackup(rarely(random) ? [disk] : [disk, s3], { time, stores: ['disk', 's3'] });
  if (!isOld && rarely(random))
    seedBackup([disk, s3], { time: new Date(NOW).toISOString(), lineage: GENERATION_TWO, empty: true, stores: ['disk', 's3'] });
  if (rarely(random)) seedCheck([disk, s3], { id, kind: 'verify', store: 'disk', level: 'stored', outcome: 'failed', time });
  if (rarely(random)) s3.fail('list', new WardenError(random.below(2) === 0 ? 'store-slow' : 'store-unavailable', 'away'));
  return readCatalog([disk, s3], 'prod', { signal });
}

test('status', async () => {
  const context = {
    config: daemonConfig(temporaryDirectory('summaries'), [cluster]),
    logger: silentLogger,
    signal,
    now: () => new Date(NOW),
  };
  const view = clusterViewOf([memberView(1n)], { leader: 1n });
  await expectHonest(async (random) => {
    const holder = { holder: 'here pid 7', purpose: 'daemon', since: new Date(NOW).toISOString() };
    const work = {
      elected: random.below(4) === 0 ? undefined : holder,
      lock: rarely(random) ? { ...holder, stuckWith: 'no lease' } : undefined,
      lastServedMs: random.below(2) === 0 ? undefined : NOW - HOUR_MS,
      error: undefined,
      ...(rarely(random) && { elected: undefined, lock: undefined, error: 'etcd did not respond' }),
    };
    const listing = { catalog: await randomCatalog(random), changes: undefined, last: { contents: [], losses: [] } };
    const gathered = await gatherBackupFacts(
      { ...listing, cluster, view: undefined, probedAtMs: NOW, work: undefined },
      context as JobContext,
    );
    const assessment = assessCluster({ backups: gathered.facts }, NOW);
    const unit = { enabledUnit: [undefined, SERVICE, TIMER][random.below(3)], isStopped: rarely(random) };
    const samples = { clusterId: 'abcd', marks: [], sizes: [] };
    const maintenance = rarely(random)
      ? new Error('no response')
      : { observation: observationOf(['m1']), plan: planOf([]), enabled: true, samples };
    const schedule = { runs: undefined, source: 'daemon', difference: work.elected && rarely(random) ? 'reload it' : undefined } as const;
    const report: StatusReport = {
      cluster,
      name: 'prod',
      nowMs: NOW,
      maintenance,
      work,
      patroni: [],
      assessment,
      stuck: [],
      hasWatched: false,
      forecast: undefined,
      largestWriter: undefined,
      host: { causes: [], gaps: [] },
      disks: { disks: [], gaps: [], unchecked: [] },
      etcd: { kind: 'probed', view, report: reportCluster(view, maintenance) },
      stores: { kind: 'listed', ...listing, ...gathered, hidden: [], leftBehind: [], firstSinceMs: undefined },
      faults: backupFaults(assessment),
      advice: { advised: assessment.findings, steps: [], problems: problemsOf(assessment.findings) },
      isVerbose: random.below(2) === 0,
      daemon: { ...unit, schedule, startAdvice: 'start it', absence: absenceOf({ work, hasAlarm: false, ...unit }, 3 * HOUR_MS, NOW) },
    };
    const patterns = {
      bad: /<red>/,
      warn: /<yellow>|NONE IS ACTIVE|IS STOPPED|is stuck/,
      unknown: /(?:daemon|maintenance): unknown|be listed|[1-9] incomplete/,
    };
    const screen = render(statusText(report), Infinity, undefined, (color, painted) => `<${color}>${painted}`);
    if (screen.includes('<red>')) expect(report.faults, screen).not.toEqual([]);
    if (screen.includes('<green>protected')) expect(report.faults, screen).toEqual([]);
    return [statusSummaryOf(report).state, shownIn(statusText(report), patterns)];
  });
});

test('doctor', async () => {
  const codes = Object.keys(FINDINGS) as FindingCode[];
  await expectHonest(async (random) => {
    const checks = CHECKS.slice(0, 4).map((check) => {
      const findings: Finding[] = rarely(random) ? [{ code: codes[random.below(codes.length)]!, measured: '1' }] : [];
      return reportOf(check, { measured: '1', findings, gaps: rarely(random) ? ['no metrics'] : [] });
    });
    const run = { cluster: 'prod', atMs: NOW, checks, memory: { learned: {} } };
    const warnings = rarely(random) ? ['no daemon is active'] : [];
    const patterns = { bad: /<red>/, warn: /<yellow>warn|no daemon is active/, unknown: /not measured/ };
    return [doctorSummaryOf(run, warnings, false).state, shownIn([warnings, doctorRunText(run, random.below(2) === 0)], patterns)];
  });
});

test('list', async () => {
  await expectHonest(async (random) => {
    const catalog = await randomCatalog(random);
    // Without a schedule, the limit comes from the backups.
    const settings = clusterConfig({ backup: { isAgeKnown: random.below(2) === 0 } });
    const notes = catalogNotes(catalog);
    const unreachable = catalog.unreachable.map(({ store }) => store);
    const rows = catalog.backups.map((backup) => ({ backup, generation: undefined, retention: '', nowMs: NOW, unreachable }));
    const details = shownIn([table(BACKUP_COLUMNS, rows), notes], { bad: / 1d/, warn: /partial|damaged|be listed|accept-cluster/ });
    return [listSummaryOf({ catalog, settings, notes, absence: undefined, nowMs: NOW }).state, details];
  });
});

function randomBackup(random: Random): BackupResult {
  const codes = Object.keys(BACKUP_WARNINGS);
  const isPartial = rarely(random);
  return backupResult({
    outcome: isPartial ? 'partial' : 'complete',
    stores: [
      { store: 'disk', outcome: 'stored' },
      { store: 's3', outcome: isPartial ? 'failed' : 'stored' },
    ],
    warnings: [{ code: codes[random.below(codes.length)]!, message: 'text' }],
    ...(rarely(random) && { suspect: 'the hashes differ' }),
    ...(rarely(random) && { unaccepted: { lineage: GENERATION_TWO, message: 'text', remedy: 'text' } }),
  });
}

/** Returns the verdict on six hourly runs with this result. */
function verdictOfRuns(result: BackupResult): string {
  const { backup: _id, ...outcome } = recordedOutcomeOf(result);
  const runs = [6, 5, 4, 3, 2, 1].map((hours) => sampleRun(new Date(NOW - hours * HOUR_MS).toISOString(), outcome));
  const catalog = { cluster: 'prod', backups: [], drills: [], generations: [], facts: [], unreachable: [] };
  const period = { sinceMs: 0, isSinceDefault: true, untilMs: NOW, nowMs: NOW };
  const limits = { configured: undefined, givenMaxAgeMs: undefined, defaultMaxAgeMs: undefined };
  return runReportOf(catalog, { runs, anomalies: [], unreachable: [] }, { ...period, ...limits }).verdict;
}

test('the heartbeat, the report and the exit codes of a backup are good exactly if its text is', async () => {
  const seen = new Set<boolean>();
  for (let seed = 0; seed < 150; seed += 1) {
    const result = randomBackup(seeded(seed));
    const isGood = !/PARTIAL|FAILED|SUSPECT|NOT ACCEPTED|FALLS SHORT|NOT AS CONFIGURED/.test(render(backupText(result), Infinity));
    const jobs = new JobResults();
    await jobs.collect('backup', Promise.resolve(result));
    const summaries = {
      heartbeat: isSuccess(result),
      report: verdictOfRuns(result) === 'met',
      backup: exitCodeOfBackup(result, undefined) === 0,
      once: exitCodeOf(partsOf(cluster, jobs, {})) === 0,
    };
    expect(summaries, `seed ${seed}`).toEqual({ heartbeat: isGood, report: isGood, backup: isGood, once: isGood });
    seen.add(isGood);
  }
  expect(seen.size).toBe(2);
});

const servedAgo = (hours: number) => ({ elected: undefined, lock: undefined, error: undefined, lastServedMs: NOW - hours * HOUR_MS });

test.each<[string, Partial<Parameters<typeof absenceOf>[0]>, RegExp]>([
  ['a daemon has served a recent slot', { work: servedAgo(1) }, /no daemon is active; one took the last scheduled backup 1h ago/],
  ['the service is enabled', { enabledUnit: SERVICE }, /etcd-warden.service is enabled/],
  ['a timer has replaced the daemon', { enabledUnit: TIMER, work: servedAgo(1) }, /^$/],
  ['a cron line has replaced it long ago', { work: servedAgo(4) }, /^$/],
  ['only a cron line has ever taken backups', {}, /^$/],
  ['an alarm prevents the election', { enabledUnit: SERVICE, work: servedAgo(1), hasAlarm: true }, /^$/],
  ['the service runs without coordination', { enabledUnit: SERVICE, work: undefined }, /^$/],
  ['it is stopped', { enabledUnit: SERVICE, work: undefined, isStopped: true }, /the daemon etcd-warden.service is stopped/],
])('without an active daemon, one is missed only if it should run: %s', (_, facts, expected) => {
  const work = { elected: undefined, lock: undefined, error: undefined };
  const usual = { work, hasAlarm: false, enabledUnit: undefined, isStopped: false };
  expect(absenceOf({ ...usual, ...facts }, 3 * HOUR_MS, NOW) ?? '').toMatch(expected);
});
