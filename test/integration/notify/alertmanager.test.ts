// @programs alertmanager etcd-3.6
/** What could not be checked keeps firing in a real Alertmanager. Each alert has an end, which a resend moves. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Receiver } from '../../../src/config/types.ts';
import { fetchFiringAlerts } from '../../../src/notify/firing-alerts.ts';
import { send } from '../../../src/notify/send.ts';
import type { Notice } from '../../../src/notify/types.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { startAlertmanager } from '../../support/network/alertmanager.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { freePorts, until } from '../../support/processes.ts';
import { runWarden, startDaemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const QUOTA = 4 << 20;
const { signal } = new AbortController();

let directory: string;
let etcd: Cluster;
let alertmanager: Awaited<ReturnType<typeof startAlertmanager>>;
let receiver: Receiver;
let deadEndpoint: string;

beforeAll(async () => {
  directory = temporaryDirectory('alertmanager');
  [etcd, alertmanager] = await Promise.all([
    startCluster({ minor: '3.6', members: 1, quotaBackendBytes: QUOTA }),
    startAlertmanager(directory),
  ]);
  receiver = { kind: 'alertmanager', url: { origin: 'test', read: () => alertmanager.url }, secret: undefined };
  deadEndpoint = `http://127.0.0.1:${(await freePorts(1))[0]}`;
});
afterAll(async () => {
  await Promise.all([etcd?.stop(), alertmanager?.stop()]);
  removeDirectory(directory);
});

async function findAlert(cluster: string, name: string) {
  return (await alertmanager.alerts()).find(({ labels }) => labels['cluster'] === cluster && labels['alertname'] === `EtcdWarden${name}`);
}

function noticeOf(cluster: string, code: string): Notice {
  const steps = [{ title: 'raise the quota', commands: [] }];
  return {
    cluster,
    code,
    severity: 'warning',
    text: '90 % are in use',
    steps,
    host: 'host a',
    sender: 'host a',
    sinceMs: Date.now(),
    resolved: false,
  };
}

test('alerts are read back as they were sent, except those of Prometheus rules', async () => {
  const notice = noticeOf('read', 'v2-data-not-backed-up');
  await send(receiver, [notice], Date.now(), signal);
  const labels = { alertname: 'EtcdWardenNoQuorum', cluster: 'read', severity: 'critical' };
  const body = JSON.stringify([{ labels, annotations: { summary: 'no quorum' }, generatorURL: 'http://prometheus/graph' }]);
  await fetch(`${alertmanager.url}/api/v2/alerts`, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body });
  expect(await findAlert('read', 'NoQuorum')).toBeDefined();
  expect((await fetchFiringAlerts(receiver, signal)).filter(({ cluster }) => cluster === 'read')).toEqual([notice]);
});

test('with their own labels, clusters of one name neither resolve nor take over the alerts of each other', async () => {
  const labelled = (site: string): Receiver => ({ ...receiver, labels: { prometheus: site } });
  const [paris, rome] = [labelled('paris'), labelled('rome')];
  const notice = noticeOf('twin', 'full-of-data');
  for (const each of [paris, rome]) await send(each, [notice], Date.now(), signal);
  await send(paris, [{ ...notice, resolved: true }], Date.now(), signal);
  const firingFor = async (each: Receiver) => (await fetchFiringAlerts(each, signal)).filter(({ cluster }) => cluster === 'twin');
  expect(await Promise.all([paris, rome, receiver].map(firingFor))).toEqual([[], [notice], []]);
});

test('a host whose clock is ahead resolves its alert', async () => {
  const aheadMs = Date.now() + 30_000;
  const notice = noticeOf('ahead', 'full-of-data');
  await send(receiver, [notice], aheadMs, signal);
  expect(await findAlert('ahead', 'FullOfData')).toBeDefined();
  await send(receiver, [{ ...notice, resolved: true }], aheadMs, signal);
  expect(await findAlert('ahead', 'FullOfData')).toBeUndefined();
});

test('a daemon that starts while etcd is down keeps the alert of its predecessor firing', async () => {
  await send(receiver, [{ ...noticeOf('restarted', 'full-of-data'), ttlMs: 5 * 60_000 }], Date.now(), signal);
  const urlFile = join(directory, 'url');
  writeFileSync(urlFile, alertmanager.url, { mode: 0o600 });
  await using daemon = await startDaemon({
    clusters: { restarted: { endpoints: [deadEndpoint], coordinate: false, backup: { enabled: false } } },
    notify: { alertmanagerUrlFile: urlFile },
  });
  await until(async () => (await findAlert('restarted', 'FullOfData'))?.annotations['note'] !== undefined, daemon.output);
  const alert = await findAlert('restarted', 'FullOfData');
  expect(alert).toMatchObject({ annotations: { summary: '90 % are in use', next: 'raise the quota' } });
  expect(Date.parse(alert!.endsAt) - Date.now()).toBeGreaterThan(10 * 60_000);
});

test('a Job on another node does not resolve the alert about a directory, which names its node', async () => {
  const blocked = join(directory, 'blocked');
  writeFileSync(blocked, 'a file instead of the directory');
  const backUpOn = (node: string, store: string) =>
    runWarden(['backup', '--endpoints', etcd.endpoints.join(), '--to', store, '--cluster', 'nodes'], {
      env: { ETCD_WARDEN_NOTIFY_ALERTMANAGER_URL: alertmanager.url, KUBERNETES_SERVICE_HOST: '127.0.0.1', NODE_NAME: node },
    });
  expect((await backUpOn('n1', blocked)).code).toBe(1);
  expect((await backUpOn('n2', join(directory, 'n2'))).code).toBe(0);
  const alert = await findAlert('nodes', 'BackupFailed');
  expect(alert?.annotations['summary']).toMatch(/^on node n1: /);
  expect(Object.keys(alert!.labels).toSorted()).toEqual(['alertname', 'cluster', 'severity']);

  rmSync(blocked);
  expect((await backUpOn('n1', blocked)).code).toBe(0);
  expect(await findAlert('nodes', 'BackupFailed')).toBeUndefined();
});

test('a timer retries after a rate limit', async () => {
  const chat = await startReceiver(
    (response) => void response.writeHead(chat.heard.length === 1 ? 429 : 200, { 'Retry-After': '1' }).end(),
  );
  onTestFinished(() => chat.close());
  const env = { ETCD_WARDEN_NOTIFY_SLACK_URL: chat.url };
  const { stderr } = await runWarden(['backup', '--endpoints', deadEndpoint, '--to', join(directory, 'limited')], { env });
  expect(stderr).not.toContain('was not sent');
  expect(chat.heard).toHaveLength(2);
  expect(chat.heard[1]!.body).toContain(`on host ${hostname()}: `);
});

test('timers resend NOSPACE while etcd is down: from Alertmanager in a new pod, and from the state directory on a host', async () => {
  const value = 'x'.repeat(500_000);
  for (let key = 0; (await etcd.alarms()).length === 0; key++)
    await etcd.etcdctl(['put', `/${key}`], { input: value }).catch(() => undefined);
  const postOnly = await startReceiver((response, { method }) => void response.writeHead(method === 'POST' ? 200 : 405).end());
  onTestFinished(() => postOnly.close());
  async function runOnce(endpoint: string, state: string, url = alertmanager.url) {
    mkdirSync(join(directory, state), { recursive: true });
    const config = join(directory, 'timer.json');
    const timer = { endpoints: [endpoint], maintenance: { enabled: false } };
    const stores = { disk: { type: 'local', path: join(directory, 'timer-store') } };
    writeFileSync(config, JSON.stringify({ clusters: { timer }, stores, stateDir: join(directory, state) }));
    const { stderr } = await runWarden(['run', '--once', '--config', config], { env: { ETCD_WARDEN_NOTIFY_ALERTMANAGER_URL: url } });
    return { alert: await findAlert('timer', 'NoSpace'), stderr };
  }

  const { alert: first, stderr } = await runOnce(etcd.endpoints[0]!, 'host');
  expect(first, stderr).toBeDefined();
  const { alert: resent } = await runOnce(deadEndpoint, 'pod');
  expect(resent).toMatchObject({ startsAt: first!.startsAt, annotations: { ...first!.annotations, note: expect.any(String) } });
  expect(Date.parse(resent!.endsAt)).toBeGreaterThan(Date.parse(first!.endsAt));

  await runOnce(deadEndpoint, 'host', postOnly.url);
  expect(JSON.parse(postOnly.heard.at(-1)!.body)).toContainEqual(
    expect.objectContaining({ labels: first!.labels, endsAt: expect.toSatisfy((end: string) => end > resent!.endsAt) }),
  );

  await etcd.etcdctl(['alarm', 'disarm']);
  await etcd.etcdctl(['del', '--prefix', '/']);
  const { header } = JSON.parse(await etcd.etcdctl(['get', '/', '--write-out=json'])) as { header: { revision: number } };
  await etcd.etcdctl(['compact', '--physical', String(header.revision)]);
  await etcd.etcdctl(['defrag']);
  expect((await runOnce(etcd.endpoints[0]!, 'host')).alert).toBeUndefined();
});
