// @programs alertmanager etcd-3.6 prometheus
/** Sends notifications and heartbeats to working and to faulty servers. */
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { run, until } from '../../support/processes.ts';
import { startAlertmanager } from '../../support/network/alertmanager.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { runWarden, startDaemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let directory: string;
let cluster: Cluster;
beforeAll(async () => {
  directory = temporaryDirectory('notify');
  cluster = await startCluster({ minor: '3.6' });
});
afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

const notifyTest = (env: Record<string, string>) => runWarden(['notify', 'test', '--json'], { env, timeoutMs: 40_000 });

describe('notify test', () => {
  test('Alertmanager shows the alert', async () => {
    const alertmanager = await startAlertmanager(directory);
    try {
      expect(await notifyTest({ ETCD_WARDEN_NOTIFY_ALERTMANAGER_URL: alertmanager.url })).toMatchObject({ code: 0, stderr: '' });
      expect(await alertmanager.alerts()).toMatchObject([
        { labels: { alertname: 'EtcdWardenTest', cluster: 'default', severity: 'warning' }, status: { state: 'active' } },
      ]);
    } finally {
      await alertmanager.stop();
    }
  });

  test('each failure is reported promptly, without revealing a secret', async () => {
    const elsewhere = await startReceiver();
    const receiver = await startReceiver((response, { path }) => {
      if (path.startsWith('/error')) response.writeHead(500).end('no');
      else if (path.startsWith('/away')) response.writeHead(307, { location: `${elsewhere.url}/taken` }).end();
      else if (path.startsWith('/moved')) response.writeHead(307, { location: '/here' }).end();
      else if (path.startsWith('/rejects')) response.end('{"errcode":310000,"errmsg":"token s3cr3t-k3y is not known"}');
      else if (!path.startsWith('/hangs')) response.end('{"code":0}');
    });
    try {
      const result = await notifyTest({
        ETCD_WARDEN_NOTIFY_WEBHOOK_URL: `${receiver.url}/error/s3cr3t-k3y`,
        ETCD_WARDEN_NOTIFY_ALERTMANAGER_URL: `${receiver.url}/away/s3cr3t-k3y`,
        ETCD_WARDEN_NOTIFY_SLACK_URL: `${receiver.url}/hangs/s3cr3t-k3y`,
        ETCD_WARDEN_NOTIFY_DINGTALK_URL: `${receiver.url}/rejects?access_token=s3cr3t-k3y`,
        ETCD_WARDEN_NOTIFY_FEISHU_URL: `${receiver.url}/moved/s3cr3t-k3y`,
        ETCD_WARDEN_NOTIFY_WECOM_URL: 'http://127.0.0.1:1/s3cr3t-k3y',
      });
      expect(result.code).toBe(1);
      const { sent } = result.json<{ sent: { receiver: string; outcome: string; error?: { message: string } }[] }>();
      const host = receiver.url.replace('http://', '');
      expect(Object.fromEntries(sent.map(({ receiver: name, error }) => [name, error?.message ?? 'sent']))).toEqual({
        webhook: `webhook: ${host} responded with status 500`,
        alertmanager: `${host} redirects to a different address, and etcd-warden does not follow the redirect`,
        slack: `${host} did not respond within 10 s`,
        dingtalk: 'dingtalk rejected the notification: code 310000: token *** is not known',
        feishu: 'sent',
        wecom: '127.0.0.1:1 is unreachable: ECONNREFUSED',
      });
      expect(result.stdout + result.stderr).not.toContain('s3cr3t');
      expect(elsewhere.heard).toEqual([]);
    } finally {
      await receiver.close();
      await elsewhere.close();
    }
  });

  test('a receiver in a NO_PROXY network is reached without the proxy, like a store', async () => {
    const receiver = await startReceiver();
    const proxy = { HTTP_PROXY: 'http://127.0.0.1:1', NO_PROXY: '127.0.0.0/8' };
    expect(await notifyTest({ ETCD_WARDEN_NOTIFY_WEBHOOK_URL: receiver.url, ...proxy })).toMatchObject({ code: 0 });
    expect(receiver.heard).toHaveLength(1);
    await receiver.close();
  });

  test('an invalid URL is a configuration error that does not reveal the URL', async () => {
    const result = await notifyTest({ ETCD_WARDEN_NOTIFY_SLACK_URL: 'hooks.slack.com/s3cr3t' });
    expect(result.code).toBe(2);
    expect(result.stderr + result.stdout).toMatch(/a URL that starts with https/);
    expect(result.stderr + result.stdout).not.toContain('s3cr3t');
    expect(await notifyTest({})).toMatchObject({ code: 2 });
  });
});

describe('one backup', () => {
  const backup = (endpoints: string, env: Record<string, string> = {}) =>
    runWarden(
      [
        'backup',
        '--quiet',
        '--endpoints',
        endpoints,
        '--to',
        join(directory, 'store'),
        '--metrics-file',
        join(directory, 'textfile/warden.prom'),
      ],
      {
        env,
      },
    );
  const metrics = (): string => readFileSync(join(directory, 'textfile/warden.prom'), 'utf8');

  test('calls the heartbeat only after a success, and writes metrics that keep the last success after a failure', async () => {
    const receiver = await startReceiver();
    mkdirSync(join(directory, 'textfile'));
    const env = { ETCD_WARDEN_HEARTBEAT_URL: `${receiver.url}/ping/abc` };
    try {
      expect(await backup(cluster.endpoints.join(','), env)).toMatchObject({ code: 0, stderr: '' });
      expect(receiver.heard).toMatchObject([{ method: 'GET', path: '/ping/abc' }]);
      const last = /^etcd_warden_backup_last_success_timestamp_seconds\{cluster="default",store=""\} (.+)$/m;
      const lastSuccess = last.exec(metrics())?.[1];
      expect(Math.abs(Number(lastSuccess) - Date.now() / 1000)).toBeLessThan(60);
      expect(metrics()).toContain('etcd_warden_backup_consecutive_failures{cluster="default"} 0');
      await backup('http://127.0.0.1:1', env);
      expect((await backup('http://127.0.0.1:1', env)).code).toBe(1);
      expect(receiver.heard).toHaveLength(1);
      expect(last.exec(metrics())?.[1]).toBe(lastSuccess);
      expect(metrics()).toContain('etcd_warden_backup_consecutive_failures{cluster="default"} 2');
      await run(program('promtool'), ['check', 'metrics'], { input: metrics() });
      expect(readdirSync(join(directory, 'textfile'))).toEqual(['warden.prom']);
      expect(statSync(join(directory, 'textfile/warden.prom')).mode & 0o777).toBe(0o644);
    } finally {
      await receiver.close();
    }
  });

  test('notifies a receiver once about a failure, and then about its end', async () => {
    const receiver = await startReceiver();
    onTestFinished(() => receiver.close());
    const store = join(directory, 'notified-store');
    const args = ['backup', '--endpoints', cluster.endpoints.join(','), '--to', store, '--cluster', 'notified'];
    const env = { ETCD_WARDEN_NOTIFY_SLACK_URL: receiver.url };
    writeFileSync(store, 'a file instead of the directory');

    expect((await runWarden(args, { env })).code).toBe(1);
    expect((await runWarden(args, { env })).code).toBe(1);
    expect(receiver.heard).toHaveLength(1);
    expect(JSON.stringify(receiver.heard[0])).toContain('is a file, not a directory');

    rmSync(store);
    expect(await runWarden([...args, '--quiet'], { env })).toMatchObject({ code: 0, stderr: '' });
    expect(receiver.heard).toHaveLength(2);
    expect(JSON.stringify(receiver.heard[1])).toMatch(/resolved/i);
  });

  test('takes its backup and sends its heartbeat although its metrics cannot be written, and then fails', async () => {
    const args = [
      'backup',
      '--endpoints',
      cluster.endpoints.join(','),
      '--to',
      join(directory, 'store'),
      '--metrics-file',
      join(directory, 'none/x.prom'),
    ];
    const result = await runWarden(args, { env: { ETCD_WARDEN_HEARTBEAT_URL: 'http://127.0.0.1:1/s3cr3t' } });
    expect(result).toMatchObject({ code: 19, stdout: expect.stringContaining(': complete') });
    expect(result.stderr).toMatch(/cannot write the metrics/);
    expect(result.stderr).toMatch(/the heartbeat failed: 127.0.0.1:1 is unreachable/);
    expect(result.stderr).not.toContain('s3cr3t');
  });
});

describe('the daemon', () => {
  test('notifies about a failure and its resolution, calls the heartbeat for each backup, and continues while a receiver hangs', async () => {
    const receiver = await startReceiver();
    const hanging = await startReceiver(() => undefined);
    const file = (name: string, text: string): string => {
      writeFileSync(join(directory, name), text, { mode: 0o600 });
      return join(directory, name);
    };
    const blocked = join(directory, 'daemon-store');
    writeFileSync(blocked, 'a file instead of the directory');
    const daemon = await startDaemon({
      clusters: {
        main: {
          endpoints: cluster.endpoints,
          backup: { schedule: '* * * * * *', jitter: '0s', retries: 0, heartbeatUrlFile: file('heartbeat', `${receiver.url}/beat\n`) },
        },
      },
      stores: { disk: { type: 'local', path: blocked } },
      notify: {
        webhookUrlFile: file('webhook', `${receiver.url}/hook\r\n`),
        webhookTokenFile: file('token', 'tok3n'),
        slackUrlFile: file('slack', `${hanging.url}/s3cr3t`),
        after: '1s',
      },
    });
    const notices = (): { status: string; code: string; cluster: string }[] =>
      receiver.heard.filter(({ path }) => path === '/hook').flatMap(({ body }) => (JSON.parse(body) as { notices: never[] }).notices);
    try {
      await until(() => notices().some(({ code, status }) => code === 'backup-failed' && status === 'firing'), daemon.output);
      expect(receiver.heard[0]).toMatchObject({ method: 'POST', authorization: 'Bearer tok3n' });
      expect(receiver.heard.filter(({ path }) => path === '/beat')).toEqual([]);
      removeDirectory(blocked);
      await until(() => notices().some(({ code, status }) => code === 'backup-failed' && status === 'resolved'), daemon.output);
      await until(() => receiver.heard.filter(({ path }) => path === '/beat').length >= 2, daemon.output);
      const sent = (): Promise<number | undefined> => daemon.metric('etcd_warden_messages_total', { receiver: 'webhook', outcome: 'ok' });
      await until(async () => ((await sent()) ?? 0) >= 2, daemon.output);
      expect(daemon.output()).not.toMatch(/s3cr3t|tok3n/);
    } finally {
      await daemon.stop();
      await receiver.close();
      await hanging.close();
    }
  });
});
