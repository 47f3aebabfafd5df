/**
 * Implements `npm run soak`: runs a daemon while random faults hit stores, clients, members and reloads. At the end,
 * every schedule slot must have a backup on every store that was healthy, and the change log must reproduce the
 * cluster's data. The seed determines the faults and their durations; how they overlap depends on the host.
 */
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { seeded } from '../../test/support/random.ts';
import { runWarden } from '../../test/support/run-warden.ts';
import { say, title } from '../demo/say.ts';
import { soakAdvice } from './advice.ts';
import { judge, type StoreVerdict, type TakenBackup } from './ledger.ts';
import { LANES, pass, runLane } from './mishaps.ts';
import { compareMoments, rememberHashes, untilRecorded } from './moments.ts';
import { BUCKET, createWorld, DISK, type World } from './world.ts';

const USAGE =
  'usage: npm run soak -- [--minutes 60] [--seed N] [--every SECONDS] [--only stores,clients,members,reloads] | --advice [--minutes 60] [--seed N]';

interface Options {
  readonly minutes: number;
  readonly seed: number;
  readonly everySeconds: number;
  readonly lanes: readonly string[];
  readonly advice: boolean;
}

function optionsOf(words: string[]): Options {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    args: words,
    options: { minutes: text, seed: text, every: text, only: text, advice: { type: 'boolean' } },
  });
  const options = {
    minutes: Number(values.minutes ?? 60),
    seed: Number(values.seed ?? Date.now() % 100_000),
    everySeconds: Number(values.every ?? 30),
    lanes: values.only?.split(',') ?? Object.keys(LANES),
    advice: values.advice === true,
  };
  const known = options.lanes.every((lane) => Object.hasOwn(LANES, lane));
  if (!(options.minutes > 0) || !Number.isInteger(options.seed) || 60 % options.everySeconds !== 0 || !known) throw new Error(USAGE);
  return options;
}

async function main(options: Options): Promise<boolean> {
  const { minutes, seed, everySeconds, lanes } = options;
  const everyMs = everySeconds * 1_000;
  title(`Soak test of ${minutes} minutes with a backup every ${everySeconds} s; reproduce with --seed ${seed}`);
  const interrupted = new AbortController();
  process.once('SIGINT', () => interrupted.abort());
  process.once('SIGTERM', () => interrupted.abort());
  await using world = await createWorld(everySeconds, minutes * 60_000 + 20 * 60_000);
  const writer = world.cluster.writer({ perSecond: 50 });
  const failed = new AbortController();
  const signal = AbortSignal.any([interrupted.signal, failed.signal, AbortSignal.timeout(minutes * 60_000)]);
  const fromMs = Date.now();
  // No restore can reach a point in time before the first backup.
  await untilRecorded(world, 1n);
  const remembering = rememberHashes(world, seeded(seed), signal);
  try {
    await Promise.all(lanes.map((lane) => runLane(lane, world, { seed, signal })));
  } finally {
    failed.abort();
  }
  const hashes = await remembering;
  const toMs = Date.now();
  title('Fault injection has stopped; waiting for the last backups');
  await pass(2 * everyMs, interrupted.signal);
  await writer.stop();
  title('Rebuilding revisions from the change log');
  const { equal, inGaps, violations } = await compareMoments(world, hashes);
  say(`${equal} revisions match the members' hash, ${inGaps} are in a reported gap, ${violations.length} VIOLATIONS`);
  world.findings.push(...violations);
  const backups = await listed(world);
  const verdicts = judge({ stores: [DISK, BUCKET], fromMs, toMs, everyMs, harms: world.harms, backups });
  return report(world, verdicts, backups);
}

async function listed({ daemon }: World): Promise<TakenBackup[]> {
  const result = await runWarden(['list', '--config', daemon.configFile, '--json']);
  const { backups } = result.json<{ backups: { time: string; copies: { store: string; verified: boolean }[] }[] }>();
  return backups.map(({ time, copies }) => ({
    timeMs: Date.parse(time),
    stores: copies.filter(({ verified }) => verified).map(({ store }) => store),
  }));
}

function report({ daemon, findings }: World, verdicts: readonly StoreVerdict[], backups: readonly TakenBackup[]): boolean {
  title('Results');
  for (const { store, owed, missing } of verdicts) {
    say(`${store}: healthy during ${owed} slots, ${owed - missing.length} of which have a backup`);
    for (const slot of missing) say(`  MISSING: ${new Date(slot).toISOString()}`);
  }
  const behind = backups.filter(({ stores }) => stores.length < verdicts.length).length;
  say(`${backups.length} backups, ${behind} of which are not on every store yet`);
  say(`peak RSS of the daemon: ${/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${daemon.pid}/status`, 'utf8'))?.[1] ?? '?'} kB`);
  for (const finding of findings) say(`FOUND: ${finding}`);
  const held = findings.length === 0 && verdicts.every(({ missing }) => missing.length === 0);
  if (!held) {
    // The soak directory is deleted on exit, so save the log that explains the failure elsewhere.
    const log = join(mkdtempSync(join(tmpdir(), 'etcd-warden-soak-')), 'daemon.log');
    writeFileSync(log, daemon.output());
    say(`daemon log: ${log}`);
  }
  return held;
}

try {
  const words = process.argv.slice(2);
  if (words.includes('--help')) say(USAGE);
  else {
    const options = optionsOf(words);
    if (!(await (options.advice ? soakAdvice(options) : main(options)))) process.exitCode = 1;
  }
} catch (error) {
  process.stderr.write(`soak: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
}
