/**
 * Implements `npm run demo`: a real three-member cluster with steady writes and the daemon. The demo narrates events
 * from the daemon log, exits automatically and cleans up. `--keep` leaves it running, `--s3` and `--azure` each add a
 * store, and `--etcd 3.4` uses that release if it is set up.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { LOG_MESSAGES } from '../../src/telemetry/log-messages.ts';
import { startAzurite, type Azurite } from '../../test/support/azurite.ts';
import { startCluster, type Cluster } from '../../test/support/cluster.ts';
import { patiently } from '../../test/support/elections.ts';
import type { Writer } from '../../test/support/load.ts';
import { startGateway, type Gateway } from '../../test/support/gateway.ts';
import { freePorts, until } from '../../test/support/processes.ts';
import { initialClusterOf, newSites, startRestored } from '../../test/support/restored.ts';
import { encode } from '../../test/support/wire.ts';
import { anyEtcd, ETCD_MINORS, type EtcdMinor } from '../programs.ts';
import { parseArgs } from 'node:util';
import { runCommand, startDaemon, type DaemonProcess, type LogLine } from './daemon.ts';
import { say, title } from './say.ts';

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
const LIMIT_MINUTES = 15;

interface Options {
  readonly s3: boolean;
  readonly azure: boolean;
  readonly keep: boolean;
  readonly etcd: ReturnType<typeof anyEtcd>;
}

/** @throws Error that includes the usage */
function optionsOf(words: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...words],
    options: {
      s3: { type: 'boolean', default: false },
      azure: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false },
      etcd: { type: 'string' },
    },
  });
  const minor = ETCD_MINORS.find((one) => one === values.etcd);
  if (values.etcd !== undefined && minor === undefined) throw new Error(`--etcd must be one of ${ETCD_MINORS.join(', ')}. ${USAGE}`);
  return { s3: values.s3, azure: values.azure, keep: values.keep, etcd: anyEtcd(minor) };
}

async function main(words: readonly string[]): Promise<void> {
  const options = optionsOf(words);
  const folder = mkdtempSync(join(tmpdir(), 'etcd-warden-demo-'));
  const stop = new AbortController();
  const interrupt = (): void => stop.abort(new Error('stopped by Ctrl-C'));
  process.once('SIGINT', interrupt);
  process.once('SIGTERM', interrupt);
  const late = setTimeout(
    () => stop.abort(new Error(`timed out after ${LIMIT_MINUTES} minutes; other processes may be keeping this host busy`)),
    LIMIT_MINUTES * 60_000,
  );
  const releasers: (() => Promise<void>)[] = [async () => rmSync(folder, { recursive: true, force: true })];
  try {
    if (options.keep) clearTimeout(late);
    await perform(options, folder, stop.signal, releasers);
  } finally {
    clearTimeout(late);
    for (const release of releasers.reverse()) await release();
  }
}

async function perform(options: Options, folder: string, signal: AbortSignal, releasers: (() => Promise<void>)[]): Promise<void> {
  title('Starting an etcd cluster');
  const { cluster, ...servers } = await prepare(options, releasers);
  const writer = cluster.writer({ perSecond: WRITES_PER_SECOND });
  releasers.push(() => writer.stop().then(() => undefined));
  const config = await writeConfig(folder, cluster, servers);

  title('Starting the daemon: it takes a backup every 4 seconds and keeps the newest two');
  say(`configuration: ${config.path}`);
  const daemon = startDaemon(config.path, signal);
  releasers.push(() => daemon.stop());
  narrate(daemon);
  const first = await daemon.next(LOG_MESSAGES.backupPublished);
  say(`the manifest is written last, so backup ${word(first, 'id')} became visible only when it was complete`);

  await outOfSpace(cluster, writer, daemon, config, signal);

  title('The leader is killed; backups must continue');
  const victim = await cluster.leader();
  say(`killing the leader, ${victim.name}, with SIGKILL`);
  await victim.kill('SIGKILL');
  await daemon.next(LOG_MESSAGES.backupPublished);
  say('the next backup succeeded although the cluster lost its leader');

  await show(['list'], config, signal);
  await show(['verify', 'latest'], config, signal);
  await lookInside(cluster, daemon, config, signal);

  if (options.keep) {
    await leaveRunning(cluster, servers, config, signal);
    return;
  }
  const { written } = await writer.stop();
  await daemon.stop();
  await everythingLost({ etcd: options.etcd, cluster, config, folder, signal, releasers });

  title('Done');
  say(`the client made ${written} writes before the disks were lost; cleaning up`);
}

/** A client fills the database. The daemon detects NOSPACE and recovers from it, while the other writers keep retrying. */
async function outOfSpace(cluster: Cluster, writer: Writer, daemon: DaemonProcess, config: DemoConfig, signal: AbortSignal): Promise<void> {
  title('A runaway controller rewrites the same ten objects until etcd rejects all writes');
  const cured = daemon.next(LOG_MESSAGES.noSpaceDisarmed);
  const writes = await writeUntilRefused(cluster);
  say(`etcd raised the NOSPACE alarm after ${writes} writes: the database has reached its ${QUOTA_BYTES / 1024 / 1024} MiB quota`);
  const refusedSince = performance.now();
  await cured;
  const { written } = writer.counters();
  await until(() => writer.counters().written > written, 'etcd still rejects writes');
  say(`writes are accepted again, after ${((performance.now() - refusedSince) / 1000).toFixed(1)} s and without manual intervention`);
  await show(['status'], config, signal);
}

/** @returns the number of writes until etcd rejected one */
async function writeUntilRefused(cluster: Cluster): Promise<number> {
  const value = Buffer.alloc(100_000, 'x');
  for (let write = 1; ; write++) {
    const { rpc } = cluster.members[write % 3]!;
    // On a busy host, a leader election may interrupt a write.
    const refused = await patiently(() => rpc.call('etcdserverpb.KV/Put', encode([1, `/wild/${write % 10}`], [2, value]))).then(
      () => undefined,
      (error: Error) => error,
    );
    if (refused?.message.includes('database space exceeded') === true) return write;
    if (refused !== undefined) throw refused;
  }
}

/** Recovers a deleted key without a restore, and without downloading a complete backup. */
async function lookInside(cluster: Cluster, daemon: DaemonProcess, config: DemoConfig, signal: AbortSignal): Promise<void> {
  title('An operator deletes the wrong key, and recovers it from a backup without restoring the cluster');
  await cluster.etcdctl(['put', SETTINGS, '{"replicas":3,"image":"shop:1.4"}']);
  const id = await heldBackup(daemon, config, signal);
  await cluster.etcdctl(['del', SETTINGS]);
  say(`etcdctl del ${SETTINGS}`);
  await show(['get', id, SETTINGS], config, signal);
  await show(['get', id, SETTINGS, '--put', '--yes'], config, signal);
  await show(['diff', id, 'live', '/shop/'], config, signal);
}

interface Loss {
  readonly etcd: Options['etcd'];
  readonly cluster: Cluster;
  readonly config: DemoConfig;
  readonly folder: string;
  readonly signal: AbortSignal;
  readonly releasers: (() => Promise<void>)[];
}

/** All members and their disks are lost, and only the backup remains. */
async function everythingLost({ etcd, cluster, config, folder, signal, releasers }: Loss): Promise<void> {
  title('All three members and their disks are lost; the cluster is restored from a backup');
  await cluster.stop();
  say('killed every member with SIGKILL and deleted the data directories');
  const data = join(folder, 'restored');
  const sites = await newSites(3, data);
  const words = [
    ...'restore --latest --member all --data-dir'.split(' '),
    join(data, '{member}'),
    '--initial-cluster',
    initialClusterOf(sites),
  ];
  title(`etcd-warden ${words.join(' ')}`);
  // The next steps for each member, with their flags, would fill the screen. The demo omits them from the output and
  // performs them itself.
  const [built] = (await runCommand([...words, '--config', config.path], signal)).split('\n\n');
  process.stdout.write(`${built}\n`);
  const record = join(data, `${sites[0]!.name}.restore.json`);
  const { token } = JSON.parse(readFileSync(record, 'utf8')) as { readonly token: string };
  const restored = await startRestored({ minor: minorOf(etcd.version), program: etcd.etcd, sites, token });
  releasers.push(() => restored.stop());
  say('started three etcd members on the restored data; checking the data of each member before clients connect');
  await show(['restore', '--check', sites.map(({ client }) => client).join(','), '--record', record], config, signal);
}

/** Puts a hold on a new backup, so that retention keeps it for as long as the demo needs it. */
async function heldBackup(daemon: DaemonProcess, config: DemoConfig, signal: AbortSignal): Promise<string> {
  for (;;) {
    const id = await backupSince(Date.now(), daemon);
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
async function backupSince(since: number, daemon: DaemonProcess): Promise<string> {
  const least = new Date(since).toISOString().replaceAll(/[-:.]/g, '');
  for (;;) {
    const id = word(await daemon.next(LOG_MESSAGES.backupPublished), 'id');
    if (id > least) return id;
  }
}

/** Runs a command as an operator would, and prints its output. */
async function show(words: readonly string[], config: DemoConfig, signal: AbortSignal): Promise<void> {
  title(`etcd-warden ${words.join(' ')}`);
  process.stdout.write(`${await runCommand([...words, '--config', config.path], signal)}\n`);
}

/** The storage servers that the options request. */
interface Servers {
  readonly gateway: Gateway | undefined;
  readonly azurite: Azurite | undefined;
}

async function prepare(options: Options, releasers: (() => Promise<void>)[]): Promise<Servers & { readonly cluster: Cluster }> {
  const { etcd } = options;
  const cluster = await startCluster({ minor: minorOf(etcd.version), members: 3, programs: etcd, quotaBackendBytes: QUOTA_BYTES });
  releasers.push(() => cluster.stop());
  say(`started three members of etcd ${etcd.version} on loopback: ${cluster.endpoints.join(' ')}`);
  await cluster.fill({ keys: KEYS, valueBytes: 2000, seed: 1, compressible: true });
  say(`wrote ${KEYS} keys; a client now makes about ${WRITES_PER_SECOND} writes per second`);
  const gateway = options.s3 ? await startGateway() : undefined;
  if (gateway !== undefined) {
    releasers.push(() => gateway.stop());
    await gateway.createBucket('backups');
    say(`started an S3 server: ${gateway.endpoint}, bucket backups`);
  }
  const azurite = options.azure ? await startAzurite() : undefined;
  if (azurite !== undefined) {
    releasers.push(() => azurite.stop());
    await azurite.createContainer('backups');
    say(`started the Azure Blob Storage emulator: ${azurite.endpoint}, container backups`);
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

async function writeConfig(folder: string, cluster: Cluster, { gateway, azurite }: Servers): Promise<DemoConfig> {
  const [port] = await freePorts(1);
  const http = `127.0.0.1:${port}`;
  const secret = (name: string, text: string): string => {
    const path = join(folder, name);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  };
  mkdirSync(join(folder, 'backups'), { mode: 0o700 });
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
      disk: { type: 'local', path: join(folder, 'backups') },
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
    stateDir: join(folder, 'state'),
    http: { listen: http },
  };
  const path = join(folder, 'config.yaml');
  writeFileSync(path, stringify(config), { mode: 0o600 });
  return { path, http };
}

/** Prints the noteworthy lines of the daemon log as short sentences. */
function narrate(daemon: DaemonProcess): void {
  const warned = new Set<string>();
  daemon.onLine((line: LogLine) => {
    const text = inWords(line);
    // Print each warning once. The one about the killed member would repeat with every backup.
    const again = line.level !== 'info' && text !== undefined && (warned.has(text) || !warned.add(text));
    if (text !== undefined && !again) say(text);
  });
}

function inWords(line: LogLine): string | undefined {
  switch (line.message) {
    case LOG_MESSAGES.memberChosen:
      return `taking a snapshot from ${word(line, 'member')} (${word(line, 'role')}) at revision ${word(line, 'revision')}`;
    case LOG_MESSAGES.snapshotChecked:
      return `snapshot verified: length and SHA-256 match, and the file is at revision ${word(line, 'revision')} (${kilobytes(line['bytes'])} in ${word(line, 'streamMs')} ms)`;
    case LOG_MESSAGES.backupPublished:
      return `published backup ${word(line, 'id')} (${kilobytes(line['storedBytes'])}) to ${line['outcome'] === 'complete' ? 'all stores' : 'only some stores'}; ${provenance(line['provedBy'])}`;
    case LOG_MESSAGES.backupRemoved:
      return `pruned backup ${word(line, 'id')} from ${word(line, 'store')} (${(line['reasons'] as readonly string[]).join('; ')})`;
    case LOG_MESSAGES.slotNotRecorded:
      return 'etcd rejected the record of this schedule slot; the backup continues';
    case LOG_MESSAGES.continuingWithoutLock:
      return 'etcd cannot grant the cluster lock; the active daemon continues without it';
    case LOG_MESSAGES.compacted:
      return `compacted the history before revision ${word(line, 'revision')}`;
    case LOG_MESSAGES.defragStarted:
      return `defragmenting ${word(line, 'member')}; the predicted pause is about ${word(line, 'predictedMs')} ms`;
    case LOG_MESSAGES.defragFinished:
      return `defragmented ${word(line, 'member')} in ${word(line, 'tookMs')} ms: from ${kilobytes(line['before'])} to ${kilobytes(line['after'])}`;
    case LOG_MESSAGES.leadershipMoved:
      return `transferred leadership from ${word(line, 'from')} to ${word(line, 'to')}, so that defragmentation does not block the leader`;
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

function provenance(members: unknown): string {
  return Array.isArray(members) ? `proved: its hash matches HashKV on ${members.join(', ')}` : 'not proved';
}

function word(line: LogLine, field: string): string {
  const value = line[field];
  return typeof value === 'string' || typeof value === 'number' ? String(value) : JSON.stringify(value);
}

function kilobytes(value: unknown): string {
  return `${Math.round(Number(value) / 1024)} KiB`;
}

async function leaveRunning(cluster: Cluster, { gateway, azurite }: Servers, config: DemoConfig, signal: AbortSignal): Promise<void> {
  title('The demo keeps running; press Ctrl-C to stop it');
  say(
    `etcd:     ETCDCTL_ENDPOINTS=${cluster.members
      .filter((member) => member.running())
      .map((member) => member.endpoint)
      .join(',')}`,
  );
  if (gateway !== undefined) say(`S3:       ${gateway.endpoint}, bucket backups`);
  if (azurite !== undefined) say(`Azure:    ${azurite.endpoint}, container backups`);
  say(`page:     http://${config.http}/`);
  say(`metrics:  http://${config.http}/metrics`);
  say(`ready:    http://${config.http}/readyz`);
  say(`try:      bin/etcd-warden status --config ${config.path}`);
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
