// @programs etcd-3.6
/** A daemon ends the problems that an earlier process has notified. */
import { rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'vitest';
import { startCluster } from '../../support/etcd/cluster.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { until } from '../../support/processes.ts';
import { runWarden, startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

async function startSite({ onTestFinished }: TestContext) {
  const cluster = await startCluster({ minor: '3.6', members: 1 });
  onTestFinished(() => cluster.stop());
  const receiver = await startReceiver();
  onTestFinished(() => receiver.close());
  const directory = temporaryDirectory('endings');
  const store = join(directory, 'store');
  writeFileSync(store, 'not a directory');
  const webhookUrlFile = join(directory, 'webhook');
  writeFileSync(webhookUrlFile, receiver.url, { mode: 0o600 });
  const config = {
    clusters: { main: { endpoints: cluster.endpoints, backup: { schedule: '*/5 * * * * *', retries: 0, maxAge: '1h' } } },
    stores: { disk: { type: 'local', path: store } },
    notify: { webhookUrlFile, after: '1s' },
  };
  const hasHeard = (status: string): boolean =>
    receiver.heard.some(({ body }) => body.includes(`"code":"backup-failed","severity":"warning","status":"${status}"`));
  return { cluster, config, directory, hasHeard, repair: () => rmSync(store) };
}

const WAIT = { timeoutMs: 90_000 };

test.concurrent('a restarted daemon ends its problem, although the record was unreadable at first', async (context) => {
  const { cluster, config, hasHeard, repair } = await startSite(context);
  const key = `/etcd-warden/notified/main/${hostname()}/daemon`;
  const isRecorded = async (): Promise<boolean> => (await cluster.etcdctl(['get', key])).includes('backup-failed');
  await cluster.etcdctl(['put', key, 'not JSON']);
  {
    await using first = await startDaemon(config);
    await until(isRecorded, first.output, WAIT);
  }
  context.expect(hasHeard('firing')).toBe(true);
  repair();
  await using second = await startDaemon(config);
  await until(async () => hasHeard('resolved') && !(await isRecorded()), second.output, WAIT);
});

test.concurrent('a daemon ends the problem of the timer that it replaces', async (context) => {
  const { config, directory, hasHeard, repair } = await startSite(context);
  const file = join(directory, 'config.yaml');
  writeFileSync(file, JSON.stringify({ ...config, stateDir: join(directory, 'state') }));
  await runWarden(['run', '--once', '--config', file]);
  context.expect(hasHeard('firing')).toBe(true);
  repair();
  await using daemon = await startDaemon(config);
  await until(() => hasHeard('resolved'), daemon.output, WAIT);
});

test.concurrent.for([['run', '--once'], ['backup']])(
  'a daemon leaves the failure of `%s`, which backs up to another store',
  async (command, context) => {
    const { cluster, config, directory, hasHeard } = await startSite(context);
    const file = join(directory, 'config.yaml');
    writeFileSync(file, JSON.stringify({ ...config, stateDir: join(directory, 'state') }));
    await runWarden([...command, '--config', file]);
    context.expect(hasHeard('firing')).toBe(true);
    // The end of this problem shows that the daemon has read the records, and has taken a backup.
    const earlier = [{ receiver: 'webhook', code: 'retention-failed', severity: 'warning', sinceMs: 0, sentMs: 0 }];
    const key = `/etcd-warden/notified/main/${hostname()}/daemon`;
    await cluster.etcdctl(['put', key, JSON.stringify(earlier)]);
    await using daemon = await startDaemon({ ...config, stores: { disk: { type: 'local', path: join(directory, 'other') } } });
    await until(async () => !(await cluster.etcdctl(['get', key])).includes('retention-failed'), daemon.output, WAIT);
    context.expect(hasHeard('resolved')).toBe(false);
  },
);
