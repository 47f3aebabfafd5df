import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { createServer } from 'node:https';
import { connect, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ContainerSASPermissions, generateBlobSASQueryParameters, StorageSharedKeyCredential } from '@azure/storage-blob';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { AzureStoreConfig, Secret } from '../../../src/config/types.ts';
import { openAzureStore } from '../../../src/store/azure/store.ts';
import type { Store } from '../../../src/store/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { startAzurite, type Azurite } from '../../support/stores/azurite.ts';
import { createCa, writeCertificates, type IssueOptions, type TestCertificates } from '../../support/network/certificates.ts';
import { startEntra, type Entra } from '../../support/stores/entra.ts';
import { allowOnlyLoopback } from '../../support/network/only-loopback.ts';
import { runWarden } from '../../support/run-warden.ts';

const CONTAINER = 'logins';
const { signal } = new AbortController();
let directory: string;
let certificates: TestCertificates;
let azurite: Azurite;
let entra: Entra;

beforeAll(allowOnlyLoopback);

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'azure-login-'));
  certificates = writeCertificates(directory);
  const { certificate, key } = certificates.authority.issue({ commonName: 'entra', names: ['127.0.0.1'] });
  [azurite, entra] = await Promise.all([startAzurite({ tls: certificates.tls }), startEntra({ cert: certificate, key })]);
  await azurite.createContainer(CONTAINER);
});
afterEach(() => vi.unstubAllEnvs());
afterAll(async () => {
  await Promise.all([azurite?.stop(), entra?.[Symbol.asyncDispose]()]);
  rmSync(directory, { recursive: true, force: true });
});

function open(changes: Partial<AzureStoreConfig>): Store {
  const config = azurite.storeConfig(CONTAINER, '', { accountKey: undefined, retries: 0, ...changes });
  const store = openAzureStore(config, { logger: silentLogger });
  onTestFinished(() => store.close());
  return store;
}

const secret = (text: string): Secret => ({ origin: 'file /etc/secret', read: () => text });

async function expectUsable(store: Store): Promise<void> {
  await store.check(0, { signal });
  await store.put('tried', Buffer.from('x'), { signal });
  expect((await store.get('tried', { signal })).toString()).toBe('x');
  expect(await store.delete('tried', { signal })).toEqual({ outcome: 'deleted' });
}

function sas(from: number, to: number, permissions = 'rcwdl'): string {
  const values = {
    containerName: CONTAINER,
    permissions: ContainerSASPermissions.parse(permissions),
    startsOn: new Date(Date.now() + from * 60_000),
    expiresOn: new Date(Date.now() + to * 60_000),
  };
  return generateBlobSASQueryParameters(values, new StorageSharedKeyCredential(azurite.account, azurite.key)).toString();
}

describe('a key', () => {
  test('works in a connection string in any letter case, even without a separate endpoint', async () => {
    const spelled = `"DEFAULTENDPOINTSPROTOCOL=https; accountname=${azurite.account};AccountKey=${azurite.key};blobendpoint=${azurite.endpoint}/;"\n`;
    await expectUsable(open({ endpoint: undefined, connectionString: secret(spelled) }));
    vi.stubEnv('AZURE_STORAGE_CONNECTION_STRING', spelled);
    await expectUsable(open({ endpoint: undefined }));
  });

  test('is re-read after it changed, and a wrong key is not retried', async () => {
    let key = Buffer.alloc(64, 'old').toString('base64');
    const store = open({ accountKey: { origin: 'test', read: () => key } });
    const refused = await store.check(0, { signal }).catch((error: unknown) => error);
    expect(refused).toMatchObject({ code: 'store-denied', hint: expect.stringContaining('check the key') });
    ({ key } = azurite);
    await store.check(0, { signal });
  });
});

describe('a SAS token', () => {
  test('works with the leading question mark from the portal, and as a complete URL', async () => {
    await expectUsable(open({ sasToken: secret(`?${sas(-5, 60)}`) }));
    await expectUsable(open({ sasToken: secret(`${azurite.endpoint}/${CONTAINER}?${sas(-5, 60)}`) }));
  });

  test('that has expired or is not valid yet is reported with its time, and not revealed', async () => {
    const expired = sas(-120, -60);
    const error = await open({ sasToken: secret(expired) })
      .check(0, { signal })
      .catch((thrown: Error) => thrown);
    const expiry = new Date(new URLSearchParams(expired).get('se')!).toISOString();
    expect(error).toMatchObject({
      code: 'store-denied',
      message: `azure://${CONTAINER}: LIST failed: the SAS token expired at ${expiry}`,
      hint: expect.stringContaining('/etc/secret'),
    });
    expect(JSON.stringify(error)).not.toContain(new URLSearchParams(expired).get('sig')!);
    await expect(open({ sasToken: secret(sas(60, 120)) }).check(0, { signal })).rejects.toThrow(/valid only from 2/);
  });

  test('without write permission gets a hint that lists the required permissions', async () => {
    const store = open({ sasToken: secret(sas(-5, 60, 'rl')) });
    await store.check(0, { signal });
    await expect(store.put('x', Buffer.from('x'), { signal })).rejects.toMatchObject({
      code: 'store-denied',
      hint: expect.stringContaining('create, write'),
    });
  });
});

describe('an identity', () => {
  const TENANT = '11111111-2222-3333-4444-555555555555';

  test('of a Kubernetes workload authenticates with its service account token', async () => {
    const file = join(directory, 'token');
    writeFileSync(file, 'a-token-of-kubernetes');
    vi.stubEnv('AZURE_FEDERATED_TOKEN_FILE', file);
    vi.stubEnv('AZURE_TENANT_ID', TENANT);
    vi.stubEnv('AZURE_CLIENT_ID', 'of-the-environment');
    vi.stubEnv('AZURE_AUTHORITY_HOST', entra.authority);
    await expectUsable(open({}));
    const { path, fields } = entra.requests.at(-1)!;
    expect(path).toBe(`/${TENANT}/oauth2/v2.0/token`);
    expect(fields).toMatchObject({ client_id: 'of-the-environment', client_assertion: 'a-token-of-kubernetes' });
    await expectUsable(open({ clientId: 'of-the-store' }));
    expect(entra.requests.at(-1)!.fields['client_id']).toBe('of-the-store');
  });

  test('with a client secret works outside of Azure, and the reason for a rejection is reported', async () => {
    vi.stubEnv('AZURE_CLIENT_SECRET', 'a-secret');
    vi.stubEnv('AZURE_TENANT_ID', TENANT);
    vi.stubEnv('AZURE_CLIENT_ID', 'application');
    vi.stubEnv('AZURE_AUTHORITY_HOST', entra.authority);
    await expectUsable(open({}));
    entra.refuse({ error: 'invalid_client', error_description: 'AADSTS7000222: The provided client secret keys are expired.' });
    onTestFinished(() => entra.refuse(undefined));
    await expect(open({}).check(0, { signal })).rejects.toMatchObject({
      code: 'store-denied',
      message: expect.stringMatching(/cannot get credentials from the service principal: .*AADSTS7000222/),
      hint: expect.stringContaining('AZURE_CLIENT_SECRET'),
    });
    entra.refuse({ error: 'temporarily_unavailable', error_description: 'AADSTS90033: A transient error has occurred.' });
    await expect(open({ retries: 1 }).check(0, { signal })).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringContaining('(2 attempts)'),
    });
  });

  test('of App Service comes from the local identity endpoint, bypassing any proxy', async () => {
    vi.stubEnv('HTTP_PROXY', 'http://127.0.0.1:9');
    vi.stubEnv('IDENTITY_ENDPOINT', `${entra.identityEndpoint}/msi/token`);
    vi.stubEnv('IDENTITY_HEADER', 'header');
    await expectUsable(open({}));
    expect(entra.requests.at(-1)).toMatchObject({ path: '/msi/token', fields: { resource: expect.stringMatching(/storage\.azure\.com/) } });
    entra.refuse({ error: 'invalid_request', error_description: 'Identity not found' });
    onTestFinished(() => entra.refuse(undefined));
    await expect(open({ clientId: 'unknown' }).check(0, { signal })).rejects.toMatchObject({
      code: 'store-denied',
      message: expect.stringMatching(/no key or SAS token, and no managed identity is available on this host: .*Identity not found/),
      hint: expect.stringContaining('accountKeyFile'),
    });
  });

  test('of a virtual machine works on the command line, without any other setting', async () => {
    const env = {
      AZURE_POD_IDENTITY_AUTHORITY_HOST: entra.identityEndpoint,
      SSL_CERT_FILE: certificates.tls.caFile,
      NODE_OPTIONS: `--import=${join(import.meta.dirname, '../../support/network/only-loopback-preload.ts')}`,
    };
    const { code, stdout, stderr } = await runWarden(
      [
        'config',
        'check',
        '--connect',
        '--to',
        `azure://${CONTAINER}/tried`,
        '--azure-endpoint',
        azurite.endpoint,
        '--azure-client-id',
        'given',
      ],
      { env },
    );
    expect(code, stdout + stderr).toBe(0);
    expect(stdout).toContain('written, read, listed and deleted');
    expect(entra.requests.at(-1)).toMatchObject({
      path: expect.stringMatching(/^\/metadata\/identity\/oauth2\/token/),
      fields: { client_id: 'given' },
    });
  });
});

describe('TLS to Azure', () => {
  const DAY = 86_400_000;
  const NAMES = ['127.0.0.1', 'localhost'];

  test.each<[string, IssueOptions, boolean, RegExp, string]>([
    [
      'an expired certificate',
      { commonName: 'blob', names: NAMES, notBefore: new Date(Date.now() - 3 * DAY), notAfter: new Date(Date.now() - DAY) },
      true,
      /expired/i,
      'renew',
    ],
    [
      'a certificate for a different name',
      { commonName: 'blob', names: ['blob.example.test'] },
      true,
      /altname|does not match/i,
      'host name',
    ],
    ['an unknown CA', { commonName: 'blob', names: NAMES }, false, /unable to|self.signed/i, '--azure-cacert'],
  ])('%s is reported and not retried, and no request is sent', async (_, issue, ours, message, hint) => {
    let requests = 0;
    const { certificate: cert, key } = (ours ? certificates.authority : createCa('a foreign CA')).issue(issue);
    const server = createServer({ cert, key }, (_request, response) => {
      requests++;
      response.end();
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => {
      server.closeAllConnections();
      server.close();
    });
    const endpoint = `https://127.0.0.1:${(server.address() as AddressInfo).port}/${azurite.account}`;
    await expect(open({ endpoint, accountKey: secret(azurite.key), retries: 3 }).check(0, { signal })).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringMatching(message),
      hint: expect.stringContaining(hint),
    });
    expect(requests).toBe(0);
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
    await expectUsable(open({ accountKey: secret(azurite.key), proxy: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` }));
    expect(new Set(tunneled)).toEqual(new Set([new URL(azurite.endpoint).host]));
  });

  test('a CA file that is replaced on disk is re-read', async () => {
    const caFile = join(directory, 'rotated.crt');
    copyFileSync(certificates.untrustedCaFile, caFile);
    const store = open({ accountKey: secret(azurite.key), caFile });
    await expect(store.check(0, { signal })).rejects.toMatchObject({ code: 'store-unavailable' });
    copyFileSync(certificates.tls.caFile, caFile);
    await store.check(0, { signal });
  });
});
