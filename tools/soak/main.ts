/**
 * Implements `npm run soak`: runs a daemon while random faults hit stores, clients, members and reloads. At the end,
 * every schedule slot must have a backup on every store that was healthy, and the change log must reproduce the
 * cluster's data. The seed determines the faults and their durations; how they overlap depends on the host.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { LOG_MESSAGES } from '../../src/telemetry/logger.ts';
import { seeded } from '../../test/support/random.ts';
import { runWarden } from '../../test/support/run-warden.ts';
import { printLine, printTitle } from '../demo/output.ts';
import { soakRecover } from './recover.ts';
import { soakAdvice } from './advice.ts';
import { saveDaemonLog } from './daemon-log.ts';
import { soakDamage } from './damage/soak.ts';
import { evaluateSlots, type StoreVerdict, type ListedBackup } from './ledger.ts';
import { LANES, runLane } from './faults.ts';
import { compareRevisions, collectHashes, untilRecorded } from './revision-hashes.ts';
import { BUCKET, createTestbed, DISK, type Testbed } from './testbed.ts';
import { soakYear } from './year/soak.ts';

const USAGE =
  'usage: npm run soak -- [--minutes 60] [--seed N] [--every SECONDS] [--only stores,clients,members,reloads] | --advice|--damage|--recover [--minutes 60] [--seed N] | --recover --stories N [--seed N] | --year [--short] [--seed N] [--only INSTALLATIONS]';

interface Options {
  readonly minutes: number;
  readonly seed: number;
  readonly stories: number | undefined;
  readonly everySeconds: number;
  readonly only: readonly string[] | undefined;
  readonly advice: boolean;
  readonly damage: boolean;
  readonly recover: boolean;
  readonly year: boolean;
  readonly short: boolean;
}

function parseOptions(args: string[]): Options {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    args,
    options: {
      minutes: text,
      seed: text,
      stories: text,
      every: text,
      only: text,
      advice: { type: 'boolean' },
      damage: { type: 'boolean' },
      recover: { type: 'boolean' },
      year: { type: 'boolean' },
      short: { type: 'boolean' },
    },
  });
  const options = {
    minutes: Number(values.minutes ?? 60),
    seed: Number(values.seed ?? Date.now() % 100_000),
    stories: values.stories === undefined ? undefined : Number(values.stories),
    everySeconds: Number(values.every ?? 30),
    only: values.only?.split(','),
    advice: values.advice === true,
    damage: values.damage === true,
    recover: values.recover === true,
    year: values.year === true,
    short: values.short === true,
  };
  const known = options.year || (options.only ?? []).every((lane) => Object.hasOwn(LANES, lane));
  if (!(options.minutes > 0) || !Number.isInteger(options.seed) || 60 % options.everySeconds !== 0 || !known) throw new Error(USAGE);
  const { stories } = options;
  const areStoriesValid = stories === undefined || (options.recover && Number.isInteger(stories) && stories > 0);
  if (!areStoriesValid) throw new Error(USAGE);
  return options;
}

async function main(options: Options): Promise<boolean> {
  const { minutes, seed, everySeconds, only: lanes = Object.keys(LANES) } = options;
  const everyMs = everySeconds * 1_000;
  printTitle(`Soak test of ${minutes} minutes with a backup every ${everySeconds} s; reproduce with --seed ${seed}`);
  await using testbed = await createTestbed(everySeconds, minutes * 60_000 + 20 * 60_000);
  const writer = testbed.cluster.writer({ perSecond: 50 });
  const failed = new AbortController();
  const signal = AbortSignal.any([failed.signal, AbortSignal.timeout(minutes * 60_000)]);
  const fromMs = Date.now();
  // No restore can reach a point in time before the first backup.
  await untilRecorded(testbed, 1n);
  const collecting = collectHashes(testbed, seeded(seed), signal);
  try {
    await Promise.all(lanes.map((lane) => runLane(lane, testbed, { seed, signal })));
  } finally {
    failed.abort();
  }
  const hashes = await collecting;
  const toMs = Date.now();
  printTitle('Fault injection has stopped; waiting for the last backups');
  await delay(2 * everyMs);
  await writer.stop();
  printTitle('Rebuilding revisions from the change log');
  const { equal, inGaps, compactedSince, violations } = await compareRevisions(testbed.daemon.configFile, hashes);
  printLine(
    `${equal} revisions match the members' hash, ${inGaps} are in a reported gap, ${compactedSince} were compacted since, ${violations.length} VIOLATIONS`,
  );
  testbed.findings.push(...violations);
  const backups = await listBackups(testbed);
  const verdicts = evaluateSlots({ stores: [DISK, BUCKET], fromMs, toMs, everyMs, outages: testbed.outages, backups });
  return report(testbed, verdicts, backups);
}

function logged({ daemon }: Testbed, wanted: string): { readonly id: unknown; readonly atMs: number }[] {
  const lines = daemon.log().filter(({ message }) => message === wanted);
  return lines.map(({ id, time }) => ({ id, atMs: Date.parse(String(time)) }));
}

async function listBackups(testbed: Testbed): Promise<ListedBackup[]> {
  const published = new Map(logged(testbed, LOG_MESSAGES.backupPublished).map(({ id, atMs }) => [id, atMs]));
  const result = await runWarden(['list', '--config', testbed.daemon.configFile, '--json']);
  const { backups } = result.json<{ backups: { id: string; time: string; copies: { store: string; verified: boolean }[] }[] }>();
  return backups.map(({ id, time, copies }) => ({
    timeMs: Date.parse(time),
    publishedMs: published.get(id),
    stores: copies.filter(({ verified }) => verified).map(({ store }) => store),
  }));
}

function report({ daemon, findings }: Testbed, verdicts: readonly StoreVerdict[], backups: readonly ListedBackup[]): boolean {
  printTitle('Results');
  for (const { store, expected, missing } of verdicts) {
    printLine(`${store}: healthy during ${expected} slots, ${expected - missing.length} of which have a backup`);
    for (const slot of missing) printLine(`  MISSING: ${new Date(slot).toISOString()}`);
  }
  const behind = backups.filter(({ stores }) => stores.length < verdicts.length).length;
  printLine(`${backups.length} backups, ${behind} of which are not on every store yet`);
  printLine(`peak RSS of the daemon: ${/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${daemon.pid}/status`, 'utf8'))?.[1] ?? '?'} kB`);
  for (const finding of findings) printLine(`FOUND: ${finding}`);
  const passed = findings.length === 0 && verdicts.every(({ missing }) => missing.length === 0);
  if (!passed) saveDaemonLog(daemon);
  return passed;
}

async function soak(options: Options): Promise<boolean> {
  if (options.year) return soakYear(options);
  if (options.recover) return soakRecover(options);
  if (options.advice) return soakAdvice(options);
  if (options.damage) return soakDamage(options);
  return main(options);
}

try {
  const args = process.argv.slice(2);
  if (args.includes('--help')) printLine(USAGE);
  else {
    const passed = await soak(parseOptions(args));
    if (!passed) process.exitCode = 1;
  }
} catch (error) {
  process.stderr.write(`soak: ${error instanceof Error ? error.message : String(error)}\n`);
  // The writer and the other faults may still run. The watchdog ends their servers.
  process.exit(1);
}
