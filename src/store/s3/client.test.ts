import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ListObjectsV2Command } from '@aws-sdk/client-s3';
import { afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { allowOnlyLoopback } from '../../../test/support/network/only-loopback.ts';
import { loadConfig } from '../../config/load/load.ts';
import type { S3StoreConfig } from '../../config/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { createClients } from './client.ts';
import { readSharedSettings } from './shared-settings.ts';
import { openS3Store } from './store.ts';

const { signal } = new AbortController();
const KEYS = 'aws_access_key_id = a\naws_secret_access_key = b\n';

let directory: string;
beforeAll(allowOnlyLoopback);
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'profile-'));
  for (const name of Object.keys(process.env)) if (/^AWS_|_proxy$/i.test(name)) vi.stubEnv(name, undefined);
  vi.stubEnv('HOME', directory);
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
  vi.stubEnv('AWS_CONFIG_FILE', join(directory, 'config'));
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(directory, 'credentials'));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true });
});

const writeProfiles = (text: string): void => writeFileSync(join(directory, 'config'), text);
const storeWith = (flags: Readonly<Record<string, string>> = {}): S3StoreConfig =>
  Object.values(loadConfig({ flags: { from: ['s3://bucket'], ...flags }, env: {} }).config.stores)[0] as S3StoreConfig;

test('the region and the endpoint come from environment variables, then from the profile', async () => {
  expect(await readSharedSettings(undefined, {})).toMatchObject({ region: undefined, endpoint: undefined });
  writeProfiles(
    '[default]\nregion = eu-west-1\n[profile backups]\nregion = eu-central-1\nservices = ceph\n[services ceph]\ns3 =\n  endpoint_url = https://ceph.example.org\n',
  );
  const ceph = { region: 'eu-central-1', endpoint: 'https://ceph.example.org' };
  expect(await readSharedSettings(undefined, {})).toMatchObject({ region: 'eu-west-1', endpoint: undefined });
  expect(await readSharedSettings('backups', {})).toMatchObject(ceph);
  expect(await readSharedSettings(undefined, { AWS_DEFAULT_PROFILE: 'backups' })).toMatchObject(ceph);
  const env = { AWS_REGION: 'us-east-2', AWS_ENDPOINT_URL: 'https://all.example.org', AWS_ENDPOINT_URL_S3: 'https://s3.example.org' };
  expect(await readSharedSettings('backups', env)).toMatchObject({ region: 'us-east-2', endpoint: 'https://s3.example.org' });
  expect(await readSharedSettings('backups', { ...env, AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'True' })).toMatchObject({
    endpoint: undefined,
  });
});

test.each<[string, string, Record<string, string>?]>([
  ['use_fips_endpoint = true', 'bucket.s3-fips.us-east-1.amazonaws.com/'],
  ['use_dualstack_endpoint = True', 'bucket.s3.dualstack.us-east-1.amazonaws.com/'],
  ['s3 =\n  use_dualstack_endpoint = true', 'bucket.s3.dualstack.us-east-1.amazonaws.com/'],
  ['s3 =\n  use_accelerate_endpoint = true', 'bucket.s3-accelerate.amazonaws.com/'],
  ['s3 =\n  addressing_style = path', 's3.us-east-1.amazonaws.com/bucket/'],
  ['use_fips_endpoint = true\nuse_dualstack_endpoint = true', 's3.test/bucket/', { s3Endpoint: 'https://s3.test' }],
  ['endpoint_url = https://s3.test', 's3.test/bucket/'],
  ['endpoint_url = https://s3.test', 'bucket.s3.test/', { s3PathStyle: 'false' }],
  ['endpoint_url = https://s3.test\ns3 =\n  addressing_style = virtual', 'bucket.s3.test/'],
  ['s3 =\n  addressing_style = virtual', 's3.test/bucket/', { s3Endpoint: 'https://s3.test', s3PathStyle: 'true' }],
])('with %j in the profile, requests go to %s', async (settings, address, flags) => {
  writeProfiles(`[default]\n${KEYS}${settings}\n`);
  const clients = createClients(storeWith(flags));
  onTestFinished(() => clients.close());
  const { client } = await clients.current();
  // The request is never sent.
  client.middlewareStack.add(
    () =>
      ({ request }) =>
        Promise.reject(request),
    { step: 'finalizeRequest' },
  );
  const { hostname, path } = (await client
    .send(new ListObjectsV2Command({ Bucket: 'bucket' }))
    .catch((request: unknown) => request)) as Record<string, string>;
  expect(`${hostname}${path}`).toBe(address);
});

describe('a failure to get credentials', () => {
  /** One server is STS and the bucket. STS responds with the given errors, and then with credentials. */
  async function check(errors: readonly (readonly [status: number, code: string])[] = []): Promise<unknown> {
    const left = [...errors];
    const server = createServer((request, response) => {
      if (request.method === 'GET') return void response.end('<ListBucketResult></ListBucketResult>');
      const [status, code] = left.shift() ?? [200];
      const keys = '<AccessKeyId>a</AccessKeyId><SecretAccessKey>b</SecretAccessKey><SessionToken>c</SessionToken>';
      const granted = `<R><AssumeRoleWithWebIdentityResult><Credentials>${keys}</Credentials></AssumeRoleWithWebIdentityResult></R>`;
      response.writeHead(status).end(code === undefined ? granted : `<ErrorResponse><Error><Code>${code}</Code></Error></ErrorResponse>`);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    vi.stubEnv('AWS_ENDPOINT_URL', `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    const store = openS3Store(storeWith(), { logger: silentLogger, tuning: { initialBackoffMs: 1 } });
    try {
      return await store.check(0, { signal }).catch((error: unknown) => error);
    } finally {
      await store.close();
      server.closeAllConnections();
      server.close();
    }
  }
  const denied = (message: RegExp, hint: string): object => ({
    code: 'store-denied',
    message: expect.stringMatching(message),
    hint: expect.stringContaining(hint),
  });

  test('names the role that STS refuses, and is retried while STS is unavailable', async () => {
    writeFileSync(join(directory, 'token'), 't');
    vi.stubEnv('AWS_WEB_IDENTITY_TOKEN_FILE', join(directory, 'token'));
    vi.stubEnv('AWS_ROLE_ARN', 'arn:aws:iam::111122223333:role/backups');
    expect(await check(Array.from({ length: 3 }, () => [403, 'AccessDenied']))).toMatchObject(
      denied(/role\/backups: AccessDenied/, 'trust policy'),
    );
    expect(
      await check([
        [503, 'ServiceUnavailable'],
        [400, 'Throttling'],
        [400, 'IDPCommunicationError'],
        [500, 'InternalFailure'],
      ]),
    ).toBeUndefined();
  });

  test('says that there are none, or that the profile does not exist', async () => {
    expect(await check()).toMatchObject(denied(/cannot get credentials from the environment/, 'AWS_ACCESS_KEY_ID'));
    vi.stubEnv('AWS_PROFILE', 'mistyped');
    expect(await check()).toMatchObject(denied(/profile mistyped, which does not exist/, 'correct AWS_PROFILE'));
  });

  test('gives the login command for an SSO session', async () => {
    writeProfiles('[default]\nsso_start_url = https://sso.test\nsso_region = us-east-1\nsso_account_id = 1\nsso_role_name = r\n');
    expect(await check()).toMatchObject(denied(/SSO session of profile default/, 'aws sso login --profile default'));
  });

  test('does not quote a credential process', async () => {
    writeProfiles('[default]\ncredential_process = false --password hunter2\n');
    expect(await check()).toMatchObject(denied(/^(?!.*hunter2).*credential_process returned no credentials/, 'credential_process'));
  });
});

test('a CA bundle that cannot be read is reported with its setting', async () => {
  writeProfiles(`[default]\n${KEYS}ca_bundle = ~/missing.pem\n`);
  await expect(createClients(storeWith()).current()).rejects.toMatchObject({
    code: 'config-invalid',
    message: expect.stringContaining(`ca_bundle of profile default ${directory}/missing.pem`),
  });
});
