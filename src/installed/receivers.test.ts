import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../config/load/load.ts';
import { createMetrics } from '../telemetry/metrics.ts';
import { checkServiceReceivers, type ReceiverCheck } from './receivers.ts';

/** The daemon has loaded a webhook, long before the Secret got these keys. */
async function checkInPod(keys: readonly string[], { cluster = 'default', env = {} } = {}): Promise<ReceiverCheck> {
  const metrics = createMetrics();
  metrics.set('etcd_warden_leader', { cluster }, 1);
  metrics.set('etcd_warden_config_loaded_timestamp_seconds', {}, 1);
  metrics.add('etcd_warden_messages_total', { receiver: 'webhook', outcome: 'ok' }, 0);
  const page = await metrics.text();
  const server = createServer((_, response) => response.end(page)).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');

  const directory = mkdtempSync(join(tmpdir(), 'secret-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  for (const key of ['notify-webhook-url', ...keys]) writeFileSync(join(directory, key), 'https://example.org/');
  const flags = { to: directory, httpListen: `127.0.0.1:${(server.address() as AddressInfo).port}` };
  return checkServiceReceivers(
    loadConfig({ flags, env: { ...env, CREDENTIALS_DIRECTORY: directory } }),
    true,
    new AbortController().signal,
  );
}

test('a receiver that was added to the Secret of a running pod needs a restart', async () => {
  const { obstacles } = await checkInPod(['notify-slack-url']);
  expect([...obstacles]).toEqual([['slack', expect.stringContaining('kubectl rollout restart')]]);
});

test('a token that may have been added is a warning', async () => {
  expect(await checkInPod(['notify-webhook-token'])).toEqual({
    obstacles: new Map(),
    warnings: [expect.stringContaining('token is newer')],
  });
});

test('a receiver that is only tried in the shell is a warning', async () => {
  const check = await checkInPod([], { env: { ETCD_WARDEN_NOTIFY_SLACK_URL: 'https://example.org/' } });
  expect(check).toEqual({ obstacles: new Map(), warnings: [expect.stringContaining('for this command only')] });
});

test('the daemon of another cluster is ignored', async () => {
  expect(await checkInPod(['notify-slack-url'], { cluster: 'other' })).toEqual({ obstacles: new Map(), warnings: [] });
});
