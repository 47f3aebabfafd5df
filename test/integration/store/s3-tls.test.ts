// @programs versitygw
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { createServer, type Server } from 'node:https';
import { connect, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { openS3Store } from '../../../src/store/s3/store.ts';
import type { Store } from '../../../src/store/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { createCa, writeCertificates, type IssueOptions, type TestCertificates } from '../../support/network/certificates.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { seeded } from '../../support/random.ts';
import { runWarden, type WardenResult } from '../../support/run-warden.ts';
import { completeSpool } from './test-spool.ts';

const { signal } = new AbortController();
const NAMES = ['127.0.0.1', 'localhost'];
let directory: string;
let certificates: TestCertificates;
let gateway: Gateway;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'tls-'));
  certificates = writeCertificates(directory);
  gateway = await startGateway({ tls: certificates.tls });
  await gateway.createBucket('secure');
});
afterAll(async () => {
  await gateway?.stop();
  rmSync(directory, { recursive: true, force: true });
});

function open(caFile: string | undefined, endpoint = gateway.endpoint): Store {
  const store = openS3Store(gateway.storeConfig('secure', 'backups', { caFile, endpoint, retries: 1 }), { logger: silentLogger });
  onTestFinished(() => store.close());
  return store;
}

/** Starts a server that would respond successfully if it were trusted, and counts its requests. */
async function impostor(issue: IssueOptions, ca = certificates.authority): Promise<{ endpoint: string; requests: () => number }> {
  let requests = 0;
  const { certificate, key } = ca.issue(issue);
  const server: Server = createServer({ cert: certificate, key }, (_, response) => {
    requests++;
    response.end('<ListBucketResult/>');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    server.closeAllConnections();
    server.close();
  });
  return { endpoint: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, requests: () => requests };
}

describe('TLS to S3', () => {
  test('with the correct CA everything works, and payloads are not hashed twice', async () => {
    const store = open(certificates.tls.caFile);
    const content = seeded(3).fill(Buffer.alloc(9 * 1024 * 1024));
    expect(await store.upload('up', completeSpool(join(directory, 'spool'), content), { signal })).toMatchObject({ confirmed: 'checksum' });
    expect((await store.get('up', { signal })).equals(content)).toBe(true);
    expect(await store.put('small', Buffer.from('x'), { signal })).toMatchObject({ confirmed: 'checksum' });
  });

  const DAY = 86_400_000;
  test.each<[string, IssueOptions, boolean, RegExp, string]>([
    [
      'an expired certificate',
      { commonName: 's3', names: NAMES, notBefore: new Date(Date.now() - 3 * DAY), notAfter: new Date(Date.now() - DAY) },
      true,
      /expired/i,
      'renew',
    ],
    ['a certificate for a different name', { commonName: 's3', names: ['s3.example.test'] }, true, /altname|does not match/i, 'host name'],
    ['an untrusted CA', { commonName: 's3', names: NAMES }, false, /unable to|self.signed/i, '--s3-cacert'],
  ])('%s is reported and not retried, and no request is sent', async (_, issue, ours, message, hint) => {
    const server = await impostor(issue, ours ? certificates.authority : createCa('a foreign CA'));
    await expect(open(certificates.tls.caFile, server.endpoint).check(0, { signal })).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringMatching(message),
      hint: expect.stringContaining(hint),
    });
    expect(server.requests()).toBe(0);
  });

  test('without a CA file the system trust store applies, which lacks our CA', async () => {
    await expect(open(undefined).check(0, { signal })).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringContaining('cannot establish a trusted TLS connection'),
    });
  });

  test('the CAs that the host trusts are trusted, and a wrong scheme is reported', async () => {
    const { host } = new URL(gateway.endpoint);
    const bundle = join(directory, 'machine.crt');
    writeFileSync(bundle, `${createCa('of the company').certificate}\n${readFileSync(certificates.tls.caFile, 'utf8')}`);
    const checkConfig = async (endpoint: string, env: Record<string, string> = {}): Promise<WardenResult> =>
      runWarden(['config', 'check', '--connect', '--to', 's3://secure/tried', '--s3-endpoint', endpoint, '--s3-retries', '0'], {
        env: { AWS_ACCESS_KEY_ID: gateway.accessKey, AWS_SECRET_ACCESS_KEY: gateway.secretKey, AWS_EC2_METADATA_DISABLED: 'true', ...env },
      });
    const trusted = await checkConfig(`https://${host}`, { SSL_CERT_FILE: bundle });
    expect(trusted, trusted.stdout + trusted.stderr).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('written, read, listed and deleted'),
    });
    expect(await checkConfig(`https://${host}`, { AWS_CA_BUNDLE: bundle })).toMatchObject({ code: 0 });
    expect(await checkConfig(`https://${host}`)).toMatchObject({ code: 1, stdout: expect.stringContaining('caFile') });
    const plain = await checkConfig(`http://${host}`);
    expect(plain.code).toBe(1);
    expect(plain.stdout.replaceAll(/\s+/g, ' ')).toContain(`set the endpoint to https://${host}`);
  });

  test('a proxy tunnels the connection without seeing its content', async () => {
    const tunneled: string[] = [];
    const proxy = createHttpServer().on('connect', (request, socket, head) => {
      tunneled.push(request.url ?? '');
      const [host, port] = (request.url ?? '').split(':');
      const upstream = connect(Number(port), host, () => {
        socket.write('HTTP/1.1 200 Connection established\r\n\r\n');
        upstream.write(head);
        socket.pipe(upstream).pipe(socket);
      });
      for (const end of [socket, upstream]) end.on('error', () => socket.destroy());
    });
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => void proxy.close());
    const { caFile } = certificates.tls;
    const port = (proxy.address() as AddressInfo).port;
    const store = openS3Store(gateway.storeConfig('secure', 'backups', { caFile, proxy: `http://127.0.0.1:${port}` }), {
      logger: silentLogger,
    });
    expect(await store.put('through', Buffer.from('x'), { signal })).toMatchObject({ confirmed: 'checksum' });
    await store.close();
    expect(new Set(tunneled)).toEqual(new Set([new URL(gateway.endpoint).host]));
  });

  test('a CA file that is replaced on disk applies from the next call', async () => {
    const caFile = join(directory, 'rotated.crt');
    copyFileSync(certificates.untrustedCaFile, caFile);
    const store = open(caFile);
    await expect(store.check(0, { signal })).rejects.toMatchObject({ code: 'store-unavailable' });
    copyFileSync(certificates.tls.caFile, caFile);
    await store.check(0, { signal });
    writeFileSync(caFile, createCa('yet another').certificate);
    await expect(store.check(0, { signal })).rejects.toMatchObject({ code: 'store-unavailable' });
  });
});
