// @programs etcd-3.6 versitygw prometheus
/** 300 clusters back up into one bucket, and one of them has not written a backup for a month. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { program } from '../../../tools/programs.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { backupIn, copyAs, type FoundBackup } from '../../support/backups/many-clusters.ts';
import { until } from '../../support/processes.ts';
import { runPromtool } from '../../support/promtool.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { startDaemon, type Daemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const CLUSTERS = 300;
/** The first inventory takes long on a busy host. */
const LONG_WAIT = { timeoutMs: 200_000, everyMs: 250 };
const RULES = join(import.meta.dirname, '../../../deploy/prometheus/etcd-warden.rules.yaml');

let directory: string;
let gateway: Gateway;
let receiver: Awaited<ReturnType<typeof startReceiver>>;
let backup: FoundBackup;
let daemon: Daemon;
let config: Record<string, unknown>;

const hourly = (newestMs: number): number[] => [2, 1, 0].map((back) => newestMs - back * HOUR);

beforeAll(async () => {
  directory = temporaryDirectory('watch');
  gateway = await startGateway();
  await gateway.createBucket('shared');
  receiver = await startReceiver();
  const { endpoint, accessKey, secretKey, region } = gateway;
  const secret = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const keys = { accessKeyIdFile: secret('id', accessKey), secretAccessKeyFile: secret('key', secretKey) };
  config = {
    watch: true,
    stores: { shared: { type: 's3', bucket: 'shared', endpoint, region, pathStyle: true, ...keys } },
    stateDir: join(directory, 'state'),
    notify: { webhookUrlFile: secret('url', receiver.url), after: '0s' },
  };
  writeFileSync(join(directory, 'config.yaml'), JSON.stringify(config));
  // Take one real backup as a CronJob would, without a configuration or a daemon.
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  await cluster.fill({ keys: 20, valueBytes: 100, seed: 3 });
  const env = {
    ETCD_WARDEN_S3_ACCESS_KEY_ID: accessKey,
    ETCD_WARDEN_S3_SECRET_ACCESS_KEY: secretKey,
    ETCD_WARDEN_S3_REGION: region,
    ETCD_WARDEN_S3_ENDPOINT: endpoint,
  };
  const result = await runInProcess(['backup', '--endpoints', cluster.endpoints.join(), '--to', 's3://shared', '--cluster', 'team-0'], {
    env,
  });
  if (result.code !== 0) throw new Error(result.stderr);
  backup = backupIn(join(gateway.root, 'shared'), 'team-0');
  const nowMs = Date.now();
  for (let index = 1; index < CLUSTERS; index += 1)
    copyAs(backup, `team-${index}`, index === 50 ? hourly(nowMs - 30 * DAY) : [nowMs - 20 * MINUTE]);
  daemon = await startDaemon(config);
});
afterAll(async () => {
  await daemon?.[Symbol.asyncDispose]();
  await receiver?.close();
  await gateway?.stop();
  removeDirectory(directory);
});

interface Notice {
  readonly cluster: string;
  readonly code: string;
  readonly status: string;
}

const notices = (): Notice[] => receiver.heard.flatMap(({ body }) => (JSON.parse(body) as { notices: Notice[] }).notices);
const readyz = async () =>
  JSON.parse((await daemon.get('/readyz')).body) as { reasons: { cluster?: string; code: string }[]; clusters: object };
const logTail = (): string => daemon.output().slice(-3000);

describe('a daemon that only watches a bucket', () => {
  test('finds all clusters without any etcd, and sends one notification for the cluster without recent backups', async () => {
    await until(async () => Object.keys((await readyz()).clusters).length === CLUSTERS, logTail, LONG_WAIT);
    expect((await readyz()).reasons).toMatchObject([{ cluster: 'team-50', code: 'too-old' }]);
    await until(() => notices().length > 0, logTail, LONG_WAIT);
    expect(notices()).toMatchObject([{ cluster: 'team-50', code: 'too-old', status: 'firing' }]);
    const { body } = await daemon.get('/');
    expect(body).toContain('team-50 is not protected');
    expect(body).toContain('300 clusters: 1 critical, 299 healthy');
    expect(body.length).toBeLessThan(400_000);
    expect(body.indexOf('team-50')).toBeLessThan(body.indexOf('team-51'));
  });

  test('exports metrics on which exactly one alert fires', async () => {
    const { groups } = parse(readFileSync(RULES, 'utf8')) as { groups: { name: string; rules: object[] }[] };
    const rules = join(directory, 'rules.yaml');
    writeFileSync(rules, stringify({ groups: groups.filter(({ name }) => name.startsWith('etcd-warden')) }));
    const file = join(directory, 'alerts.test.yaml');
    const atMs = Date.now();
    // Time in promtool starts in 1970, and the evaluation time is later than most rules wait.
    const endS = 10_000;
    const samples = (await daemon.get('/metrics')).body.split('\n').flatMap((line) => {
      const [, name = '', labels = '', value = ''] = /^(etcd_warden_\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
      if (name === '' || name.endsWith('_total') || name.endsWith('_bucket')) return [];
      const shifted = name.endsWith('timestamp_seconds') ? Number(value) - atMs / 1000 + endS : Number(value);
      // The scheduler keeps running.
      const moves = name.includes('scheduler') ? `0+1000x10` : `${shifted}x10`;
      return [{ series: `${name}{${[labels, 'instance="a:9378"'].filter(Boolean).join()}}`, values: moves }];
    });
    expect(samples.filter(({ series }) => series.startsWith('etcd_warden_backup_max_age_seconds'))).toHaveLength(CLUSTERS);
    const firing = 'count by (alertname, cluster) (ALERTS{alertstate="firing"})';
    const only = [{ labels: '{alertname="EtcdWardenBackupTooOld",cluster="team-50"}', value: 1 }];
    const tests = [
      { interval: '1000s', input_series: samples, promql_expr_test: [{ expr: firing, eval_time: `${endS}s`, exp_samples: only }] },
    ];
    writeFileSync(file, stringify({ rule_files: [rules], evaluation_interval: '1000s', tests }));
    expect(await runPromtool(['test', 'rules', file])).toContain('SUCCESS');
  });

  test('stops watching a dismissed cluster, and resumes when that cluster writes again', async () => {
    const configFile = join(directory, 'config.yaml');
    const listed = await runInProcess(['status', '--config', configFile]);
    expect(listed.code).toBe(1);
    expect(listed.stdout.split('\n')[1]).toMatch(/^team-50 +30d.* the newest backup is too old/);
    const dismissed = await runInProcess(['dismiss', 'team-50', '--config', configFile, '--json']);
    expect(dismissed.json()).toMatchObject({ cluster: 'team-50', dismissed: true, stores: [{ store: 'shared', error: null }] });
    daemon.reload(config);
    await until(() => notices().length > 1, logTail, LONG_WAIT);
    expect(notices()[1]).toMatchObject({ cluster: 'team-50', status: 'resolved' });
    expect((await daemon.get('/')).body).toContain('All 299 clusters are protected');
    copyAs(backup, 'team-50', [Date.now()]);
    daemon.reload(config);
    await until(async () => Object.keys((await readyz()).clusters).includes('team-50'), logTail, LONG_WAIT);
    expect((await readyz()).reasons).toEqual([]);
  });

  test('verifies and drills backups in a read-only store, and keeps the results locally', async () => {
    const nowMs = Date.now();
    await gateway.createBucket('read');
    copyAs(backup, 'payments', [nowMs - 2 * HOUR, nowMs - HOUR], join(gateway.root, 'read'));
    await using reader = await startGateway({ readOnly: gateway });
    const stateDir = join(directory, 'reader');
    const stores = { read: { ...(config['stores'] as { shared: object }).shared, bucket: 'read', endpoint: reader.endpoint } };
    await using watcher = await startDaemon({
      watch: true,
      // The last scheduled verification was missed, so one starts immediately.
      watched: {
        verify: { schedule: '0 0 * * *' },
        drill: { schedule: '* * * * * *', sharedDisk: true, etcd: program('etcd', '3.6') },
      },
      stores,
      stateDir,
    });
    const resultsOf = (kind: string): string[] => {
      const checks = join(stateDir, 'results/read/payments/checks');
      return existsSync(checks)
        ? readdirSync(checks, { recursive: true, encoding: 'utf8' }).filter((name) => name.includes(`-${kind}-`))
        : [];
    };
    const succeeded = (what: string): Promise<number | undefined> =>
      watcher.metric(`etcd_warden_${what}_total`, { cluster: 'payments', outcome: 'ok' });
    await until(
      async () => {
        // While the page is being viewed, the daemon checks for due work more often.
        await watcher.get('/');
        return ((await succeeded('verifications')) ?? 0) > 0 && ((await succeeded('drills')) ?? 0) > 0;
      },
      () => watcher.output().slice(-3000),
      LONG_WAIT,
    );
    expect([resultsOf('verify').length > 0, resultsOf('drill').length > 0]).toEqual([true, true]);
    expect(readdirSync(join(gateway.root, 'read/payments'))).not.toContain('checks');
    const file = join(directory, 'reader.yaml');
    writeFileSync(file, JSON.stringify({ watch: true, stores, stateDir }));
    const dismissed = await runInProcess(['dismiss', 'payments', '--config', file]);
    expect(dismissed.stdout).toContain('the dismissal is recorded only on this host, because access to read is read-only');
    expect((await runInProcess(['status', '--config', file])).stdout).toContain('dismissed until they write again: payments');
  });
});
