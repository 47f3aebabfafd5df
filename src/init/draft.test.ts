import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import type { Environment, Flags } from '../config/load/given-values.ts';
import { addStoreAccess, readDraft, type Draft } from './draft.ts';
import { addEncryption } from './encryption.ts';
import { addNetworkAccess, type ServiceAccess } from './network.ts';
import type { UnitEnvironment } from './unit-environment.ts';
import { environmentFileOf } from './units.ts';

const ACCOUNT_KEY = Buffer.alloc(64, 7).toString('base64');

let directory: string;
beforeEach(() => {
  const own = (directory = temporaryDirectory('init'));
  vi.stubEnv('AWS_CONFIG_FILE', join(own, 'aws'));
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(own, 'aws-credentials'));
  return () => {
    vi.unstubAllEnvs();
    removeDirectory(own);
  };
});

function file(name: string, content: string): string {
  writeFileSync(join(directory, name), content, { mode: 0o600 });
  return join(directory, name);
}

async function draftOf(flags: Flags, env: Environment = {}, saved?: UnitEnvironment): Promise<ServiceAccess & { draft: Draft }> {
  const { draft, given } = readDraft(join(directory, 'config.yaml'), { cluster: 'main', to: '/srv/backups', ...flags }, env);
  const stores = await addStoreAccess(draft, Object.values(given.config.stores), env);
  return { draft, ...(await addNetworkAccess(draft, stores, env, saved)) };
}

test('flags and environment variables become options that load with the same values', async () => {
  const flags = { schedule: '*/5 * * * *', keepWithin: '3d', maxRate: '10MiB', quotaShare: '70%', discover: false, logLevel: 'debug' };
  const { draft } = await draftOf({ ...flags, cacert: file('ca', ''), httpListen: 'off' }, { ETCDCTL_ENDPOINTS: 'a:2379,b:2379' });
  const { config } = draft.load();
  expect(config).toMatchObject({ log: { level: 'info' }, http: { listen: undefined } });
  expect(config.clusters['main']).toMatchObject({
    endpoints: ['https://a:2379', 'https://b:2379'],
    discover: false,
    backup: { schedule: { cron: '*/5 * * * *' }, maxRate: 10 * 2 ** 20 },
    retention: { keepWithinMs: 3 * 86_400_000 },
    maintenance: { quotaShare: 0.7 },
  });
  expect(draft.render()).toContain('caFile: credential:etcd-ca.crt');
});

test('secrets become credentials', async () => {
  const { draft } = await draftOf(
    { notifySlackUrlFile: file('slack', 'https://hooks.example.org/hidden\n') },
    { ETCDCTL_USER: 'root:hidden' },
  );
  expect([...draft.secrets.keys()].toSorted()).toEqual(['etcd-password', 'notify-slack-url']);
  expect(draft.render()).not.toContain('hidden');
  expect(draft.load().config.clusters['main']!.password!.read()).toBe('hidden');
});

test('an identity that cannot decrypt the backups is refused', async () => {
  const { generateIdentity, identityToRecipient } = await import('age-encryption');
  const { draft } = await draftOf({ identityFile: file('identity', await generateIdentity()) });
  await expect(addEncryption(draft, [await identityToRecipient(await generateIdentity())])).rejects.toMatchObject({ code: 'usage' });
});

describe('access to an object store', () => {
  const keys = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'hidden' };

  test('moves from the AWS environment variables to the service', async () => {
    const proxy = { HTTPS_PROXY: 'http://user:a$"b@proxy.example.org' };
    const { draft, environment } = await draftOf({ to: 's3://bucket/a' }, { ...keys, ...proxy, AWS_REGION: 'eu-west-1' });
    expect(draft.load().config.stores['s3']).toMatchObject({ bucket: 'bucket', prefix: 'a', region: 'eu-west-1' });
    expect(Object.fromEntries(draft.secrets)).toEqual({ 's3-access-key-id': 'id', 's3-secret-access-key': 'hidden' });
    expect(environmentFileOf(environment)).toContain('HTTPS_PROXY="http://user:a\\$\\"b@proxy.example.org"\n');
  });

  test('comes from the named profile, which the service does not need', async () => {
    file('aws', '[profile other]\naws_access_key_id = own\naws_secret_access_key = secret\n');
    const { draft } = await draftOf({ to: 's3://bucket', s3Profile: 'other' }, keys);
    expect(draft.secrets.get('s3-access-key-id')).toBe('own');
    expect(draft.render()).not.toContain('profile');
  });

  test('is refused if it expires with the session', async () => {
    await expect(draftOf({ to: 's3://bucket' }, { ...keys, AWS_SESSION_TOKEN: 'token' })).rejects.toMatchObject({ code: 'refused' });
    file('aws', '[default]\nsso_session = work\n');
    await expect(draftOf({ to: 's3://bucket' })).rejects.toThrow('sso_session in the AWS profile default');
  });

  test.each([
    { AZURE_STORAGE_ACCOUNT: 'acme', AZURE_STORAGE_KEY: ACCOUNT_KEY },
    { AZURE_STORAGE_CONNECTION_STRING: `AccountName=acme;AccountKey=${ACCOUNT_KEY}` },
  ])('moves from the Azure environment variables to the service: %#', async (env) => {
    const { draft } = await draftOf({ to: 'azure://backups' }, env);
    expect(draft.load().config.stores['azure']).toMatchObject({ account: 'acme', endpoint: undefined });
    expect(Object.fromEntries(draft.secrets)).toEqual({ 'azure-account-key': ACCOUNT_KEY });
  });

  test('to Google needs no secret on a VM', async () => {
    const { draft, environment } = await draftOf({ to: 'gs://backups/etcd' }, { GCE_METADATA_HOST: '127.0.0.1:1' });
    expect(draft.load().config.stores['gs']).toMatchObject({ type: 'gs', bucket: 'backups', prefix: 'etcd' });
    expect([draft.secrets.size, environment]).toEqual([0, { GCE_METADATA_HOST: '127.0.0.1:1' }]);
  });

  test('to Google moves from a file to the service, which may read the token of federation', async () => {
    const text = JSON.stringify({ type: 'external_account', credential_source: { file: '/run/oidc/token' } });
    const { draft, reads } = await draftOf({ to: 'gs://backups' }, { GOOGLE_APPLICATION_CREDENTIALS: file('google.json', text) });
    expect(draft.load().config.stores['gs']).toMatchObject({ credentials: { origin: 'credential gs-credentials' } });
    expect([draft.secrets.get('gs-credentials'), reads]).toEqual([text, ['/run/oidc/token']]);
  });

  test.each([{ type: 'authorized_user' }, { type: 'impersonated_service_account', source_credentials: { type: 'authorized_user' } }])(
    'to Google is refused with user credentials: $type',
    async (login) => {
      file('application_default_credentials.json', JSON.stringify(login));
      await expect(draftOf({ to: 'gs://backups' }, { CLOUDSDK_CONFIG: directory })).rejects.toMatchObject({ code: 'refused' });
    },
  );

  test('with a SAS token names its expiry', async () => {
    const env = { AZURE_STORAGE_ACCOUNT: 'acme', AZURE_STORAGE_SAS_TOKEN: 'sv=1&se=2031-01-02&sig=x' };
    expect((await draftOf({ to: 'azure://backups' }, env)).warnings).toEqual([expect.stringContaining('2031-01-02')]);
  });
});

describe('the proxy and the CAs', () => {
  const proxy = { HTTPS_PROXY: 'http://proxy.example.org' };
  const savedWith = (variables: Record<string, string>): UnitEnvironment => ({
    inside: variables,
    outside: variables,
    credentials: new Map(),
    files: [],
  });

  test('reach a service that has only a directory, because receivers need them', async () => {
    expect((await draftOf({}, proxy)).environment).toEqual(proxy);
  });

  test('are named with the way to remove them, by each run, and without the password', async () => {
    const variables = { https_proxy: 'http://user:p@ss/word@proxy.example.org:3128' };
    const warning = expect.stringMatching(/\(https_proxy=http:\/\/proxy.example.org:3128\).*run `sed /);
    expect((await draftOf({}, variables)).warnings).toEqual([warning]);
    expect((await draftOf({}, {}, savedWith(variables))).warnings).toEqual([warning]);
  });

  test('include a file that only root can read, as a credential', async () => {
    const path = file('company.pem', 'CA');
    const { draft, environment, credentialVariables } = await draftOf({}, { REQUESTS_CA_BUNDLE: path });
    expect(environment).toEqual({});
    expect(draft.files.get(credentialVariables['REQUESTS_CA_BUNDLE']!)).toBe(path);
  });

  test('stay as they were saved if init runs again without them', async () => {
    const variables = { ...proxy, NODE_EXTRA_CA_CERTS: file('company.pem', 'CA') };
    expect((await draftOf({}, {}, savedWith(variables))).environment).toEqual(variables);
  });

  test('do not change the drop-in of an earlier run, which init would refuse', async () => {
    const { environment, warnings } = await draftOf({}, proxy, savedWith({}));
    expect(environment).toEqual({});
    expect(warnings).toEqual([expect.stringContaining('lacks HTTPS_PROXY')]);
  });
});

test('init refuses 6m, and writes 6min so that it stays unambiguous', () => {
  const draftWith = (keepWithin: string): Draft =>
    readDraft(join(directory, 'config.yaml'), { endpoints: '127.0.0.1:2379', to: directory, cluster: 'main', keepWithin }, {}).draft;
  expect(() => draftWith('6m')).toThrow(/--keep-within.*write 6mo for months, or 6min for minutes/);
  expect(draftWith('6min').render()).toContain('keepWithin: 6min');
});
