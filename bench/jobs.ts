/** The `jobs` benchmark measures what the shipped memory limits must hold: all processes, with all jobs due at once. */
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../test/support/processes.ts';
import { startDaemon, startWarden } from '../test/support/run-warden.ts';
import { startGateway } from '../test/support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { program } from '../tools/programs.ts';
import { isWithin, verdict } from './bounds.ts';
import { scheduleAt, untilIdle } from './daemon.ts';
import { benchDirectory, type Database, prepareDatabase, startOnDataDir } from './databases.ts';
import { startFarLink } from './far-link.ts';
import { table } from './measure.ts';
import { measurePeakMemory, type Memory } from './memory.ts';
import { putLoad } from './put-load.ts';
import { awsEnvironment, EXECUTABLE } from './warden.ts';

/** Three quarters of the smallest limits in deploy/ and systemd/. */
const LIMITS_MIB = { backup: 384, once: 384, daemon: 768 };
const TIMEOUT_MS = 30 * 60_000;
const STARTUP_MS = 10_000;

interface Setup {
  readonly work: string;
  readonly endpoint: string;
  readonly bucket: object;
  readonly encryption: object;
  readonly env: Readonly<Record<string, string>>;
}

/** @returns whether all limits were met */
export async function benchJobs(databases: readonly Database[]): Promise<boolean> {
  let withinLimits = true;
  for (const database of databases) {
    const work = temporaryDirectory('bench-jobs', benchDirectory());
    const results = await measureAll(database, work);
    removeDirectory(work);
    const rows = results.map(({ name, totalMiB, anonymousMiB, limit }) => [name, totalMiB.toFixed(0), verdict(anonymousMiB, limit)]);
    console.log(`\n${table([database, 'with mapped files, MiB', 'anonymous, MiB'], rows)}`);
    withinLimits &&= results.every(({ anonymousMiB, limit }) => isWithin(anonymousMiB, limit));
  }
  return withinLimits;
}

async function measureAll(database: Database, work: string): Promise<(Memory & { name: string; limit: number })[]> {
  // Writes and maintenance must not change the database of other benchmarks.
  const dataDir = join(work, 'etcd');
  cpSync(await prepareDatabase(database), dataDir, { recursive: true });
  await using cluster = await startOnDataDir(dataDir);
  await using gateway = await startGateway({ dataRoot: work, keepAlive: true });
  await gateway.createBucket('bench');
  using link = await startFarLink(gateway.endpoint);
  const identityFile = join(work, 'identity');
  await run(program('age-keygen'), ['-o', identityFile]);
  const recipient = await run(program('age-keygen'), ['-y', identityFile]);
  const setup: Setup = {
    work,
    endpoint: cluster.endpoints[0]!,
    bucket: { type: 's3', bucket: 'bench', endpoint: link.endpoint, region: gateway.region },
    encryption: { recipients: [recipient.trim()], identityFile },
    env: awsEnvironment(gateway),
  };
  return [
    { name: 'backup', limit: LIMITS_MIB.backup, ...(await measureCommand(setup, ['backup'])) },
    { name: 'daemon', limit: LIMITS_MIB.daemon, ...(await measureDaemon(setup)) },
    { name: 'run --once', limit: LIMITS_MIB.once, ...(await measureCommand(setup, ['run', '--once'])) },
  ];
}

/** Makes a copy from the bucket due. */
function removeLocalBackups({ work }: Setup): void {
  removeDirectory(join(work, 'store/main'));
}

function configOf({ work, endpoint, bucket, encryption }: Setup, jobs: object): Record<string, unknown> {
  return {
    clusters: { main: { endpoints: [endpoint], encryption, retention: { keepLast: 2 }, ...jobs } },
    stores: { bucket, disk: { type: 'local', path: join(work, 'store') } },
    stateDir: join(work, 'state'),
    log: { format: 'json' },
  };
}

async function measureCommand(setup: Setup, args: readonly string[]): Promise<Memory> {
  removeLocalBackups(setup);
  const file = join(setup.work, 'config.yaml');
  writeFileSync(file, JSON.stringify(configOf(setup, {})));
  const running = startWarden([...args, '--config', file], { program: EXECUTABLE, env: setup.env, timeoutMs: TIMEOUT_MS });
  const peak = await measurePeakMemory(running.pid, running.done);
  const { code, stdout, stderr } = await running.done;
  if (code !== 0) throw new Error(`${args.join(' ')} exited with ${code}:\n${stdout}${stderr}`);
  console.log(`${args.join(' ')}: ${peak.anonymousMiB.toFixed(0)} MiB`);
  return peak;
}

async function measureDaemon(setup: Setup): Promise<Memory> {
  removeLocalBackups(setup);
  const dueMs = Date.now() + STARTUP_MS;
  const due = { schedule: scheduleAt(new Date(dueMs)) };
  const drill = { ...due, etcd: program('etcd', '3.6'), sharedDisk: true };
  const jobs = { backup: due, verify: due, doctor: due, maintenance: due, drill, changes: { keep: '1d' } };
  const config = configOf(setup, jobs);
  await using daemon = await startDaemon(config, { program: EXECUTABLE, env: setup.env, timeoutMs: TIMEOUT_MS });
  const writes = putLoad({ endpoint: setup.endpoint, seconds: 60, perSecond: 200 });
  const finished = writes.then(() => untilIdle(daemon, () => Date.now() > dueMs));
  const peak = await measurePeakMemory(daemon.pid, finished);
  for (const verb of ['backup', 'copy', 'verify', 'drill', 'doctor']) {
    const succeeded = await daemon.metric('etcd_warden_jobs_total', { verb, outcome: 'ok' });
    if (succeeded === 0) throw new Error(`no ${verb} job has succeeded:\n${daemon.output()}`);
  }
  await daemon.stop();
  console.log(`daemon: ${peak.anonymousMiB.toFixed(0)} MiB`);
  return peak;
}
