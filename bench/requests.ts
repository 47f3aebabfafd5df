/** Counts the requests that a daemon sends to S3. Providers charge for them. */
import { setTimeout as delay } from 'node:timers/promises';
import { parseKey } from '../src/format/object-keys.ts';
import { type Daemon, startDaemon } from '../test/support/run-warden.ts';
import { type S3Request, startS3FaultProxy } from '../test/support/stores/s3-fault-proxy.ts';
import { type Gateway, startGateway } from '../test/support/stores/s3-gateway.ts';
import { benchDirectory, startWithDatabase } from './databases.ts';
import { table } from './measure.ts';
import { awsEnvironment, EXECUTABLE, measureBackup } from './warden.ts';

const BUCKET = 'backups';
const HOUR_MS = 3_600_000;
const FIRST_BACKUP_DELAY_MS = 30_000;
/** Covers the work after a start: the first listing, the sweep and the first backup. */
const WARM_UP_MS = 5 * 60_000;

/** Runs for a real hour, because not every interval of the daemon can be configured. */
export async function benchRequests({ gib, backups }: { gib: number; backups: number }): Promise<boolean> {
  await using cluster = await startWithDatabase(gib);
  await using gateway = await startGateway({ dataRoot: benchDirectory() });
  await gateway.createBucket(BUCKET);
  const endpoint = cluster.endpoints[0]!;
  for (let taken = 0; taken < backups; taken++) await measureBackup({ endpoint, to: `s3://${BUCKET}`, gateway });

  await using proxy = await startS3FaultProxy(gateway.endpoint);
  await using daemon = await startHourlyBackups(endpoint, { ...gateway, endpoint: proxy.url }, backups);
  await delay(WARM_UP_MS);
  const warmUpRequests = proxy.requests.length;
  await delay(HOUR_MS);
  const requests = proxy.requests.slice(warmUpRequests);
  const { status } = await daemon.get('/readyz');
  await daemon.stop();

  printCounts(requests);
  const onManifests = requests.filter(isForManifest);
  const published = onManifests.filter(({ verb }) => verb === 'PutObject').length;
  const removed = onManifests.filter(({ verb }) => verb === 'Delete').length;
  console.log(`\nbackups taken: ${published}; removed: ${removed}; /readyz: ${status}`);
  const isUsualHour = published === 1 && removed === 1 && status === 200;
  if (!isUsualHour) console.error(`Expected a ready daemon that takes one backup and removes one. Its log:\n${daemon.output()}`);
  return isUsualHour;
}

function startHourlyBackups(endpoint: string, gateway: Gateway, keepLast: number): Promise<Daemon> {
  const first = new Date(Date.now() + FIRST_BACKUP_DELAY_MS);
  const cluster = {
    endpoints: [endpoint],
    backup: { stores: ['s3'], schedule: `${first.getUTCSeconds()} ${first.getUTCMinutes()} * * * *` },
    retention: { keepLast },
    // Without this, `startDaemon` turns the default schedule off.
    doctor: {},
    // These are daily and weekly, so the count would depend on the time of day.
    verify: { schedule: 'off' },
    drill: { schedule: 'off' },
  };
  const s3 = { type: 's3', bucket: BUCKET, endpoint: gateway.endpoint, region: gateway.region };
  return startDaemon(
    { clusters: { default: cluster }, stores: { s3 } },
    { program: EXECUTABLE, env: awsEnvironment(gateway), timeoutMs: 2 * HOUR_MS },
  );
}

function isForManifest({ path }: S3Request): boolean {
  const { pathname } = new URL(path, 'http://localhost');
  const key = pathname.slice(`/${BUCKET}/`.length);
  return parseKey(key)?.type === 'manifest';
}

function printCounts(requests: readonly S3Request[]): void {
  const byOperation = Map.groupBy(requests, ({ verb }) => verb);
  const rows = [...byOperation].map(([operation, { length }]) => [operation, String(length), String(24 * length)]);
  console.log(table(['operation', 'in one hour', 'times 24'], rows));
}
