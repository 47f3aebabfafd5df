// @programs etcd-3.6 prometheus
/** A real Prometheus scrapes a real daemon and a real etcd, using the shipped rules and dashboard. */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { PANELS } from '../../../tools/monitoring/dashboard.ts';
import { program } from '../../../tools/programs.ts';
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
  const [port] = await freePorts(1);
  url = `http://127.0.0.1:${port}`;
  const job = (name: string, target: string): object => ({
    job_name: name,
    static_configs: [{ targets: [target.replace('http://', '')] }],
  });
  const config = {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: [RULES],
    scrape_configs: [job('etcd-warden', daemon.url), job('etcd', cluster.members[0]!.direct)],
  };
  writeFileSync(join(directory, 'prometheus.yml'), stringify(config));
  prometheus = startProcess(program('prometheus'), [
    `--config.file=${join(directory, 'prometheus.yml')}`,
    `--storage.tsdb.path=${join(directory, 'data')}`,
    `--web.listen-address=127.0.0.1:${port}`,
  ]);
});
afterAll(async () => {
  await prometheus?.stop();
  await daemon?.[Symbol.asyncDispose]();
  await cluster?.stop();
  removeDirectory(directory);
});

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

describe('Prometheus', () => {
  test('returns data for every query of the dashboard', async () => {
    for (const expr of PANELS.flatMap(({ queries }) => Object.values(queries))) {
      const query = expr.replaceAll(/\$(cluster|job)/g, '.+').replaceAll(/\[(5m|1h)\]/g, '[30s]');
      await until(
        async () => ((await fetchData<{ result: unknown[] }>(`/api/v1/query?query=${encodeURIComponent(query)}`))?.result.length ?? 0) > 0,
        () => `no data for ${query}\n${logTails()}`,
      );
    }
  });

  test('fires an alert when backups fail consecutively, and resolves it when they succeed again', async () => {
    expect(await firing()).not.toContain('EtcdWardenBackupsFail');
    renameSync(store, `${store}.away`);
    writeFileSync(store, 'a file instead of the directory');
    await until(async () => (await firing()).includes('EtcdWardenBackupsFail'), logTails);
    renameSync(store, `${store}.file`);
    mkdirSync(directory, { recursive: true });
    renameSync(`${store}.away`, store);
    await until(async () => !(await firing()).includes('EtcdWardenBackupsFail'), logTails);
  });
});
