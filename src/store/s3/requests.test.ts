/** Checks requests against a server that accepts all of them. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { completeSpool } from '../../../test/integration/store/test-spool.ts';
import { allowOnlyLoopback } from '../../../test/support/network/only-loopback.ts';
import { pretendNodeVersion } from '../../../test/support/node-version.ts';
import type { S3StoreConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { canUseProxy } from '../../util/net/proxy.ts';
import { setRefusalPolicy } from '../refused-connections.ts';
import type { Store, UploadOptions } from '../types.ts';
import { openS3Store } from './store.ts';

const { signal } = new AbortController();
const PART = 1 << 20;
const body = Buffer.alloc(2 * PART + 1, 7);

interface Seen {
  readonly call: string;
  readonly headers: IncomingMessage['headers'];
  readonly url: string;
}

let seen: Seen[] = [];
/** Overrides the default response if it returns true. */
let override: ((request: IncomingMessage, response: ServerResponse) => boolean) | undefined;
let url: string;
let scratch: string;
let done = false;
const server = createServer((request, response) => {
  request.resume().on('end', () => reply(request, response));
});

function reply(request: IncomingMessage, response: ServerResponse): void {
  const call = callOf(request);
  seen.push({ call, headers: request.headers, url: request.url ?? '' });
  if (override?.(request, response) === true) return;
  if (call === 'Create') response.end('<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>');
  else if (call === 'Complete') {
    done = true;
    response.end('<CompleteMultipartUploadResult><ETag>"e"</ETag></CompleteMultipartUploadResult>');
  } else if (call === 'Head' && !done) response.writeHead(404).end();
  else if (call === 'Head' || call === 'Get') {
    const crc = Buffer.alloc(4);
    crc.writeUInt32BE(crc32(body));
    response.writeHead(200, {
      'content-length': body.length,
      etag: '"e"',
      'x-amz-checksum-crc32': crc.toString('base64'),
      'x-amz-checksum-type': 'FULL_OBJECT',
    });
    response.end(call === 'Get' ? body : undefined);
  } else if (call === 'List') response.end('<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>');
  else response.writeHead(200, { etag: '"e"' }).end();
}

function callOf({ method, url = '' }: IncomingMessage): string {
  if (method === 'POST') return url.includes('uploads') ? 'Create' : 'Complete';
  if (method === 'PUT') return url.includes('partNumber') ? 'UploadPart' : 'PutObject';
  if (method === 'GET') return url.includes('list-type') ? 'List' : 'Get';
  return method === 'HEAD' ? 'Head' : 'Delete';
}

beforeAll(allowOnlyLoopback);

beforeAll(async () => {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  scratch = mkdtempSync(join(tmpdir(), 'requests-'));
});
afterAll(() => {
  server.closeAllConnections();
  server.close();
  rmSync(scratch, { recursive: true, force: true });
});
beforeEach(() => {
  seen = [];
  override = undefined;
  done = false;
});

const secret = (value: string): NonNullable<S3StoreConfig['accessKeyId']> => ({ origin: 'test', read: () => value });

function open(changes: Partial<S3StoreConfig> = {}): Store {
  const config: S3StoreConfig = {
    type: 's3',
    name: 's3',
    bucket: 'bucket',
    prefix: 'pre',
    region: 'us-east-1',
    endpoint: url,
    pathStyle: true,
    caFile: undefined,
    proxy: undefined,
    storageClass: undefined,
    encryption: 'none',
    kmsKeyId: undefined,
    customerKey: undefined,
    checksum: 'crc32',
    accessKeyId: secret('key'),
    secretAccessKey: secret('secret'),
    sessionToken: undefined,
    profile: undefined,
    connectTimeoutMs: 2_000,
    requestTimeoutMs: 5_000,
    retries: 0,
    maxRate: 0,
    ...changes,
  };
  return openS3Store(config, { logger: silentLogger, tuning: { partBytes: PART } });
}

async function everything(store: Store): Promise<void> {
  await store.upload('k', completeSpool(join(scratch, randomBytes(8).toString('hex')), body), { signal });
  await store.get('k', { signal });
  await store.close();
}

/** Values of a header, by call. */
function header(name: string): Record<string, string | undefined> {
  return Object.fromEntries(seen.map(({ call, headers }) => [call, headers[name] as string | undefined]));
}

describe('an upload on the wire', () => {
  test('parts have a CRC32, and Complete only creates new objects', async () => {
    await everything(open());
    expect(seen.find(({ call }) => call === 'Complete')!.headers['if-none-match']).toBe('*');
    expect(header('x-amz-checksum-algorithm')['Create']).toBe('CRC32');
    expect(seen.filter(({ headers }) => headers['x-amz-checksum-type'] !== undefined)).toEqual([]);
    const parts = seen.filter(({ call }) => call === 'UploadPart');
    expect(parts.map(({ headers }) => Number(headers['content-length'])).sort((a, b) => a - b)).toEqual([1, PART, PART]);
    for (const { headers } of parts) {
      expect(headers['x-amz-checksum-crc32']).toMatch(/^[\w+/]{6}==$/);
      expect(headers['content-encoding']).toBeUndefined();
      expect(headers['x-amz-content-sha256']).toMatch(/^[0-9a-f]{64}$/);
    }
  });

  test('a small file does not overwrite an object on a server that ignores If-None-Match', async () => {
    done = true;
    override = (_, response) => {
      response.setHeader('x-amz-request-id', '1');
      return false;
    };
    const spool = completeSpool(join(scratch, 'small'), Buffer.from('small'));
    await expect(open().upload('k', spool, { signal })).rejects.toMatchObject({ code: 'object-exists' });
    expect(seen.map(({ call }) => call)).toEqual(['Head']);
  });

  test('a new object that is briefly not found counts as stored, and is never deleted', async () => {
    let hidden = 2;
    override = ({ method }, response) => {
      if (method !== 'HEAD' || !done || hidden === 0) return false;
      hidden -= 1;
      response.writeHead(404).end();
      return true;
    };
    await everything(open({ retries: 2 }));
    expect(hidden).toBe(0);
    [hidden, done] = [Infinity, false];
    await expect(everything(open())).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringContaining('has nothing'),
    });
    expect(seen.map(({ call }) => call)).not.toContain('Delete');
  });

  test('requests that create an object have encryption and storage class', async () => {
    await everything(open({ encryption: 'sse-s3', storageClass: 'STANDARD_IA' }));
    expect(header('x-amz-server-side-encryption')).toEqual({ Create: 'AES256' });
    expect(header('x-amz-storage-class')['Create']).toBe('STANDARD_IA');
    seen = [];
    done = false;
    await everything(open({ encryption: 'sse-kms', kmsKeyId: 'arn:key' }));
    expect(header('x-amz-server-side-encryption')['Create']).toBe('aws:kms');
    expect(header('x-amz-server-side-encryption-aws-kms-key-id')['Create']).toBe('arn:key');
  });

  test('every request for an object includes the SSE-C key', async () => {
    const key = randomBytes(32).toString('base64');
    await everything(open({ encryption: 'sse-c', customerKey: secret(key) }));
    const keys = header('x-amz-server-side-encryption-customer-key');
    expect(keys).toEqual({ Head: key, Create: key, UploadPart: key, Complete: key, Get: key });
    expect(header('x-amz-server-side-encryption-customer-key-md5')['Head']).toBeDefined();
  });

  test('an SSE-C key of wrong length is refused without showing it', async () => {
    const store = open({ encryption: 'sse-c', customerKey: secret('c2hvcnQ=') });
    await expect(store.head('k', { signal })).rejects.toMatchObject({
      code: 'config-invalid',
      message: expect.not.stringContaining('c2hvcnQ'),
    });
    expect(seen).toEqual([]);
  });

  test('an object with wrong content is detected and deleted', async () => {
    override = (request, response) => {
      if (callOf(request) !== 'Head' || !done) return false;
      response.writeHead(200, { etag: '"e"', 'content-length': body.length - 1 }).end();
      return true;
    };
    await expect(everything(open())).rejects.toMatchObject({ code: 'verification-failed' });
    expect(seen.at(-1)?.call).toBe('Delete');
  });
});

describe('a service that', () => {
  const refusing = (status: number, code: string, message: string, when: (request: IncomingMessage) => boolean): void => {
    override = (request, response) => {
      if (!when(request)) return false;
      response.writeHead(status).end(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`);
      return true;
    };
  };

  test('rejects If-None-Match gets a HEAD before the next PUT', async () => {
    refusing(
      501,
      'NotImplemented',
      'A header you provided',
      ({ method, headers }) => method === 'PUT' && headers['if-none-match'] !== undefined,
    );
    // This server stores nothing, so the final check fails.
    await expect(open().put('k', body, { signal })).rejects.toMatchObject({ code: 'verification-failed' });
    expect(seen.filter(({ call }) => call === 'PutObject').map(({ headers }) => headers['if-none-match'])).toEqual(['*', undefined]);
    expect(seen.map(({ call }) => call).slice(0, 3)).toEqual(['PutObject', 'Head', 'PutObject']);
  });

  test('rejects CRC32 gets Content-MD5, as with `checksum: none`', async () => {
    refusing(400, 'InvalidArgument', 'unknown checksum header', ({ headers }) => headers['x-amz-checksum-algorithm'] !== undefined);
    await everything(open());
    const md5 = seen.filter(({ call }) => call === 'UploadPart').map(({ headers }) => headers['content-md5']);
    expect(md5).toEqual(Array.from({ length: 3 }, () => expect.stringMatching(/^[\w+/]{22}==$/)));
    override = undefined;
    seen = [];
    done = false;
    await everything(open({ checksum: 'none' }));
    expect(header('content-md5')['UploadPart']).toMatch(/==$/);
  });

  test('loses all responses to a PUT may have the object, which is detected', async () => {
    override = (request, response) => {
      if (callOf(request) !== 'PutObject') return false;
      done = true;
      response.destroy();
      return true;
    };
    expect(await open({ retries: 1 }).put('k', body, { signal })).toMatchObject({ key: 'k', confirmed: 'checksum' });
    expect(seen.filter(({ call }) => call === 'PutObject')).toHaveLength(1);
  });

  test('rejects a HEAD is queried for the reason with a LIST', async () => {
    let expired = true;
    override = (request, response) => {
      if (!expired) return false;
      if (callOf(request) === 'List') {
        expired = false;
        response.writeHead(400).end('<Error><Code>ExpiredToken</Code><Message>The provided token has expired.</Message></Error>');
      } else response.writeHead(400).end();
      return true;
    };
    done = true;
    expect(await open().head('k', { signal })).toMatchObject({ size: body.length });
    expect(seen.map(({ call }) => call)).toEqual(['Head', 'List', 'Head']);
  });

  test('archives objects gets the storage class for data only', async () => {
    const store = open({ storageClass: 'DEEP_ARCHIVE' });
    await store.put('manifest', Buffer.from('{}'), { signal }).catch(() => undefined);
    expect(header('x-amz-storage-class')['PutObject']).toBeUndefined();
    const upload = (options: Partial<UploadOptions>): Promise<unknown> =>
      store.upload('k', completeSpool(join(scratch, randomBytes(8).toString('hex')), body), { signal, ...options }).catch(() => undefined);
    await upload({ alwaysReadable: true });
    expect(seen.some(({ call }) => call === 'Create')).toBe(true);
    expect(header('x-amz-storage-class')['Create']).toBeUndefined();
    done = false;
    await upload({});
    expect(header('x-amz-storage-class')['Create']).toBe('DEEP_ARCHIVE');
    refusing(403, 'InvalidObjectState', "The operation is not valid for the object's storage class", ({ method }) => method === 'GET');
    await expect(store.get('k', { signal })).rejects.toMatchObject({
      code: 'object-frozen',
      hint: expect.stringContaining('restore-object'),
    });
  });
});

describe('reading with a limit', () => {
  test('needs only one call', async () => {
    const store = open({ retries: 3 });
    expect(await store.get('k', { signal, maxLength: body.length })).toHaveLength(body.length);
    expect(seen.map(({ call }) => call)).toEqual(['Get']);
    await expect(store.get('k', { signal, maxLength: body.length - 1 })).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining(`has ${body.length} bytes, which exceeds the limit of ${body.length - 1}`),
    });
    expect(seen.map(({ call }) => call)).toEqual(['Get', 'Get']);
    expect(await store.get('k', { signal })).toHaveLength(body.length);
    await store.close();
  });
});

describe('the location of the bucket', () => {
  test('a redirect to another region is followed and cached', async () => {
    override = ({ headers }, response) => {
      if (headers.authorization?.includes('/eu-west-1/') === true) return false;
      response.writeHead(301, { 'x-amz-bucket-region': 'eu-west-1' });
      response.end('<Error><Code>PermanentRedirect</Code><Message>elsewhere</Message></Error>');
      return true;
    };
    const store = open();
    await store.check(0, { signal });
    expect(seen).toHaveLength(2);
    await store.check(0, { signal });
    expect(seen).toHaveLength(3);
  });

  test('the error for an endless redirect names the region', async () => {
    override = (_, response) => {
      response.writeHead(301, { 'x-amz-bucket-region': 'eu-west-1' });
      response.end('<Error><Code>PermanentRedirect</Code><Message>elsewhere</Message></Error>');
      return true;
    };
    await expect(open().check(0, { signal })).rejects.toMatchObject({
      code: 'store-unavailable',
      hint: 'set `region` of this store (--s3-region, AWS_REGION) to eu-west-1',
    });
    expect(seen).toHaveLength(2);
  });

  test('the bucket is in the path', async () => {
    await open().check(0, { signal });
    expect(seen[0]?.url).toMatch(/^\/bucket\/\?/);
  });

  test.runIf(canUseProxy())('without pathStyle, the bucket is in the host name', async () => {
    // A proxy sees the host name without resolving it.
    await open({ pathStyle: false, endpoint: 'http://s3.example.test', proxy: url }).check(0, { signal });
    expect(seen[0]?.headers.host).toBe('bucket.s3.example.test');
  });

  test.runIf(canUseProxy())('a proxy from the configuration is used', async () => {
    await open({ endpoint: 'http://s3.example.test', proxy: url }).check(0, { signal });
    expect(seen).toMatchObject([{ url: expect.stringMatching(/^http:\/\/s3\.example\.test/) }]);
  });

  test.runIf(canUseProxy())('a proxy from the environment is used if the configuration has none', async () => {
    process.env['HTTP_PROXY'] = url;
    try {
      await open({ endpoint: 'http://s3.example.test' }).check(0, { signal });
      process.env['HTTP_PROXY'] = 'http://127.0.0.1:1';
      await open({ endpoint: 'http://s3.example.test', proxy: url }).check(0, { signal });
    } finally {
      delete process.env['HTTP_PROXY'];
    }
    expect(seen).toHaveLength(2);
  });
});

describe('a Node that cannot use a proxy', () => {
  const CLOSED_PORT = 'http://127.0.0.1:1';

  test('refuses a proxy in the configuration', () => {
    pretendNodeVersion('24.4.1');
    expect(() => open({ proxy: url })).toThrow(/^stores\.s3\.proxy requires Node 24\.5 or 22\.21, but this is /);
  });

  test('does not blame a proxy from the environment for an unreachable store, and says that it was ignored', async () => {
    pretendNodeVersion('22.18.0');
    vi.stubEnv('HTTP_PROXY', CLOSED_PORT);
    onTestFinished(() => void vi.unstubAllEnvs());
    await expect(open({ endpoint: CLOSED_PORT, retries: 0 }).check(0, { signal })).rejects.toMatchObject({
      message: expect.not.stringContaining('proxy'),
      hint: expect.stringMatching(/^HTTP_PROXY was ignored, because a proxy requires Node 24\.5 or 22\.21/),
    });
  });
});

describe('a lifecycle rule of Alibaba OSS or Tencent COS', () => {
  const TAG = '<Tag><Key>a</Key><Value>b</Value></Tag>';

  test.each([
    ['<Filter><Not><Prefix>logs/</Prefix></Not><Not><Prefix>pre/</Prefix></Not></Filter>', 90],
    ['<Filter><Not><Prefix>pre/a&amp;b/</Prefix><Tag></Tag></Not></Filter>', 90],
    ['<Filter><And><PrefixNotEquals>pre/</PrefixNotEquals></And></Filter>', 90],
    [TAG, 90],
    ['<Filter><Not><Prefix>logs/</Prefix></Not></Filter>', 7],
    [`<Filter><Not><Prefix>pre/</Prefix>${TAG}</Not></Filter>`, 7],
  ])('with %s lets backups stay for %i days', async (condition, days) => {
    const rule = (inner: string, after: number): string =>
      `<Rule><Prefix></Prefix><Status>Enabled</Status>${inner}<Expiration><Days>${after}</Days></Expiration></Rule>`;
    override = (_, response) =>
      Boolean(response.end(`<LifecycleConfiguration>${rule('', 90)}${rule(condition, 7)}</LifecycleConfiguration>`));
    expect(await open().readExpiry!([{ key: 'a&b/k', size: 1 }], { signal })).toEqual({ afterMs: days * 86_400_000 });
  });
});

test('if a proxy forbids the request for lifecycle rules, the announced expiry date counts', async () => {
  override = ({ method }, response) => {
    const headers = { 'last-modified': 'Thu, 01 Jan 2026 12:00:00 GMT', 'x-amz-expiration': 'expiry-date="Fri, 09 Jan 2026 00:00:00 GMT"' };
    if (method === 'HEAD') response.writeHead(200, headers).end();
    else response.writeHead(403).end('<html></html>');
    return true;
  };
  expect(await open().readExpiry!([{ key: 'k', size: 1 }], { signal })).toEqual({ afterMs: 7 * 86_400_000 });
});

test('two first calls both succeed if the service rejects the addressing style of both', async () => {
  const held: ServerResponse[] = [];
  override = (_, response) => {
    if (held.length === 2) return false;
    if (held.push(response) === 2)
      for (const each of held) each.writeHead(403).end('<Error><Code>SecondLevelDomainForbidden</Code></Error>');
    return true;
  };
  const store = open();
  expect(await Promise.all(['a/', 'b/'].map((prefix) => Array.fromAsync(store.list(prefix, { signal }))))).toEqual([[], []]);
});

describe('a deletion in a versioned bucket', () => {
  async function remarksWith(rule: string) {
    done = true;
    override = ({ url = '' }, response) => {
      const expiry = '<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration>';
      if (url.includes('?versioning')) response.end('<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>');
      else if (url.includes('?lifecycle')) response.end(`<LifecycleConfiguration><Rule>${rule}${expiry}</Rule></LifecycleConfiguration>`);
      else return false;
      return true;
    };
    const store = open();
    await store.delete('k', { signal });
    return store.remarks;
  }

  test.each([
    ['disabled', '<Status>Disabled</Status><Filter/>'],
    ['for another prefix', '<Status>Enabled</Status><Filter><Prefix>logs/</Prefix></Filter>'],
    ['for a tag', '<Status>Enabled</Status><Filter><Tag><Key>a</Key><Value>b</Value></Tag></Filter>'],
  ])('names one rule to add, and no whole configuration, if the rule for old versions is %s', async (_, rule) => {
    expect(await remarksWith(rule)).toEqual([{ code: 'old-versions-stay', message: expect.stringContaining('rules: {"ID":') }]);
  });

  test('has no remark if a rule removes the old versions', async () => {
    expect(await remarksWith('<Status>Enabled</Status><Filter/>')).toEqual([]);
  });
});

describe('a rejected deletion', () => {
  const denying = (status: number, code: string, message: string): void => {
    done = true;
    override = (request, response) => {
      if (callOf(request) !== 'Delete') return false;
      response.writeHead(status).end(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`);
      return true;
    };
  };

  test.each([
    [403, 'AccessDenied', 'Access Denied because object protected by object lock.'],
    [400, 'InvalidRequest', 'Object is WORM protected and cannot be overwritten'],
  ])('%i %s keeps the object without a retry', async (status, code, message) => {
    denying(status, code, message);
    expect(await open({ retries: 3 }).delete('k', { signal })).toEqual({
      outcome: 'kept',
      until: undefined,
      reason: expect.stringContaining(message),
    });
    expect(seen.filter(({ call }) => call === 'Delete')).toHaveLength(1);
  });

  test.each([
    ['ON', { until: undefined, reason: 'event hold' }],
    ['OFF', { until: new Date('2999-01-01'), reason: 'object lock (GOVERNANCE)' }],
  ])('an object whose event hold is %s is kept, with a date only after the release', async (status, refusal) => {
    override = (request, response) => {
      if (callOf(request) !== 'Head') return false;
      const retention = { 'x-amz-object-lock-mode': 'GOVERNANCE', 'x-amz-object-lock-retain-until-date': '2999-01-01T00:00:00Z' };
      response.writeHead(200, { 'content-length': 1, ...retention, 'x-amz-object-lock-event-hold': status }).end();
      return true;
    };
    expect(await open().delete('k', { signal })).toEqual({ outcome: 'kept', ...refusal });
  });

  test('without the permissions to see locks, the object is kept', async () => {
    done = true;
    let hasPermissions = false;
    override = ({ url = '' }, response) => {
      if (url.includes('?object-lock'))
        response.end('<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>');
      else if (/[?&](retention|legal-hold)/.test(url))
        response
          .writeHead(hasPermissions ? 404 : 403)
          .end(`<Error><Code>${hasPermissions ? 'NoSuchObjectLockConfiguration' : 'AccessDenied'}</Code><Message>no</Message></Error>`);
      else return false;
      return true;
    };
    const store = open();
    expect(await store.delete('k', { signal })).toMatchObject({
      outcome: 'kept',
      reason: expect.stringContaining('s3:GetObjectRetention and s3:GetObjectLegalHold'),
    });
    expect(seen.filter(({ call }) => call === 'Delete')).toEqual([]);
    hasPermissions = true;
    expect(await store.delete('k', { signal })).toEqual({ outcome: 'deleted' });
  });

  test('wrong credentials are an error', async () => {
    denying(403, 'SignatureDoesNotMatch', 'wrong');
    const hint = expect.stringMatching(/^the access key .* does not belong to the secret key/);
    await expect(open().delete('k', { signal })).rejects.toMatchObject({ code: 'store-denied', hint });
  });
});

test('an invalid prefix and a missing CA file are configuration errors', async () => {
  expect(() => open({ prefix: '../x' })).toThrow(expect.objectContaining({ code: 'config-invalid' }));
  await expect(open({ caFile: '/nowhere/ca.pem' }).check(0, { signal })).rejects.toMatchObject({ code: 'config-invalid' });
});

test('an unreadable secret is an error without a retry', async () => {
  const gone = new WardenError('config-invalid', 'the file of the key is gone');
  const store = open({
    retries: 3,
    secretAccessKey: {
      origin: 'test',
      read: () => {
        throw gone;
      },
    },
  });
  await expect(store.check(0, { signal })).rejects.toBe(gone);
  expect(seen).toEqual([]);
});

test('an abort interrupts the backoff between attempts', async () => {
  const stop = new AbortController();
  override = (_, response) => {
    response.writeHead(503).end('<Error><Code>SlowDown</Code><Message>later</Message></Error>');
    setImmediate(() => stop.abort(new Error('stopped')));
    return true;
  };
  await expect(open({ retries: 9 }).check(0, { signal: stop.signal })).rejects.toThrow('stopped');
});

test('a command that only reads still waits for a store that refuses connections after it has responded', async () => {
  setRefusalPolicy('give-up');
  onTestFinished(() => setRefusalPolicy('wait'));
  const restarting = createServer((_, response) => {
    response.writeHead(200, { connection: 'close', 'x-amz-request-id': '1' });
    response.end('<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>');
  });
  await new Promise<void>((resolve) => restarting.listen(0, '127.0.0.1', resolve));
  const store = open({ endpoint: `http://127.0.0.1:${(restarting.address() as AddressInfo).port}`, retries: 3 });
  await store.check(0, { signal });
  await new Promise((resolve) => restarting.close(resolve));
  await expect(store.check(0, { signal })).rejects.toThrow('failed 4 times, last with ECONNREFUSED');
});

test('while a call is being retried, the store reports the fault', async () => {
  const store = open({ retries: 1 });
  const reasons: unknown[] = [];
  override = (_, response) => {
    if (reasons.push(store.retryReason?.()) > 1) return false;
    response.writeHead(503).end('<Error><Code>SlowDown</Code><Message>later</Message></Error>');
    return true;
  };
  await store.check(0, { signal });
  expect([...reasons, store.retryReason?.()]).toEqual(['no response', 'later', undefined]);
});

test('errors contain no secrets', async () => {
  override = (_, response) => {
    response.writeHead(403).end('<Error><Code>SignatureDoesNotMatch</Code><Message>no</Message></Error>');
    return true;
  };
  const thrown = await open({ secretAccessKey: secret('s3cr3t-value') })
    .check(0, { signal })
    .catch((error: unknown) => error);
  expect(JSON.stringify([String(thrown), (thrown as Error).message, (thrown as { hint?: string }).hint])).not.toContain('s3cr3t-value');
});
