/**
 * Implements `npm run demo`: a real three-member cluster with steady writes and the daemon. The demo narrates events
 * from the daemon log, exits automatically and cleans up. `--keep` leaves it running, `--s3` and `--azure` each add a
 * store, and `--etcd 3.4` uses that release if it is set up.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { timeOfId } from '../../src/format/ids.ts';
import { LOG_MESSAGES } from '../../src/telemetry/logger.ts';
import { startAzurite, type Azurite } from '../../test/support/stores/azurite.ts';
import { startCluster, type Cluster } from '../../test/support/etcd/cluster.ts';
import { churnUntil } from '../../test/support/etcd/churn.ts';
import { retryDuringElections } from '../../test/support/etcd/election-retry.ts';
import type { Writer } from '../../test/support/etcd/load.ts';
import { startGateway, type Gateway } from '../../test/support/stores/s3-gateway.ts';
import { freePorts, until } from '../../test/support/processes.ts';
import { initialClusterOf, newSites, startRestored } from '../../test/support/restore/restored-cluster.ts';
import { encode } from '../../test/support/etcd/protobuf.ts';
import { etcdForDemo, ETCD_MINORS, type EtcdMinor } from '../programs.ts';
import { parseArgs } from 'node:util';
import { runCommand, startDaemon, type DaemonProcess, type LogLine } from './daemon.ts';
import { printLine, printTitle } from './output.ts';

const USAGE = 'usage: npm run demo [-- [--s3] [--azure] [--keep] [--etcd 3.6]]';
const KEYS = 4000;
const WRITES_PER_SECOND = 50;
const SETTINGS = '/shop/settings';
/** A cron expression with six fields starts with seconds, which suits demos and tests. */
const SCHEDULE = '*/4 * * * * *';
/** Maintenance runs between the backups, which it must not overlap. */
const MAINTENANCE = '2-59/4 * * * * *';
/** The quota is small, so that the demo reaches it quickly. */
const QUOTA_BYTES = 32 * 1024 * 1024;
/** The demo takes a minute on an idle host. This timeout only stops a demo that hangs. */
const TIMEOUT_MINUTES = 15;

interface Options {
  readonly s3: boolean;
  readonly azure: boolean;
  readonly keep: boolean;
  readonly etcd: ReturnType<typeof etcdForDemo>;
}

/** @throws Error that includes the usage */
function parseOptions(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      s3: { type: 'boolean', default: false },
      azure: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false },
      etcd: { type: 'string' },
    },
  });
  const minor = ETCD_MINORS.find((one) => one === values.etcd);
  if (values.etcd !== undefined && minor === undefined) throw new Error(`--etcd must be one of ${ETCD_MINORS.join(', ')}. ${USAGE}`);
  return { s3: values.s3, azure: values.azure, keep: values.keep, etcd: etcdForDemo(minor) };
}

async function main(args: readonly string[]): Promise<void> {
  const options = parseOptions(args);
  const directory = mkdtempSync(join(tmpdir(), 'etcd-warden-demo-'));
  const stop = new AbortController();
  const interrupt = (): void => stop.abort(new Error('stopped by Ctrl-C'));
  process.once('SIGINT', interrupt);
  process.once('SIGTERM', interrupt);
  const timeout = setTimeout(
    () => stop.abort(new Error(`timed out after ${TIMEOUT_MINUTES} minutes; other processes may be keeping this host busy`)),
    TIMEOUT_MINUTES * 60_000,
  );
  const cleanups: (() => Promise<void>)[] = [async () => rmSync(directory, { recursive: true, force: true })];
  try {
    if (options.keep) clearTimeout(timeout);
    await runDemo(options, directory, stop.signal, cleanups);
  } finally {
    clearTimeout(timeout);
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
}

async function runDemo(options: Options, directory: string, signal: AbortSignal, cleanups: (() => Promise<void>)[]): Promise<void> {
  printTitle('Starting an etcd cluster');
  const { cluster, ...servers } = await prepare(options, cleanups);
  const writer = cluster.writer({ perSecond: WRITES_PER_SECOND });
  cleanups.push(() => writer.stop().then(() => undefined));
  const config = await writeConfig(directory, cluster, servers);

  printTitle('Starting the daemon: it takes a backup every 4 seconds and keeps the newest two');
  printLine(`configuration: ${config.path}`);
  const daemon = startDaemon(config.path, signal);
  cleanups.push(() => daemon.stop());
  narrate(daemon);
  const first = await daemon.next(LOG_MESSAGES.backupPublished);
  printLine(`the manifest is written last, so backup ${fieldText(first, 'id')} became visible only when it was complete`);

  await demoPrevention(cluster, daemon, signal);
  await demoNoSpaceRecovery(cluster, writer, daemon, config, signal);

  printTitle('The leader is killed; backups must continue');
  const victim = await cluster.leader();
  printLine(`killing the leader, ${victim.name}, with SIGKILL`);
  await victim.kill('SIGKILL');
  // A backup that began before the kill would prove nothing.
  const killedMs = Date.now();
  while (timeOfId(fieldText(await daemon.next(LOG_MESSAGES.backupPublished), 'id'))! < killedMs);
  printLine('the next backup succeeded although the cluster lost its leader');

  await show(['list'], config, signal);
  await show(['verify', 'latest'], config, signal);
  await demoKeyRecovery(cluster, daemon, config, signal);

  if (options.keep) {
    await leaveRunning(cluster, servers, config, signal);
    return;
  }
  const { written } = await writer.stop();
  await daemon.stop();
  await demoDisasterRecovery({ etcd: options.etcd, cluster, config, directory, signal, releasers: cleanups });

  printTitle('Done');
  printLine(`the client made ${written} writes before the disks were lost; cleaning up`);
}

/** History nears the quota, and the daemon cuts it in time. */
async function demoPrevention(cluster: Cluster, daemon: DaemonProcess, signal: AbortSignal): Promise<void> {
  printTitle('A busy controller rewrites a few objects, and their history nears the quota');
  const member = cluster.members[0]!;
  await Promise.all([daemon.next(LOG_MESSAGES.compacted), churnUntil(member, 0.8 * QUOTA_BYTES)]);
  signal.throwIfAborted();
  const { dbSizeInUse } = await member.status();
  const alarms = await cluster.alarms();
  const share = Math.round((100 * dbSizeInUse) / QUOTA_BYTES);
  printLine(`the daemon cut the oldest history: ${share} % of the quota is in use, and ${alarms.length} alarms are active`);
}

/** A client fills the database. The daemon detects NOSPACE and recovers from it, while the other writers keep retrying. */
async function demoNoSpaceRecovery(
  cluster: Cluster,
  writer: Writer,
  daemon: DaemonProcess,
  config: DemoConfig,
  signal: AbortSignal,
): Promise<void> {
  printTitle('A runaway controller fills the rest within a second, faster than any probe, and etcd rejects all writes');
  const disarmed = daemon.next(LOG_MESSAGES.noSpaceDisarmed);
  const writes = await writeUntilRejected(cluster);
  printLine(`etcd raised the NOSPACE alarm after ${writes} writes: the database has reached its ${QUOTA_BYTES / 1024 / 1024} MiB quota`);
  const rejectedSince = performance.now();
  await disarmed;
  const { written } = writer.counters();
  await until(() => writer.counters().written > written, 'etcd still rejects writes');
  printLine(
    `writes are accepted again, after ${((performance.now() - rejectedSince) / 1000).toFixed(1)} s and without manual intervention`,
  );
  await show(['status'], config, signal);
}

/** @returns the number of writes until etcd rejected one */
async function writeUntilRejected(cluster: Cluster): Promise<number> {
  const value = Buffer.alloc(100_000, 'x');
  for (let write = 1; ; write++) {
    const { rpc } = cluster.members[write % 3]!;
    // On a busy host, a leader election may interrupt a write.
    const rejection = await retryDuringElections(() =>
      rpc.call('etcdserverpb.KV/Put', encode([1, `/wild/${write % 10}`], [2, value])),
    ).then(
      () => undefined,
      (error: Error) => error,
    );
    if (rejection?.message.includes('database space exceeded') === true) return write;
    if (rejection !== undefined) throw rejection;
  }
}

/** Recovers a deleted key without a restore, and without downloading a complete backup. */
async function demoKeyRecovery(cluster: Cluster, daemon: DaemonProcess, config: DemoConfig, signal: AbortSignal): Promise<void> {
  printTitle('An operator deletes the wrong key, and gets it back without restoring the cluster');
  await cluster.etcdctl(['put', SETTINGS, '{"replicas":3,"image":"shop:1.4"}']);
  const id = await holdNewBackup(daemon, config, signal);
  await cluster.etcdctl(['del', SETTINGS]);
  printLine(`etcdctl del ${SETTINGS}`);
  await show(['undelete', SETTINGS, '--yes'], config, signal);
  await show(['diff', id, 'live', '/shop/'], config, signal);
}

interface DisasterContext {
  readonly etcd: Options['etcd'];
  readonly cluster: Cluster;
  readonly config: DemoConfig;
  readonly directory: string;
  readonly signal: AbortSignal;
  readonly releasers: (() => Promise<void>)[];
}

/** All members and their disks are lost, and only the backup remains. */
async function demoDisasterRecovery({ etcd, cluster, config, directory, signal, releasers: cleanups }: DisasterContext): Promise<void> {
  printTitle('All three members and their disks are lost; the cluster is restored from a backup');
  await cluster.stop();
  printLine('killed every member with SIGKILL and deleted the data directories');
  const data = join(directory, 'restored');
  const sites = await newSites(3, data);
  const args = [
    ...'restore --latest --member all --data-dir'.split(' '),
    join(data, '{member}'),
    '--initial-cluster',
    initialClusterOf(sites),
  ];
  printTitle(`etcd-warden ${args.join(' ')}`);
  // The next steps for each member, with their flags, would fill the screen. The demo omits them from the output and
  // performs them itself.
  const [built] = (await runCommand([...args, '--config', config.path], signal)).split('\n\n');
  process.stdout.write(`${built}\n`);
  const record = join(data, `${sites[0]!.name}.restore.json`);
  const { token } = JSON.parse(readFileSync(record, 'utf8')) as { readonly token: string };
  const restored = await startRestored({ minor: minorOf(etcd.version), program: etcd.etcd, sites, token });
  cleanups.push(() => restored.stop());
  printLine('started three etcd members on the restored data; checking the data of each member before clients connect');
  await show(['restore', '--check', sites.map(({ client }) => client).join(','), '--record', record], config, signal);
}

/** Puts a hold on a new backup, so that retention keeps it for as long as the demo needs it. */
async function holdNewBackup(daemon: DaemonProcess, config: DemoConfig, signal: AbortSignal): Promise<string> {
  for (;;) {
    const id = await waitForBackupSince(Date.now(), daemon);
    const [held] = await Promise.all([
      // On a busy host, retention may prune the backup before this command holds it.
      runCommand(['hold', id, '--reason', 'needed by the demo', '--config', config.path], signal).then(
        () => true,
        () => false,
      ),
      daemon.next(LOG_MESSAGES.keyIndexBuilt),
    ]);
    signal.throwIfAborted();
    if (held) return id;
  }
}

/** @param since a backup that is already running at this time may lack the latest writes. A backup ID begins with its start time. */
async function waitForBackupSince(since: number, daemon: DaemonProcess): Promise<string> {
  const lowerBound = new Date(since).toISOString().replaceAll(/[-:.]/g, '');
  for (;;) {
    const id = fieldText(await daemon.next(LOG_MESSAGES.backupPublished), 'id');
    if (id > lowerBound) return id;
  }
}

/** Runs a command as an operator would, and prints its output. */
async function show(args: readonly string[], config: DemoConfig, signal: AbortSignal): Promise<void> {
  printTitle(`etcd-warden ${args.join(' ')}`);
  process.stdout.write(`${await runCommand([...args, '--config', config.path], signal)}\n`);
}

/** The storage servers that the options request. */
interface Servers {
  readonly gateway: Gateway | undefined;
  readonly azurite: Azurite | undefined;
}

async function prepare(options: Options, cleanups: (() => Promise<void>)[]): Promise<Servers & { readonly cluster: Cluster }> {
  const { etcd } = options;
  const cluster = await startCluster({ minor: minorOf(etcd.version), members: 3, programs: etcd, quotaBackendBytes: QUOTA_BYTES });
  cleanups.push(() => cluster.stop());
  printLine(`started three members of etcd ${etcd.version} on loopback: ${cluster.endpoints.join(' ')}`);
  await cluster.fill({ keys: KEYS, valueBytes: 2000, seed: 1, compressible: true });
  printLine(`wrote ${KEYS} keys; a client now makes about ${WRITES_PER_SECOND} writes per second`);
  const gateway = options.s3 ? await startGateway() : undefined;
  if (gateway !== undefined) {
    cleanups.push(() => gateway.stop());
    await gateway.createBucket('backups');
    printLine(`started an S3 server: ${gateway.endpoint}, bucket backups`);
  }
  const azurite = options.azure ? await startAzurite() : undefined;
  if (azurite !== undefined) {
    cleanups.push(() => azurite.stop());
    await azurite.createContainer('backups');
    printLine(`started the Azure Blob Storage emulator: ${azurite.endpoint}, container backups`);
  }
  return { cluster, gateway, azurite };
}

function minorOf(version: string): EtcdMinor {
  return ETCD_MINORS.find((minor) => version.startsWith(`${minor}.`)) ?? '3.6';
}

interface DemoConfig {
  readonly path: string;
  readonly http: string;
}

async function writeConfig(directory: string, cluster: Cluster, { gateway, azurite }: Servers): Promise<DemoConfig> {
  const [port] = await freePorts(1);
  const http = `127.0.0.1:${port}`;
  const secret = (name: string, text: string): string => {
    const path = join(directory, name);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  };
  mkdirSync(join(directory, 'backups'), { mode: 0o700 });
  const config = {
    clusters: {
      demo: {
        endpoints: cluster.endpoints,
        backup: { schedule: SCHEDULE, retryDelay: '500ms' },
        retention: { keepLast: 2 },
        maintenance: { schedule: MAINTENANCE },
      },
    },
    stores: {
      disk: { type: 'local', path: join(directory, 'backups') },
      ...(gateway === undefined
        ? {}
        : {
            s3: {
              type: 's3',
              bucket: 'backups',
              prefix: 'etcd',
              endpoint: gateway.endpoint,
              region: gateway.region,
              pathStyle: true,
              accessKeyIdFile: secret('s3-access-key', gateway.accessKey),
              secretAccessKeyFile: secret('s3-secret-key', gateway.secretKey),
            },
          }),
      ...(azurite === undefined
        ? {}
        : {
            azure: {
              type: 'azure',
              container: 'backups',
              prefix: 'etcd',
              endpoint: azurite.endpoint,
              accountKeyFile: secret('azure-account-key', azurite.key),
            },
          }),
    },
    stateDir: join(directory, 'state'),
    http: { listen: http },
  };
  const path = join(directory, 'config.yaml');
  writeFileSync(path, stringify(config), { mode: 0o600 });
  return { path, http };
}

/** Prints the noteworthy lines of the daemon log as short sentences. */
function narrate(daemon: DaemonProcess): void {
  const warned = new Set<string>();
  daemon.onLine((line: LogLine) => {
    const text = describeLogLine(line);
    // Print each warning once. The one about the killed member would repeat with every backup.
    const isRepeat = line.level !== 'info' && text !== undefined && (warned.has(text) || !warned.add(text));
    if (text !== undefined && !isRepeat) printLine(text);
  });
}

function describeLogLine(line: LogLine): string | undefined {
  switch (line.message) {
    case LOG_MESSAGES.memberChosen:
      return `taking a snapshot from ${fieldText(line, 'member')} (${fieldText(line, 'role')}) at revision ${fieldText(line, 'revision')}`;
    case LOG_MESSAGES.snapshotChecked:
      return `snapshot verified: length and SHA-256 match, and the file is at revision ${fieldText(line, 'revision')} (${kilobytes(line['bytes'])} in ${fieldText(line, 'streamMs')} ms)`;
    case LOG_MESSAGES.backupPublished:
      return `published backup ${fieldText(line, 'id')} (${kilobytes(line['storedBytes'])}) to ${line['outcome'] === 'complete' ? 'all stores' : 'only some stores'}; ${describeProof(line['provedBy'])}`;
    case LOG_MESSAGES.backupRemoved:
      return `pruned backup ${fieldText(line, 'id')} from ${fieldText(line, 'store')} (${(line['reasons'] as readonly string[]).join('; ')})`;
    case LOG_MESSAGES.slotNotRecorded:
      return 'etcd rejected the record of this schedule slot; the backup continues';
    case LOG_MESSAGES.continuingWithoutLock:
      return 'etcd cannot grant the cluster lock; the active daemon continues without it';
    case LOG_MESSAGES.compacted:
      return `compacted the history before revision ${fieldText(line, 'revision')}`;
    case LOG_MESSAGES.defragStarted:
      return `defragmenting ${fieldText(line, 'member')}; the predicted pause is about ${fieldText(line, 'predictedMs')} ms`;
    case LOG_MESSAGES.defragFinished:
      return `defragmented ${fieldText(line, 'member')} in ${fieldText(line, 'tookMs')} ms: from ${kilobytes(line['before'])} to ${kilobytes(line['after'])}`;
    case LOG_MESSAGES.leadershipMoved:
      return `transferred leadership from ${fieldText(line, 'from')} to ${fieldText(line, 'to')}, so that defragmentation does not block the leader`;
    case LOG_MESSAGES.noSpaceDisarmed:
      return 'every member is well below its quota: NOSPACE is disarmed, and a test write succeeded';
    case LOG_MESSAGES.maintenanceRefused:
      return `defragmentation was refused: ${(line['refusals'] as readonly { message: string }[]).map(({ message }) => message).join('; ')}`;
    // At this interval, a backup is sometimes still running when the next one is due. The daemon counts that, but the
    // demo need not show it.
    case LOG_MESSAGES.backupSkipped:
    // The demo itself stops the daemon.
    case LOG_MESSAGES.backupStopped:
      return undefined;
    default:
      return line.level === 'warn' || line.level === 'error' ? `the daemon logged: ${line.message}` : undefined;
  }
}

function describeProof(members: unknown): string {
  return Array.isArray(members) ? `proved: its hash matches HashKV on ${members.join(', ')}` : 'not proved';
}

function fieldText(line: LogLine, field: string): string {
  const value = line[field];
  return typeof value === 'string' || typeof value === 'number' ? String(value) : JSON.stringify(value);
}

function kilobytes(value: unknown): string {
  return `${Math.round(Number(value) / 1024)} KiB`;
}

async function leaveRunning(cluster: Cluster, { gateway, azurite }: Servers, config: DemoConfig, signal: AbortSignal): Promise<void> {
  printTitle('The demo keeps running; press Ctrl-C to stop it');
  printLine(
    `etcd:     ETCDCTL_ENDPOINTS=${cluster.members
      .filter((member) => member.running())
      .map((member) => member.endpoint)
      .join(',')}`,
  );
  if (gateway !== undefined) printLine(`S3:       ${gateway.endpoint}, bucket backups`);
  if (azurite !== undefined) printLine(`Azure:    ${azurite.endpoint}, container backups`);
  printLine(`page:     http://${config.http}/`);
  printLine(`metrics:  http://${config.http}/metrics`);
  printLine(`ready:    http://${config.http}/readyz`);
  printLine(`try:      bin/etcd-warden status --config ${config.path}`);
  await new Promise<void>((resolve) => {
    const alive = setInterval(() => {}, 60_000); // a pending promise alone does not keep the process alive
    signal.addEventListener('abort', () => {
      clearInterval(alive);
      resolve();
    });
  });
}

try {
  await main(process.argv.slice(2));
} catch (error) {
  process.stderr.write(`demo: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
}
