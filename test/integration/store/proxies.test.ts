// @programs versitygw nginx tinyproxy
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { ListMultipartUploadsCommand, PutObjectLegalHoldCommand } from '@aws-sdk/client-s3';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { explained, type WardenError } from '../../../src/errors.ts';
import { openAzureStore } from '../../../src/store/azure/store.ts';
import type { RemoteStore } from '../../../src/store/request-size.ts';
import { openS3Store } from '../../../src/store/s3/store.ts';
import type { Store } from '../../../src/store/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { writeCertificates } from '../../support/network/certificates.ts';
import { freePorts } from '../../support/processes.ts';
import { seeded } from '../../support/random.ts';
import { startAzurite, type Azurite } from '../../support/stores/azurite.ts';
import { startNginx, startTinyproxy, type Nginx, type NginxFault } from '../../support/stores/proxies.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { completeSpool } from './test-spool.ts';

const { signal } = new AbortController();
const PART = 5 << 20;
const large = seeded(1).fill(Buffer.alloc(PART + 1000));
const small = Buffer.from('manifest');
const tools = { logger: silentLogger, tuning: { partBytes: PART, initialBackoffMs: 1, maxBackoffMs: 5 } };

const servers = new AsyncDisposableStack();
let scratch: string;
let gateway: Gateway;
let azurite: Azurite;
let secure: { gateway: Gateway; azurite: Azurite };
let nginx: Record<Kind, Nginx>;
let count = 0;

type Kind = 's3' | 'azure';

interface Way {
  /** Replaces the origin of the endpoint. */
  readonly via?: string;
  readonly proxy?: string;
  readonly tls?: boolean;
  readonly retries?: number;
  readonly bucket?: string;
}

function open(kind: Kind, { via, proxy, tls = false, retries = 3, bucket = 'backups' }: Way = {}): RemoteStore {
  const { gateway: s3, azurite: azure } = tls ? secure : { gateway, azurite };
  const { endpoint: direct } = kind === 's3' ? s3 : azure;
  const changes = { endpoint: via === undefined ? direct : direct.replace(new URL(direct).origin, via), proxy, retries };
  const store =
    kind === 's3'
      ? openS3Store(s3.storeConfig(bucket, 'etcd', changes), tools)
      : openAzureStore(azure.storeConfig(bucket, 'etcd', changes), tools);
  onTestFinished(() => store.close());
  return store;
}

const upload = (store: Store, key: string): Promise<unknown> =>
  store.upload(key, completeSpool(join(scratch, `spool-${count++}`), large), { signal });

async function failureOf(work: Promise<unknown>): Promise<string> {
  const error = await work.then(
    (result) => expect.unreachable(`succeeded with ${JSON.stringify(result)}`),
    (thrown: unknown) => thrown as WardenError,
  );
  return `${error.code}: ${explained(error)}`;
}

async function expectWorking(store: Store): Promise<void> {
  const key = `prod/${count++}-data`;
  await upload(store, key);
  expect((await store.get(key, { signal })).equals(large)).toBe(true);
  expect(await Array.fromAsync(store.list(key, { signal }))).toHaveLength(1);
  expect(await store.delete(key, { signal })).toEqual({ outcome: 'deleted' });
}

beforeAll(async () => {
  scratch = temporaryDirectory('proxies');
  const { tls } = writeCertificates(scratch);
  const start = async (options: { tls?: typeof tls }): Promise<typeof secure> => {
    const [s3, azure] = await Promise.all([startGateway({ ...options, versioning: true }), startAzurite(options)]);
    await servers.use(s3).createBucket('backups');
    await servers.use(azure).createContainer('backups');
    return { gateway: s3, azurite: azure };
  };
  [{ gateway, azurite }, secure] = await Promise.all([start({}), start({ tls })]);
  nginx = { s3: servers.use(await startNginx(gateway.endpoint)), azure: servers.use(await startNginx(azurite.endpoint)) };
});
afterEach(() => Object.values(nginx).forEach((each) => each.clear()));
afterAll(() => servers.disposeAsync());

const NGINX = String.raw`a proxy \(nginx/[\d.]+\) at http://127\.0\.0\.1:\d+ responded instead of the store`;
const EXPECTED: readonly [NginxFault, string][] = [
  [403, `^store-denied: .* failed: ${NGINX}: 403 Forbidden; allow this host`],
  [404, `^store-unavailable: .* failed 3 times: ${NGINX}: 404 Not Found; correct the endpoint`],
  [407, `^store-unavailable: .* failed: ${NGINX}: 407 .*; the proxy needs a valid user and password`],
  [502, `^store-unavailable: .* failed 4 times: ${NGINX}: 502 Bad Gateway; check that the store is up`],
  [503, `^store-unavailable: .* failed 4 times: ${NGINX}: 503 .*; check that the store is up`],
  [504, `^store-unavailable: .* failed 4 times: ${NGINX}: 504 .*; the proxy timed out`],
  // A conditional request for the page gets 304.
  ['login', `^store-unavailable: .* failed.*: ${NGINX}: (200 OK|304).*; this may be a login page`],
  ['redirect', `^store-unavailable: .* failed: ${NGINX}: 302 .*; it redirects to https://sso.example.test, which`],
  ['cut', '^store-unavailable: .* failed 4 times.*; the connection was cut; if a proxy'],
];

describe.each(['s3', 'azure'] as const)('%s behind nginx', (kind) => {
  test('uploads, reads and deletes', () => expectWorking(open(kind, { via: nginx[kind].url })));

  test.each(EXPECTED)('%s is never taken for a response of the store, and the error names the proxy', async (fault, pattern) => {
    const store = open(kind, { via: nginx[kind].url });
    const key = `prod/${count++}-manifest`;
    await store.put(key, small, { signal });
    const attempts = [
      ['all', () => Array.fromAsync(store.list('', { signal }))],
      ['all', () => store.get(key, { signal })],
      ['HEAD', () => store.head(key, { signal })],
      ['PUT', () => store.put(`${key}-small`, small, { signal })],
      ['PUT', () => upload(store, `${key}-large`)],
      ['DELETE', () => store.delete(key, { signal })],
    ] as const;
    for (const [requests, attempt] of attempts) {
      nginx[kind].fail(fault, requests);
      expect(await failureOf(attempt())).toMatch(new RegExp(pattern));
      nginx[kind].clear();
    }
    expect(await Array.fromAsync(store.list(key, { signal }))).toMatchObject([{ key }]);
  });

  test('the default size limit is named, and not retried', async () => {
    const failure = await failureOf(upload(open(kind, { via: nginx[kind].limitedUrl }), `prod/${count++}`));
    expect(failure).toMatch(new RegExp(`failed: ${NGINX}: 413 Request Entity Too Large; .*client_max_body_size`));
  });

  test('the connection test finds the size limit, and leaves nothing', async () => {
    const stores = [open(kind, { via: nginx[kind].limitedUrl }), open(kind, { via: nginx[kind].url }), open(kind)];
    const [limited, ...others] = stores;
    expect(await failureOf(limited!.checkRequestSize!({ signal }))).toMatch(/5.00 MiB.*413.*client_max_body_size/);
    await limited!.checkRequestSize!({ signal, backupBytes: 1000 });
    for (const store of others) await store.checkRequestSize!({ signal });
    const Prefix = 'etcd/etcd-warden-check';
    const { Uploads = [] } = await gateway.client.send(new ListMultipartUploadsCommand({ Bucket: 'backups', Prefix }));
    const blobs = azurite.client.getContainerClient('backups').listBlobsFlat({ prefix: Prefix, includeUncommitedBlobs: true });
    const objects = stores[2]!.list('etcd-warden-check', { signal });
    expect([...Uploads, ...(await Array.fromAsync(blobs)), ...(await Array.fromAsync(objects))]).toEqual([]);
  });

  test('a 404 page in place of the error of the store means missing, once a listing agrees', async () => {
    const store = open(kind, { via: nginx[kind].interceptingUrl });
    await expectWorking(store);
    expect(await store.head('prod/none', { signal })).toBeUndefined();
    await expect(store.get('prod/none', { signal })).rejects.toMatchObject({ code: 'object-missing' });
  });
});

describe('a setting that nginx keeps from being read', () => {
  beforeAll(() => gateway.createBucket('locked', { objectLock: true }));

  test.each([403, 404, 'each 404'] as const)(
    'with a page for %s allows deletions, except of an object whose lock is seen',
    async (fault) => {
      const store = open('s3', { via: fault === 'each 404' ? nginx.s3.interceptingUrl : nginx.s3.url, bucket: 'locked' });
      const [free, held] = [`prod/${count++}`, `prod/${count++}`];
      for (const key of [free, held]) await store.put(key, small, { signal });
      await gateway.client.send(new PutObjectLegalHoldCommand({ Bucket: 'locked', Key: `etcd/${held}`, LegalHold: { Status: 'ON' } }));
      if (fault !== 'each 404') nginx.s3.fail(fault, 'object-lock');
      expect(await store.delete(free, { signal })).toEqual({ outcome: 'deleted' });
      expect(await store.delete(held, { signal })).toMatchObject({ outcome: 'kept' });
    },
  );

  test('causes a warning, if a page replaces the error of a bucket without Object Lock', async () => {
    const store = open('s3', { via: nginx.s3.interceptingUrl });
    await expectWorking(store);
    expect(store.remarks).toEqual([{ code: 'object-lock-unknown', message: expect.stringContaining('its own 404 page') }]);
  });

  test.each([503, 'login', 'cut'] as const)('with %s prevents deletions until Object Lock can be read', async (fault) => {
    const store = open('s3', { via: nginx.s3.url, bucket: 'locked' });
    const [free, held] = [`prod/${count++}`, `prod/${count++}`];
    for (const key of [free, held]) await store.put(key, small, { signal });
    await gateway.client.send(new PutObjectLegalHoldCommand({ Bucket: 'locked', Key: `etcd/${held}`, LegalHold: { Status: 'ON' } }));
    nginx.s3.fail(fault, 'object-lock');
    expect(await failureOf(store.delete(free, { signal }))).toContain('request for Object Lock failed');
    nginx.s3.clear();
    // The lifecycle rules only decide about a warning.
    nginx.s3.fail(fault, 'lifecycle');
    expect(await store.delete(held, { signal })).toMatchObject({ outcome: 'kept' });
    expect(await store.delete(free, { signal })).toEqual({ outcome: 'deleted' });
    expect(store.remarks).toEqual([]);
  });

  test.each([403, 404, 503, 'login'] as const)('with %s leaves the lifecycle rules unknown, and is read again', async (fault) => {
    const store = open('s3', { via: nginx.s3.url });
    nginx.s3.fail(fault, 'lifecycle');
    expect(await failureOf(store.readExpiry!([{ key: 'prod/none', size: 1 }], { signal }))).toContain('request for lifecycle rules failed');
    nginx.s3.clear();
    expect(await store.readExpiry!([{ key: 'prod/none', size: 1 }], { signal })).toEqual({});
  });
});

/** Sends these responses to the first connections, and passes the others on. */
async function startHiccups(proxy: string, responses: string[]): Promise<string> {
  const server = createServer((socket) => {
    const response = responses.shift();
    socket.on('error', () => {});
    if (response !== undefined) socket.once('data', () => socket.end(response));
    else socket.pipe(connect(Number(new URL(proxy).port), '127.0.0.1').on('error', () => socket.destroy())).pipe(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

describe.each(['s3', 'azure'] as const)('%s through Tinyproxy', (kind) => {
  const withPassword = (url: string): string => url.replace('//', '//warden:s3cret@');
  const check = (way: Way): Promise<string> => failureOf(open(kind, way).check(0, { signal }));

  test.each([true, false])('works with a password, and asks for one that is missing (TLS: %s)', async (tls) => {
    await using proxy = await startTinyproxy('BasicAuth warden s3cret');
    await expectWorking(open(kind, { tls, proxy: withPassword(proxy.url) }));
    expect(await check({ tls, proxy: proxy.url })).toMatch(
      /failed: the proxy http:\S+ .*: 407 .*set `proxy` of this store to http:\/\/USER/,
    );
  });

  test('a forbidden tunnel is named without the password, and not retried', async () => {
    await using proxy = await startTinyproxy('ConnectPort 443');
    const failure = await check({ tls: true, proxy: withPassword(proxy.url) });
    expect(failure).toMatch(/LIST failed: the proxy http:\S+ did not connect to 127\S+: 403 Forbidden; allow CONNECT to 127.0.0.1:\d+/);
    expect(failure).not.toContain('s3cret');
  });

  test('a store that is down and a proxy that is down are told apart', async () => {
    await using proxy = await startTinyproxy();
    const [closed] = await freePorts(1);
    expect(await check({ tls: true, proxy: proxy.url, via: `https://127.0.0.1:${closed}` })).toMatch(
      /failed 4 times: the proxy \S+ did not connect to .*: 500 .*check that the store is up/,
    );
    expect(await check({ tls: true, proxy: `http://127.0.0.1:${closed}` })).toMatch(/cannot connect to the proxy .*ECONNREFUSED/);
  });

  test('more failed tunnels than the pool has connections are retried', async () => {
    await using proxy = await startTinyproxy();
    const responses = ['', ...[502, 503, 504].map((status) => `HTTP/1.1 ${status} Later\r\n\r\n`)];
    const hiccups = await startHiccups(proxy.url, [...responses, ...responses, ...responses]);
    await expectWorking(open(kind, { tls: true, proxy: hiccups, retries: 12 }));
  });
});
