import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../config/load/load.ts';
import type { S3StoreConfig } from '../config/types.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { openS3Store } from './s3/store.ts';

async function check(env: Record<string, string>, prefix: string, status: number, code: string): Promise<void> {
  const server = createServer((_, response) => response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const s3Endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { config } = loadConfig({
    flags: { to: `s3://bucket/${prefix}`, s3Endpoint, s3Retries: '0' },
    env: { ETCD_WARDEN_S3_ACCESS_KEY_ID: 'key', ETCD_WARDEN_S3_SECRET_ACCESS_KEY: 'secret', ...env },
  });
  const store = openS3Store(config.stores['s3'] as S3StoreConfig, { logger: silentLogger });
  onTestFinished(() => store.close());
  await store.check(0, { signal: AbortSignal.timeout(10_000) });
}

test('a rejected key that is a reference leads the error', async () => {
  await expect(check({ ETCD_WARDEN_S3_ACCESS_KEY_ID: '${KEY}' }, '', 403, 'InvalidAccessKeyId')).rejects.toMatchObject({
    code: 'store-denied',
    message: expect.stringMatching(/^stores\.s3\.accessKeyId: \$\{NAME\} is not expanded.*InvalidAccessKeyId/),
  });
});

test('a reference in the prefix leads a denial, but no error that it cannot cause', async () => {
  await expect(check({}, '${STAGE}', 403, 'AccessDenied')).rejects.toThrow(/^stores\.s3\.prefix: /);
  await expect(check({}, '${STAGE}', 500, 'InternalError')).rejects.toThrow(/^s3:/);
});
