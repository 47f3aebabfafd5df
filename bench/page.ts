import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { hex } from '../src/etcd/ids.ts';
import { writeBackup } from '../test/support/backups/many-clusters.ts';
import { sampleManifest } from '../test/support/backups/manifests.ts';
import { until } from '../test/support/processes.ts';
import { startDaemon, type Daemon } from '../test/support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { benchDirectory, startWithDatabase } from './databases.ts';
import { verdict } from './bounds.ts';
import { processUsage, summarize, table } from './measure.ts';
import { EXECUTABLE } from './warden.ts';

const LIMITS = { ms: 50, kib: 60 };
const REQUESTS = 100;
/**
 * Requests within one second get the same cached page. Three of four requests wait longer, so that the median reflects
 * newly rendered pages.
 */
const PAUSE_MS = 1_100;
const HOURS_BETWEEN_BACKUPS = 4;
/** On a busy host, the first inventories and doctor runs of all clusters take minutes. */
const START_TIMEOUT_MS = 600_000;
const DAEMON_TIMEOUT_MS = 3 * START_TIMEOUT_MS;
const REAL = 'real';

export interface PageBenchOptions {
  readonly gib: number;
  readonly clusters: number;
  /** The number of backups per cluster. */
  readonly backups: number;
}

interface Series {
  readonly times: readonly number[];
  /** The size of the largest page. */
  readonly kib: number;
  /** How many pages showed a running backup. */
  readonly duringBackup: number;
  readonly rssMiB: number;
}

/** Measures the status page of a daemon with many clusters, one of which has a real etcd: when idle, and during back-to-back backups. */
export async function benchPage({ gib, clusters, backups }: PageBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench', benchDirectory());
  await using cluster = await startWithDatabase(gib);
  const store = join(work, 'store');
  const clusterId = hex((await cluster.members[0]!.status()).clusterId);
  const others = Array.from({ length: clusters - 1 }, (_, index) => `closed-${index + 1}`);
  for (const name of [REAL, ...others]) fillStore(store, { name, clusterId, backups });

  // The stored data is not a database, so no job may read it.
  const off = { schedule: 'off' };
  // startDaemon would disable the doctor runs, whose results the page also shows.
  const doctor = { schedule: '17 4 * * *' };
  const common = { retention: { keepLast: backups }, index: { enabled: false }, verify: off, drill: off, doctor };
  const closed: Record<string, object> = {};
  for (const name of others) closed[name] = { ...common, endpoints: [await closedEndpoint()], backup: { schedule: 'off' } };
  const config = (realSchedule: string): Record<string, unknown> => ({
    clusters: { [REAL]: { ...common, endpoints: [cluster.endpoints[0]], backup: { schedule: realSchedule } }, ...closed },
    stores: { disk: { type: 'local', path: store } },
  });

  await using daemon = await startDaemon(config('off'), { program: EXECUTABLE, timeoutMs: DAEMON_TIMEOUT_MS });
  await untilAllShown(daemon, clusters, backups);
  const idle = await requestPages(daemon);
  daemon.reload(config('* * * * * *'));
  await until(
    async () => ((await daemon.metric('etcd_warden_backups_total', { cluster: REAL, outcome: 'complete' })) ?? 0) > 0,
    () => `no backup:\n${daemon.output()}`,
    { timeoutMs: 120_000, everyMs: 250 },
  );
  const busy = await requestPages(daemon);
  await daemon.stop();
  removeDirectory(work);
  if (busy.duringBackup === 0) throw new Error('no backup ran during the requests');

  console.log(`${clusters} clusters with ${backups} backups each, ${REQUESTS} requests\n`);
  const header = ['status page', 'median, ms', '95th percentile, ms', 'slowest, ms', 'after gzip, KiB', 'daemon RSS, MiB'];
  console.log(table(header, [rowOf('idle', idle), rowOf(`during a backup (${busy.duringBackup} of ${REQUESTS})`, busy)]));
  return [idle, busy].every(
    ({ times, kib }) => summarize(times).median <= LIMITS.ms && percentile95(times) <= LIMITS.ms && kib <= LIMITS.kib,
  );
}

function rowOf(name: string, { times, kib, rssMiB }: Series): string[] {
  const { median, max } = summarize(times);
  return [
    name,
    verdict(median, LIMITS.ms),
    verdict(percentile95(times), LIMITS.ms),
    max.toFixed(2),
    verdict(kib, LIMITS.kib),
    rssMiB.toFixed(0),
  ];
}

function percentile95(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.ceil(values.length * 0.95) - 1]!;
}

interface StoreContent {
  readonly name: string;
  readonly clusterId: string;
  readonly backups: number;
}

/** Writes complete manifests with a few bytes of data. */
function fillStore(store: string, { name, clusterId, backups }: StoreContent): void {
  const nowMs = Date.now();
  for (let index = 0; index < backups; index++) {
    const manifest = sampleManifest({
      cluster: name,
      clusterId,
      clusterIdAtEnd: clusterId,
      // A new cluster has a low raft term. After a backup with a higher term, its next backup would start a new history.
      raftTerm: '1',
      time: new Date(nowMs - index * HOURS_BETWEEN_BACKUPS * 3_600_000).toISOString(),
      stores: ['disk'],
      proof: { revision: '41', compactRevision: '12', hash: 1, members: ['m1'] },
    });
    writeBackup(store, manifest);
  }
}

/**
 * Occupies a port, so that no other process can respond there, and closes every connection immediately. The server
 * stops with this process.
 */
async function closedEndpoint(): Promise<string> {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  server.unref();
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Waits until the daemon has listed all backups and has run the doctor once for every cluster. */
async function untilAllShown(daemon: Daemon, clusters: number, backups: number): Promise<void> {
  let body = '';
  const count = (text: string): number => body.split(text).length - 1;
  await until(
    async () => {
      ({ body } = await daemon.get('/'));
      return count(`<td>${backups}</td>`) === clusters && count('Last doctor run') === clusters;
    },
    () => `${count(`<td>${backups}</td>`)} of ${clusters} clusters show their backups, ${count('Last doctor run')} show a doctor run`,
    { timeoutMs: START_TIMEOUT_MS, everyMs: 1_000 },
  );
}

async function requestPages(daemon: Daemon): Promise<Series> {
  const times: number[] = [];
  let [largest, duringBackup] = [0, 0];
  for (let index = 0; index < REQUESTS; index++) {
    if (index % 4 !== 3) await delay(PAUSE_MS);
    const started = performance.now();
    // Request the page as a browser does. fetch would hide the compressed size.
    const request = get(daemon.url, { agent: false, headers: { 'Accept-Encoding': 'gzip' }, signal: AbortSignal.timeout(30_000) });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    const body = await buffer(response);
    times.push(performance.now() - started);
    if (response.statusCode !== 200) throw new Error(`the status page returned HTTP ${response.statusCode}`);
    largest = Math.max(largest, body.length);
    if (gunzipSync(body).includes('<progress')) duringBackup += 1;
  }
  return { times, kib: largest / 1024, duringBackup, rssMiB: processUsage(daemon.pid)!.rssMiB };
}
