// @programs versitygw
import { randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { BucketConfig, GsStoreConfig } from '../../../src/config/types.ts';
import { queryBucket } from '../../../src/doctor/backups/buckets.ts';
import { evaluateVersioning } from '../../../src/doctor/backups/old-versions.ts';
import { WardenError } from '../../../src/errors.ts';
import { testStores } from '../../../src/store/connection-test.ts';
import type { RemoteStore } from '../../../src/store/request-size.ts';
import { withHiddenObjects } from '../../../src/store/hidden-objects.ts';
import { openS3Store } from '../../../src/store/s3/store.ts';
import type { Store } from '../../../src/store/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { DAY_MS } from '../../../src/util/units.ts';
import { seeded } from '../../support/random.ts';
import { ACCOUNT, REFRESH_TOKEN, SUBJECT_TOKEN } from '../../support/stores/google-tokens.ts';
import { googleError, type ApiRequest } from '../../support/stores/google-xml-api.ts';
import { startGoogle, type Google } from '../../support/stores/google.ts';
import { keepVersions } from '../../support/stores/s3-services.ts';
import { completeSpool } from './test-spool.ts';

const { signal } = new AbortController();
const BODY = Buffer.from('content');
/** Three parts. */
const LARGE = seeded(1).fill(Buffer.alloc(17 << 20));
const TOOLS = { logger: silentLogger, tuning: { initialBackoffMs: 1 } };

let google: Google;
beforeAll(async () => {
  google = await startGoogle();
  await google.createBucket('plain');
});
beforeEach(() => {
  vi.unstubAllEnvs();
  for (const [name, value] of Object.entries(google.env)) vi.stubEnv(name, value);
  for (const log of [google.api.requests, google.tokens.issued, google.tokens.faults, google.tunnels]) log.length = 0;
  google.tunnelFaults.clear();
  google.tokens.lifetimeSeconds = 3600;
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await google?.stop();
});

function openConfig(config: BucketConfig): Store {
  const store = openS3Store(config, TOOLS);
  onTestFinished(() => store.close());
  return store;
}
const open = (bucket: string, changes: Partial<GsStoreConfig> = {}): Store => openConfig(google.storeConfig(bucket, changes));
/** Reaches Google's own host names, as in a company. */
const throughProxy = () => ({ endpoint: undefined, proxy: google.url, caFile: google.caFile });
const hmacConfig = (bucket: string) =>
  google.gateway.storeConfig(bucket, 'backups', { ...throughProxy(), endpoint: 'https://storage.googleapis.com' });
const openWithHmac = (bucket: string): Store => openConfig(hmacConfig(bucket));
const rule = (condition: string): string => `<Rule><Action><Delete/></Action><Condition>${condition}</Condition></Rule>`;
const largeSpool = () => completeSpool(join(google.directory, randomUUID()), LARGE);
const upload = (store: Store, key: string) => store.upload(key, largeSpool(), { signal });
const writes = (): ApiRequest[] => google.api.requests.filter(({ method }) => method === 'PUT' || method === 'POST');
const secret = (text: string) => ({ origin: 'the test', read: () => text });

async function failureOf(store: Store): Promise<WardenError> {
  const error: unknown = await store.check(0, { signal }).catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(WardenError);
  return error as WardenError;
}

describe('requests', () => {
  test("carry Content-MD5, and the storage class and the KMS key in Google's headers", async () => {
    const kmsKeyName = 'projects/p/locations/eu/keyRings/r/cryptoKeys/k';
    const store = open('plain', { storageClass: 'COLDLINE', kmsKeyName });
    await upload(store, 'cold');
    await store.put('manifest', BODY, { signal });
    const [creation, ...rest] = writes();
    expect(creation!.headers).toMatchObject({ 'x-goog-storage-class': 'COLDLINE', 'x-goog-encryption-kms-key-name': kmsKeyName });
    expect(rest.filter(({ method }) => method === 'PUT').map(({ headers }) => 'content-md5' in headers)).toEqual(Array(5).fill(true));
    expect(rest.at(-1)!.headers).toMatchObject({ 'x-goog-if-generation-match': '0', 'x-goog-encryption-kms-key-name': kmsKeyName });
    expect(rest.at(-1)!.headers).not.toHaveProperty('x-goog-storage-class');
  });

  test('carry a customer-supplied key, without which nothing can be read', async () => {
    const store = open('plain', { customerKey: secret(Buffer.alloc(32, 7).toString('base64')) });
    await upload(store, 'sealed');
    expect((await store.get('sealed', { signal })).equals(LARGE)).toBe(true);
    await expect(open('plain').get('sealed', { signal })).rejects.toMatchObject({ hint: expect.stringContaining('`customerKey`') });
  });

  test('of `config check --connect` pass, and leave nothing', async () => {
    await google.createBucket('checked');
    const store: RemoteStore = open('checked');
    await store.checkRequestSize!({ signal });
    expect(await testStores([store], { signal, progress() {} })).toMatchObject([{ location: 'gs://checked/backups', error: undefined }]);
    expect(await Array.fromAsync(store.list('', { signal }))).toEqual([]);
  });

  test('ignore the settings of the AWS tools', async () => {
    const settings = {
      AWS_ENDPOINT_URL: 'http://127.0.0.1:1',
      AWS_PROFILE: 'none',
      AWS_USE_FIPS_ENDPOINT: 'true',
      AWS_REGION: 'no region',
    };
    for (const [name, value] of Object.entries(settings)) vi.stubEnv(name, value);
    await expect(open('plain').check(0, { signal })).resolves.toBeUndefined();
  });

  test('with a token and with an HMAC key reach the same objects', async () => {
    await openWithHmac('plain').put('by-key', BODY, { signal });
    await open('plain').put('by-token', BODY, { signal });
    expect(await open('plain').get('by-key', { signal })).toEqual(BODY);
    expect(await openWithHmac('plain').get('by-token', { signal })).toEqual(BODY);
  });

  test('do not replace an object that another writer creates during a multipart upload', async () => {
    await google.createBucket('raced');
    const rival = new PutObjectCommand({ Bucket: 'raced', Key: 'backups/data', Body: BODY });
    const accepted = vi.waitUntil(() => writes().length > 1, 30_000).then(async () => void (await google.gateway.client.send(rival)));
    const store = open('raced');
    const uploading = store.upload('data', largeSpool(), { signal, accepted });
    await expect(uploading).rejects.toMatchObject({ code: 'object-exists' });
    expect(await store.get('data', { signal })).toEqual(BODY);
  });
});

describe('tokens', () => {
  const impersonationUrl = `https://iamcredentials.googleapis.com/v1/projects/-/serviceAccounts/${ACCOUNT}:generateAccessToken`;
  const login = (token = REFRESH_TOKEN) => ({ type: 'authorized_user', client_id: 'id', client_secret: 'hidden', refresh_token: token });
  const federation = () => ({
    type: 'external_account',
    audience: '//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/pool/providers/cluster',
    subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
    token_url: 'https://sts.googleapis.com/v1/token',
    credential_source: { file: google.writeFile('subject-token', SUBJECT_TOKEN) },
  });
  const useFile = (content: string | Buffer | object): void => {
    vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', google.writeFile('credentials.json', content));
  };

  test.each<[string, () => object, string[]]>([
    ['a service account key', () => google.tokens.serviceAccountKey, ['key']],
    ['a login', login, ['login']],
    ['federation', federation, ['federation']],
    [
      'federation with a service account',
      () => ({ ...federation(), service_account_impersonation_url: impersonationUrl }),
      ['federation', 'impersonation'],
    ],
    [
      'impersonation',
      () => ({ type: 'impersonated_service_account', source_credentials: login(), service_account_impersonation_url: impersonationUrl }),
      ['login', 'impersonation'],
    ],
  ])("of %s come through the store's proxy, with its CA, and without a warning", async (_, credentials, issued) => {
    const warn = vi.spyOn(console, 'warn');
    onTestFinished(() => warn.mockRestore());
    useFile(credentials());
    const store = open('plain', throughProxy());
    await Promise.all([store.check(0, { signal }), store.check(0, { signal })]);
    await store.check(0, { signal });
    expect(google.tokens.issued).toEqual(issued);
    expect(warn).not.toHaveBeenCalled();
  });

  test('of the metadata server never pass a proxy', async () => {
    vi.stubEnv('HTTPS_PROXY', google.url);
    vi.stubEnv('HTTP_PROXY', 'http://127.0.0.1:1');
    await open('plain', { endpoint: undefined, caFile: google.caFile }).check(0, { signal });
    expect([google.tokens.issued, google.tunnels]).toEqual([['metadata'], ['storage.googleapis.com:443']]);
  });

  test('come from the option first, then from the variable, then from the login of gcloud', async () => {
    const check = (changes = {}) => open('plain', { ...throughProxy(), ...changes }).check(0, { signal });
    const file = google.writeFile('application_default_credentials.json', { ...login(), quota_project_id: 'payer' });
    onTestFinished(() => rmSync(file));
    await check();
    expect(google.api.requests[0]!.headers['x-goog-user-project']).toBe('payer');
    // PowerShell writes UTF-16.
    useFile(Buffer.from(`\uFEFF${JSON.stringify(federation())}\r\n`, 'utf16le'));
    await check();
    await check({ credentials: secret(JSON.stringify(google.tokens.serviceAccountKey)) });
    expect(google.tokens.issued).toEqual(['login', 'federation', 'key']);
  });

  test('follow a replaced file', async () => {
    useFile(login());
    const store = open('plain', throughProxy());
    await store.check(0, { signal });
    useFile(federation());
    await store.check(0, { signal });
    expect(google.tokens.issued).toEqual(['login', 'federation']);
  });

  test('are renewed before they expire', async () => {
    google.tokens.lifetimeSeconds = 200;
    const store = open('plain');
    await store.check(0, { signal });
    await store.check(0, { signal });
    expect(new Set(google.api.requests.map(({ headers }) => headers.authorization)).size).toBe(2);
    expect(google.api.requests).toHaveLength(2);
  });

  test('that expire during an upload are renewed, and the upload continues', async () => {
    const expireAt = new Set(['2', 'completion']);
    await google.createBucket('expiring', {
      intercept({ method, query }) {
        const step = method === 'POST' && query.has('uploadId') ? 'completion' : query.get('partNumber');
        if (expireAt.delete(step ?? '')) google.tokens.valid.clear();
        return undefined;
      },
    });
    const store = open('expiring', { retries: 0 });
    await upload(store, 'long');
    expect(expireAt.size).toBe(0);
    expect(writes().filter(({ query }) => query.has('uploads'))).toHaveLength(1);
    expect((await store.get('long', { signal })).equals(LARGE)).toBe(true);
  });

  test('are requested again while the metadata server of a new pod is not ready', async () => {
    google.tokens.faults.push(...Array.from({ length: 4 }, () => ({ status: 503, body: 'not ready' })));
    await open('plain', { retries: 4 }).check(0, { signal });
    expect(google.tokens.faults).toEqual([]);
  });

  test.each<[string, () => void, string, RegExp, string]>([
    [
      'an expired login',
      () => useFile(login('hidden')),
      'store-denied',
      /invalid_grant \(400\): The grant has/,
      'application-default login',
    ],
    ['a file that is no JSON', () => useFile('{"private_key": hidden'), 'config-invalid', /GOOGLE_APPLICATION_CREDENTIALS.*JSON/, ''],
    ['JSON instead of a path', () => vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', '{hidden'), 'config-invalid', /JSON/, ''],
    ['a missing file', () => vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', '/none.json'), 'config-invalid', /\/none\.json/, ''],
    [
      'a missing subject token',
      () => useFile({ ...federation(), credential_source: { file: '/none' } }),
      'store-denied',
      /\/none/,
      'credential_source',
    ],
    [
      'a pod without a binding',
      () => google.tokens.faults.push(...Array.from({ length: 3 }, () => ({ status: 403, body: 'Unable to generate access token' }))),
      'store-denied',
      /the metadata server: .*403.*Unable to generate/,
      'roles/iam.workloadIdentityUser',
    ],
    ['no source', () => vi.stubEnv('METADATA_SERVER_DETECTION', 'none'), 'store-denied', /no Google credentials/, '--gs-credentials-file'],
  ])('are missing with %s, and the error names the cause but no secret', async (_, prepare, code, message, hint) => {
    prepare();
    const error = await failureOf(open('plain', throughProxy()));
    expect({ code: error.code, message: error.message, hint: error.hint ?? '' }).toEqual({
      code,
      message: expect.stringMatching(message),
      hint: expect.stringContaining(hint),
    });
    expect(inspect(error, { depth: 9 })).not.toContain('hidden');
    expect(google.api.requests).toEqual([]);
  });

  describe.each(['storage', 'oauth2', 'sts'])('with a proxy before %s.googleapis.com', (service) => {
    const host = `${service}.googleapis.com`;
    beforeEach(() => useFile(service === 'sts' ? federation() : login()));

    test('survive a 503', async () => {
      google.tunnelFaults.set(host, [503, 503, 503]);
      await open('plain', { ...throughProxy(), retries: 3 }).check(0, { signal });
      expect(google.tunnelFaults.get(host)).toEqual([]);
    });

    test('name the proxy and the host after a 403', async () => {
      google.tunnelFaults.set(host, [403, 403, 403]);
      expect(await failureOf(open('plain', throughProxy()))).toMatchObject({
        code: 'store-unavailable',
        message: expect.stringContaining(`the proxy ${google.url} did not connect to ${host}: 403`),
        hint: expect.stringContaining(`allow CONNECT to ${host}:443`),
      });
    });
  });

  test('are not taken from a login page', async () => {
    useFile(login());
    const page = { status: 200, headers: { 'content-type': 'text/html' }, body: '<html><title>Sign in</title></html>' };
    google.tokens.faults.push(page, page, page);
    expect(await failureOf(open('plain', throughProxy()))).toMatchObject({
      message: expect.stringMatching(/proxy.*oauth2\.googleapis\.com.*Sign in/),
      hint: expect.stringContaining('login page'),
    });
    expect(google.api.requests).toEqual([]);
  });
});

describe.each([
  ['a token', 'token', open],
  ['an HMAC key', 'hmac', openWithHmac],
])('with %s', (_, name, openBucket) => {
  test('a held object is kept, which is no failure', async () => {
    await google.createBucket(`held-${name}`, { held: 'held' });
    const store = openBucket(`held-${name}`);
    await store.put('held', BODY, { signal });
    expect(await store.delete('held', { signal })).toEqual({
      outcome: 'kept',
      until: undefined,
      reason: expect.stringContaining('Temporary hold'),
    });
  });

  test('the lifecycle rules show when objects expire, or else the objects do', async () => {
    const state = await google.createBucket(`expires-${name}`, { lifecycle: rule('<Age>30</Age><MatchesPrefix>backups/</MatchesPrefix>') });
    await openBucket(`expires-${name}`).put('one', BODY, { signal });
    const expiry = () => openBucket(`expires-${name}`).readExpiry!([{ key: 'one', size: 7 }], { signal });
    expect(await expiry()).toEqual({ afterMs: 30 * DAY_MS });
    state.denied = ['storage.buckets.get'];
    state.objectHeaders = { 'x-goog-expiration': new Date(Date.now() + 20 * DAY_MS).toUTCString() };
    expect(await expiry()).toEqual({ afterMs: 20 * DAY_MS });
  });

  test('the original of an overwritten or deleted object is read by its generation', async () => {
    await google.createBucket(`versioned-${name}`);
    await keepVersions(google.gateway, `versioned-${name}`);
    const store = openBucket(`versioned-${name}`);
    for (const key of ['c/deleted', 'c/overwritten']) await store.put(key, BODY, { signal });
    await store.delete('c/deleted', { signal });
    await google.gateway.client.send(
      new PutObjectCommand({ Bucket: `versioned-${name}`, Key: 'backups/c/overwritten', Body: 'forged content' }),
    );
    for (const key of ['c/deleted', 'c/overwritten']) expect(await withHiddenObjects(store).get(key, { signal })).toEqual(BODY);

    const [deleted] = await Array.fromAsync(store.versions!.list('c/', { signal }));
    expect(await store.versions!.isLocked(deleted!, { signal })).toBe(false);
    google.api.buckets.set(`versioned-${name}`, {
      objectHeaders: { 'x-goog-object-lock-mode': 'GOVERNANCE', 'x-goog-object-lock-retain-until-date': '2999-01-01T00:00:00Z' },
    });
    expect(await store.versions!.isLocked(deleted!, { signal })).toBe(true);
  });

  test("denials name Google's details, permissions and roles", async () => {
    const state = await google.createBucket(`denied-${name}`, { denied: ['storage.objects.delete', 'storage.buckets.get'] });
    const store = openBucket(`denied-${name}`);
    await store.put('one', BODY, { signal });
    const refusal = await store.delete('one', { signal });
    expect(refusal).toMatchObject({ outcome: 'kept', isDenied: true, reason: expect.stringContaining(`${ACCOUNT} does not have`) });
    expect(store.remarks).toEqual([{ code: 'object-lock-unknown', message: expect.stringContaining('storage.buckets.get') }]);
    state.denied = ['storage.objects.list'];
    const { code, message, hint } = await failureOf(store);
    expect([code, message, hint]).toEqual([
      'store-denied',
      expect.stringContaining('does not have storage.objects.list'),
      expect.stringContaining('roles/storage.objectUser'),
    ]);
    expect(JSON.stringify([refusal, store.remarks, hint])).not.toMatch(/s3:[A-Z]|AWS/);
  });
});

test.each([
  [googleError(403, 'AccessDenied', 'Access denied.', 'Provided scope(s) are not authorized'), 'access scope'],
  [googleError(403, 'AccessDenied', 'Access denied.', 'Permission denied on Cloud KMS key.'), 'cryptoKeyEncrypterDecrypter'],
  [googleError(403, 'SecurityPolicyViolated', 'Request violates VPC Service Controls.'), 'perimeter'],
  [googleError(400, 'UserProjectMissing', 'Bucket is a requester pays bucket.'), 'GOOGLE_CLOUD_QUOTA_PROJECT'],
  [googleError(401, 'AuthenticationRequired', 'Authentication required.'), 'rejects even a new token'],
  [googleError(404, 'NoSuchBucket', 'The specified bucket does not exist.'), 'create the bucket'],
])('error %# has a hint about its cause', async (reply, hint) => {
  google.api.buckets.set('failing', { intercept: () => reply });
  expect((await failureOf(open('failing'))).hint).toContain(hint);
});

describe('the settings of a bucket', () => {
  const facts = (bucket: string) => queryBucket(google.storeConfig(bucket), { logger: silentLogger, signal });

  test('keep a deletion from hiding a protected object', async () => {
    const state = await google.createBucket('retained', { retentionSeconds: 3600 });
    await keepVersions(google.gateway, 'retained');
    const store = open('retained');
    await store.put('one', BODY, { signal });
    expect(await store.delete('one', { signal })).toMatchObject({ outcome: 'kept', until: expect.any(Date) });
    expect(store.remarks).toEqual([{ code: 'old-versions-stay', message: expect.stringContaining('daysSinceNoncurrentTime') }]);
    expect(await facts('retained')).toEqual({ versions: 'kept', lock: 'on', hasDefaultHold: false, gaps: [] });

    delete state.retentionSeconds;
    state.lifecycle = rule('<DaysSinceNoncurrentTime>7</DaysSinceNoncurrentTime>');
    expect(await facts('retained')).toEqual({ versions: 'removed', lock: 'off', hasDefaultHold: false, gaps: [] });
    state.objectHeaders = { 'x-goog-object-lock-mode': 'COMPLIANCE', 'x-goog-object-lock-retain-until-date': '2999-04-12T23:20:50.52Z' };
    expect(await open('retained').delete('one', { signal })).toMatchObject({ until: new Date('2999-04-12T23:20:50.52Z') });
  });

  test('that a proxy hides are unknown, which stops deletions only with versioning', async () => {
    const page = { status: 403, headers: { 'content-type': 'text/html' }, body: '<html>Blocked</html>' };
    await google.createBucket('filtered', { intercept: ({ query }) => (query.has('fields') ? page : undefined) });
    for (const key of ['one', 'two']) await open('filtered').put(key, BODY, { signal });
    expect(await facts('filtered')).toMatchObject({ lock: 'unknown', gaps: [expect.stringContaining('proxy')] });
    expect(await open('filtered').delete('one', { signal })).toEqual({ outcome: 'deleted' });
    await keepVersions(google.gateway, 'filtered');
    await expect(open('filtered').delete('two', { signal })).rejects.toThrow(/retention policy.*proxy/);
  });

  test('are unknown at an endpoint without the JSON API', async () => {
    const missing = googleError(404, 'NoSuchBucket', 'The specified bucket does not exist.');
    await google.createBucket('xml-only', { intercept: ({ query }) => (query.has('fields') ? missing : undefined) });
    await keepVersions(google.gateway, 'xml-only');
    await open('xml-only').put('one', BODY, { signal });
    await expect(open('xml-only').delete('one', { signal })).rejects.toThrow('does not report the retention policy');
  });

  test("show an HMAC key whether old versions are removed, and the advice is in Google's format", async () => {
    const state = await google.createBucket('old');
    await keepVersions(google.gateway, 'old');
    async function advice(): Promise<string[]> {
      const store = openWithHmac('old');
      await store.put('one', BODY, { signal });
      await store.delete('one', { signal });
      const findings = evaluateVersioning(hmacConfig('old'), await queryBucket(hmacConfig('old'), { logger: silentLogger, signal }));
      return [...store.remarks!, ...findings].map((each) => JSON.stringify(each));
    }
    const newRule = expect.stringContaining('daysSinceNoncurrentTime');
    expect(await advice()).toEqual([newRule, newRule]);
    state.lifecycle = rule('<DaysSinceNoncurrentTime>7</DaysSinceNoncurrentTime>');
    expect(await advice()).toEqual([]);
  });

  test("are read in Google's format if only the environment names the endpoint", async () => {
    await google.createBucket('ambient', { lifecycle: rule('<Age>30</Age>') });
    vi.stubEnv('AWS_ENDPOINT_URL_S3', 'https://storage.googleapis.com');
    const store = openConfig({ ...hmacConfig('ambient'), endpoint: undefined });
    expect(await store.readExpiry!([{ key: 'one', size: 7 }], { signal })).toEqual({ afterMs: 30 * DAY_MS });
  });
});
