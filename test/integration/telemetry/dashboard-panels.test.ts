// @programs etcd-3.6 versitygw prometheus
/** A real Prometheus scrapes two etcd clusters and their daemon, and evaluates every query of the shipped dashboard. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { program, prometheusProgram, type PrometheusRelease, prometheusReleasesUnderTest } from '../../../tools/programs.ts';
import { DISTANT_SCHEDULE } from '../../support/distant-schedule.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { freePorts } from '../../support/network/ports.ts';
import { type Running, startProcess, until } from '../../support/processes.ts';
import { type Daemon, startDaemon } from '../../support/run-warden.ts';
import { type Gateway, startGateway } from '../../support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

interface Panel {
  readonly title: string;
  readonly type: string;
  readonly targets: readonly { readonly expr: string }[];
  readonly fieldConfig: { readonly defaults: { readonly thresholds: { readonly steps: readonly { color: string; value: number }[] } } };
}

interface Sample {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [time: number, text: string];
}

const DASHBOARD = join(import.meta.dirname, '../../../deploy/grafana/etcd-warden.json');
const PANELS = (JSON.parse(readFileSync(DASHBOARD, 'utf8')) as { panels: Panel[] }).panels;
const QUERIES = PANELS.flatMap(({ title, type, targets }) => targets.map(({ expr }) => ({ title, type, expr })));
const ALL = '.+';
const TOKEN = 'a-long-and-random-token-of-this-test';
const MIB = 2 ** 20;
/** The quotas differ, because that query has no label that names a cluster or a member. */
const QUOTAS = { east: 512 * MIB, west: 256 * MIB };
const TIMEOUT = { timeout: 600_000 };

let directory: string;
let east: Cluster;
let west: Cluster;
let gateway: Gateway;
let daemon: Daemon;
let prometheus: Running;
let url: string;
let api: string;

function secretFile(name: string, secret: string): string {
  writeFileSync(join(directory, name), secret, { mode: 0o600 });
  return join(directory, name);
}

function clusterConfig({ endpoints }: Cluster, stores: readonly string[]): object {
  return {
    endpoints,
    // The daemon takes a first backup at once. Frequent ones would delay its listings on a busy host.
    backup: { schedule: DISTANT_SCHEDULE, maxAge: '1h', stores },
    drill: { schedule: '*/20 * * * * *', maxAge: '1h', sharedDisk: true, etcd: program('etcd', '3.6') },
    changes: { keep: '1h', every: '1s' },
    retention: { keepLast: 2 },
    // Its findings depend on the load of the host.
    doctor: { schedule: 'off' },
  };
}

async function startSite(release: PrometheusRelease): Promise<void> {
  directory = temporaryDirectory('dashboard');
  [east, west, gateway] = await Promise.all([
    startCluster({ minor: '3.6', quotaBackendBytes: QUOTAS.east }),
    startCluster({ minor: '3.6', quotaBackendBytes: QUOTAS.west }),
    startGateway(),
  ]);
  await gateway.createBucket('backups');
  const { endpoint, region, accessKey, secretKey } = gateway;
  const keys = { accessKeyIdFile: secretFile('key-id', accessKey), secretAccessKeyFile: secretFile('key', secretKey) };
  const [port, apiPort] = await freePorts(2);
  api = `127.0.0.1:${apiPort}`;
  daemon = await startDaemon({
    api: { listen: api, tokenFile: secretFile('token', TOKEN) },
    clusters: { east: clusterConfig(east, ['disk', 'bucket']), west: clusterConfig(west, ['disk']) },
    stores: {
      disk: { type: 'local', path: join(directory, 'store') },
      bucket: { type: 's3', endpoint, region, bucket: 'backups', pathStyle: true, retries: 0, ...keys },
    },
    stateDir: join(directory, 'state'),
  });

  url = `http://127.0.0.1:${port}`;
  const job = (name: string, ...targets: readonly string[]): object => ({ job_name: name, static_configs: [{ targets }] });
  const jobs = [job('etcd-warden', new URL(daemon.url).host), job('etcd', instanceOf(east), instanceOf(west))];
  writeFileSync(join(directory, 'prometheus.yml'), JSON.stringify({ global: { scrape_interval: '1s' }, scrape_configs: jobs }));
  prometheus = startProcess(prometheusProgram('prometheus', release), [
    `--config.file=${join(directory, 'prometheus.yml')}`,
    `--storage.tsdb.path=${join(directory, 'tsdb')}`,
    `--web.listen-address=127.0.0.1:${port}`,
  ]);
}

async function stopSite(): Promise<void> {
  await Promise.all([prometheus?.stop(), daemon?.[Symbol.asyncDispose]()]);
  await Promise.all([east?.stop(), west?.stop(), gateway?.stop()]);
  removeDirectory(directory);
}

function instanceOf({ members }: Cluster): string {
  return new URL(members[0]!.direct).host;
}

/** Fills in the variables as Grafana does. @returns nothing while Prometheus starts */
async function evaluate(expr: string, cluster: string, time = Date.now() / 1000): Promise<Sample[]> {
  const query = expr.replaceAll('$cluster', cluster).replaceAll('$job', 'etcd').replaceAll('$__range', '1d');
  const request = { method: 'POST', body: new URLSearchParams({ query, time: `${time}` }), signal: AbortSignal.timeout(30_000) };
  const response = await fetch(`${url}/api/v1/query`, request).catch(() => undefined);
  if (response === undefined || response.status === 503) return [];
  const text = await response.text();
  expect(response.status, `${query}\n${text}`).toBe(200);
  return (JSON.parse(text) as { data: { result: Sample[] } }).data.result;
}

/** A tile has NaN for a missing value, and -1 for one that does not apply. A graph of latencies has NaN without fsync. */
function hasValues(type: string, samples: readonly Sample[]): boolean {
  const isKnown = ({ value }: Sample): boolean => Number(value[1]) >= 0;
  return samples.length > 0 && (type !== 'stat' || samples.every(isKnown));
}

async function redTiles(cluster: string): Promise<string[]> {
  const titles = [];
  for (const { title, targets, fieldConfig } of PANELS) {
    const red = fieldConfig.defaults.thresholds.steps.find(({ color }) => color === 'red');
    if (red === undefined) continue;
    const samples = await evaluate(targets[0]!.expr, cluster);
    if (samples.some(({ value }) => Number(value[1]) >= red.value)) titles.push(title);
  }
  return titles;
}

function expectSoon(condition: () => Promise<boolean>, what: string): Promise<void> {
  return until(condition, () => `${what}\n${prometheus.output().slice(-1_000)}\n${daemon.output().slice(-3_000)}`, { timeoutMs: 180_000 });
}

describe.for(prometheusReleasesUnderTest())('%s', (release) => {
  beforeAll(() => startSite(release));
  afterAll(stopSite);

  test('every panel has values for each cluster, and no tile of a healthy cluster is red', TIMEOUT, async () => {
    for (const cluster of ['east', 'west', ALL]) {
      for (const { title, type, expr } of QUERIES)
        await expectSoon(async () => hasValues(type, await evaluate(expr, cluster)), `"${title}" has no value for ${cluster}`);
    }
    await expectSoon(async () => (await redTiles(ALL)).length === 0, 'a tile is red');
  });

  test('the cluster selector filters every panel', TIMEOUT, async () => {
    const time = Date.now() / 1000;
    // A scrape that has started before that time would change the results between two queries.
    await expectSoon(async () => (await evaluate(`min(timestamp(up)) > ${time}`, ALL)).length > 0, 'no later scrape');
    for (const { title, expr } of QUERIES) {
      for (const [name, cluster] of Object.entries({ east, west })) {
        const samples = await evaluate(expr, name, time);
        const ofOtherClusters = samples.filter(({ metric }) => (metric['cluster'] ?? name) !== name);
        const onOwnMember = await evaluate(expr.replaceAll('job=~"$job"', `instance="${instanceOf(cluster)}"`), name, time);
        expect(samples, title).not.toEqual([]);
        expect(ofOtherClusters, title).toEqual([]);
        expect(new Set(samples), title).toEqual(new Set(onOwnMember));
      }
      expect(await evaluate(expr, 'north', time), title).toEqual([]);
    }
  });

  test('with all clusters selected, the panels on etcd also show members that no daemon reports', async () => {
    const { expr } = QUERIES.find(({ title }) => title === 'Database size')!;
    const samples = await evaluate(expr.replaceAll('etcd_warden_etcd_member_info', 'absent_metric'), ALL);
    expect(new Set(samples.map(({ metric }) => metric['instance']))).toEqual(new Set([instanceOf(east), instanceOf(west)]));
  });

  test('the outage of a bucket turns a tile of its cluster red, although backups still reach the disk', TIMEOUT, async () => {
    await gateway.stop();
    const request = { method: 'POST', headers: { authorization: `Bearer ${TOKEN}` } };
    expect((await fetch(`http://${api}/api/v1/clusters/east/backup`, request)).status).toBe(202);
    await expectSoon(async () => (await redTiles('east')).includes('Unreachable stores'), 'the tile is not red');
    expect(await redTiles('west')).not.toContain('Unreachable stores');
  });
});
