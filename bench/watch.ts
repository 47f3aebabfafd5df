import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { discoverAllClusters } from '../src/backup/inventory/discovery.ts';
import { loadConfig } from '../src/config/load/load.ts';
import type { Logger } from '../src/telemetry/logger.ts';
import { sampleManifest } from '../test/support/backups/manifests.ts';
import { startGateway } from '../test/support/stores/s3-gateway.ts';
import { copyAs, writeBackup } from '../test/support/backups/many-clusters.ts';
import { startS3FaultProxy, type S3FaultProxy } from '../test/support/stores/s3-fault-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { benchDirectory } from './databases.ts';
import { verdict } from './bounds.ts';
import { table } from './measure.ts';

const LIMIT_S = 10;
const HOUR = 3_600_000;
const NOOP = (): void => undefined;
const NULL_LOGGER: Logger = { debug: NOOP, info: NOOP, warn: NOOP, error: NOOP, child: () => NULL_LOGGER };

export interface WatchBenchOptions {
  readonly clusters: number;
  /** The number of backups per cluster. */
  readonly backups: number;
}

/**
 * Measures the cost of polling all clusters in a bucket: the first poll, a poll after a few new backups, and a poll
 * after a new backup of every cluster.
 */
export async function benchWatch({ clusters, backups }: WatchBenchOptions): Promise<boolean> {
  const directory = temporaryDirectory('bench', benchDirectory());
  await using gateway = await startGateway({ dataRoot: benchDirectory() });
  await gateway.createBucket('shared');
  await using proxy = await startS3FaultProxy(gateway.endpoint);
  const bucket = join(gateway.root, 'shared');
  const names = Array.from({ length: clusters }, (_, index) => `team-${index}`);
  const nowMs = Date.now();
  const first = writeBackup(
    join(bucket, '../source'),
    sampleManifest({ cluster: 'first', time: new Date(nowMs).toISOString(), stores: ['s3'] }),
  );
  for (const name of names)
    copyAs(
      first,
      name,
      Array.from({ length: backups }, (_, index) => nowMs - (backups - index) * HOUR),
      bucket,
    );
  const file = join(directory, 'config.yaml');
  const { accessKey: accessKeyId, secretKey: secretAccessKey, region } = gateway;
  const shared = { type: 's3', bucket: 'shared', endpoint: proxy.url, region, pathStyle: true, accessKeyId, secretAccessKey };
  writeFileSync(file, JSON.stringify({ watch: true, stores: { shared }, stateDir: join(directory, 'state') }), { mode: 0o600 });
  const { config } = loadConfig({ flags: { config: file }, env: {} });
  const context = { config, logger: NULL_LOGGER, signal: new AbortController().signal, progress: NOOP, now: () => new Date() };

  let known: Record<string, string> = {};
  async function poll(name: string, isLimited = true): Promise<{ readonly seconds: number; readonly row: string[] }> {
    const before = counts(proxy);
    const startedMs = performance.now();
    const { clusters: found } = await discoverAllClusters({ configured: [], known }, context);
    known = Object.fromEntries(found.map(({ name: cluster, mark }) => [cluster, mark]));
    const seconds = (performance.now() - startedMs) / 1000;
    const after = counts(proxy);
    return {
      seconds,
      row: [
        name,
        isLimited ? verdict(seconds, LIMIT_S) : seconds.toFixed(2),
        String(after.list - before.list),
        String(after.get - before.get),
      ],
    };
  }

  const initial = await poll('first poll', false);
  const unchanged = await poll('nothing has changed');
  for (const name of names.slice(0, 10)) copyAs(first, name, [Date.now()], bucket);
  const usual = await poll('10 clusters have a new backup');
  for (const name of names) copyAs(first, name, [Date.now()], bucket);
  const busy = await poll('each cluster has a new backup', false);
  removeDirectory(directory);
  console.log(`${clusters} clusters with ${backups} backups each, in one VersityGW bucket\n`);
  console.log(
    table(
      ['poll', 'time, s', 'lists', 'reads'],
      [initial, unchanged, usual, busy].map(({ row }) => row),
    ),
  );
  return [unchanged, usual].every(({ seconds }) => seconds <= LIMIT_S);
}

function counts(proxy: S3FaultProxy): { readonly list: number; readonly get: number } {
  return { list: proxy.count('List'), get: proxy.count('Get') };
}
