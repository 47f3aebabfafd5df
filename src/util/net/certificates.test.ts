import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { azureConfig } from '../../../test/support/stores/azurite.ts';
import { createCa } from '../../../test/support/network/certificates.ts';
import { storeConfig } from '../../../test/support/stores/s3-gateway.ts';
import { post } from '../../notify/post.ts';
import { openAzureStore } from '../../store/azure/store.ts';
import { openS3Store } from '../../store/s3/store.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { readCertificates } from '../../config/load/file-access.ts';

const { signal } = new AbortController();
const ca = createCa('an intermediate CA', { intermediate: true });
const { certificate, key } = ca.issue({ commonName: 'server', names: ['127.0.0.1'] });
let requests = 0;
const server = createServer({ cert: `${certificate}\n${ca.certificate}`, key }, (_, response) => {
  requests++;
  response.end('');
});
let directory: string;
let caFile: string;
let url: string;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'trust-'));
  caFile = join(directory, 'ca.crt');
  writeFileSync(caFile, ca.certificate);
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
  url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
beforeEach(() => (requests = 0));
afterAll(() => {
  server.closeAllConnections();
  server.close();
  rmSync(directory, { recursive: true, force: true });
});

test.each([
  ['S3', () => openS3Store(storeConfig(url, { bucket: 'b', prefix: 'p', caFile, retries: 0 }), { logger: silentLogger })],
  [
    'Azure',
    () => openAzureStore(azureConfig(`${url}/account`, { container: 'c', prefix: 'p', caFile, retries: 0 }), { logger: silentLogger }),
  ],
])('%s: a file with only the intermediate CA is sufficient', async (_, open) => {
  const store = open();
  await store.get('x', { signal }).catch(() => undefined);
  await store.close();
  expect(requests).toBeGreaterThan(0);
});

test('notification receivers: an intermediate CA in the system bundle or in an SSL_CERT_DIR directory is sufficient', async () => {
  const company = createCa('a corporate CA', { intermediate: true });
  const issued = company.issue({ commonName: 'server', names: ['127.0.0.1'] });
  const own = createServer({ cert: `${issued.certificate}\n${company.certificate}`, key: issued.key }, (_, response) => response.end(''));
  await new Promise<void>((resolve) => void own.listen(0, '127.0.0.1', resolve));
  const added = join(directory, 'added');
  mkdirSync(added);
  writeFileSync(join(added, 'company.pem'), company.certificate);
  vi.stubEnv('SSL_CERT_FILE', caFile);
  vi.stubEnv('SSL_CERT_DIR', `/nowhere:${added}`);
  for (const at of [url, `https://127.0.0.1:${(own.address() as AddressInfo).port}`])
    expect(await post({ url: at, body: undefined }, signal)).toMatchObject({ status: 200 });
  own.closeAllConnections();
  own.close();
});

test('a CA certificate may be in DER format, as Windows exports it; a file without a certificate is rejected', () => {
  const file = join(directory, 'ca.cer');
  writeFileSync(file, Buffer.from(ca.certificate.replaceAll(/-----.*-----|\s/g, ''), 'base64'));
  expect(readCertificates(file).trim()).toBe(ca.certificate.trim());
  writeFileSync(file, key);
  expect(() => readCertificates(file)).toThrow('it contains no certificate');
});
