// @programs etcd-3.6 prometheus
/** A real Prometheus scrapes a real daemon and a real etcd, using the shipped rules. */
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { CLUSTER_RELABELING } from '../../../tools/monitoring/alerts.ts';
import { prometheusProgram, type PrometheusRelease, prometheusReleasesUnderTest } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { freePorts } from '../../support/network/ports.ts';
import { startProcess, until, type Running } from '../../support/processes.ts';
import { startDaemon, type Daemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const RULES = join(import.meta.dirname, '../../../deploy/prometheus/etcd-warden.rules.yaml');

let directory: string;
let store: string;
let cluster: Cluster;
let daemon: Daemon;
let prometheus: Running;
let url: string;

beforeAll(async () => {
  directory = temporaryDirectory('prometheus');
  store = join(directory, 'store');
  cluster = await startCluster({ minor: '3.6' });
  const backup = { schedule: '* * * * * *', jitter: '0s', retries: 0, stores: ['disk'] };
  daemon = await startDaemon({
    clusters: { main: { endpoints: cluster.endpoints, backup, retention: { keepLast: 2 } } },
    stores: { disk: { type: 'local', path: store } },
  });
});
afterAll(async () => {
  await daemon?.[Symbol.asyncDispose]();
  await cluster?.stop();
  removeDirectory(directory);
});

/** The targets have a label `cluster` of their own, and the daemon's job has the relabeling that the docs give for that. */
async function startPrometheus(release: PrometheusRelease): Promise<void> {
  const [port] = await freePorts(1);
  url = `http://127.0.0.1:${port}`;
  const job = (name: string, target: string): object => ({
    job_name: name,
    static_configs: [{ targets: [target.replace('http://', '')], labels: { cluster: 'paris' } }],
  });
  const config = {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: [RULES],
    scrape_configs: [
      { ...job('etcd-warden', daemon.url), ...(parse(CLUSTER_RELABELING) as object) },
      job('etcd', cluster.members[0]!.direct),
    ],
  };
  writeFileSync(join(directory, 'prometheus.yml'), stringify(config));
  prometheus = startProcess(prometheusProgram('prometheus', release), [
    `--config.file=${join(directory, 'prometheus.yml')}`,
    `--storage.tsdb.path=${join(directory, release)}`,
    `--web.listen-address=127.0.0.1:${port}`,
  ]);
}

async function fetchData<T>(path: string): Promise<T | undefined> {
  try {
    const response = await fetch(url + path, { signal: AbortSignal.timeout(10_000) });
    return ((await response.json()) as { data: T }).data;
  } catch {
    return undefined; // Prometheus may not be listening yet.
  }
}

async function firing(): Promise<string[]> {
  const data = await fetchData<{ alerts: { labels: { alertname: string }; state: string }[] }>('/api/v1/alerts');
  return (data?.alerts ?? []).filter(({ state }) => state === 'firing').map(({ labels }) => labels.alertname);
}

const logTails = (): string => `${prometheus.output().slice(-2_000)}\n${daemon.output().slice(-2_000)}`;

describe.for(prometheusReleasesUnderTest())('%s', (release) => {
  beforeAll(() => startPrometheus(release));
  afterAll(() => prometheus?.stop());

  test('keeps our label `cluster` beside a target label of that name', async () => {
    const clusters = async (): Promise<string[]> =>
      (await fetchData<string[]>('/api/v1/label/cluster/values?match[]=etcd_warden_leader')) ?? [];
    await until(async () => (await clusters()).length > 0, logTails);
    expect(await clusters()).toEqual(['main']);
  });

  test('fires an alert when backups fail consecutively, and resolves it when they succeed again', async () => {
    // The first backup creates the directory.
    await until(() => existsSync(store), logTails);
    expect(await firing()).not.toContain('EtcdWardenBackupsFail');
    renameSync(store, `${store}.away`);
    writeFileSync(store, 'a file instead of the directory');
    await until(async () => (await firing()).includes('EtcdWardenBackupsFail'), logTails);
    rmSync(store);
    mkdirSync(directory, { recursive: true });
    renameSync(`${store}.away`, store);
    await until(async () => !(await firing()).includes('EtcdWardenBackupsFail'), logTails);
  });
});
