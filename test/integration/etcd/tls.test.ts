// @programs etcd-3.4 etcd-3.6
import { generateKeyPairSync } from 'node:crypto';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { openCoordination } from '../../../src/etcd/coordination/coordination.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { createCa, type TestCertificates, writeCertificates } from '../../support/network/certificates.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { type FakeMember, startFakeMember } from '../../support/etcd/fake-member.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { drain } from './drain.ts';

describe('a real etcd that requires client certificates', () => {
  let directory: string;
  let certificates: TestCertificates;
  let cluster: Cluster;

  beforeAll(async () => {
    directory = temporaryDirectory('tls');
    certificates = writeCertificates(directory, { clientCertRequired: true });
    cluster = await startCluster({ minor: '3.6', tls: certificates.tls });
    await cluster.fill({ keys: 100, valueBytes: 10_000 });
  });
  afterAll(async () => {
    await cluster?.stop();
    removeDirectory(directory);
  });

  test('a certificate from the trusted CA can take a snapshot', async () => {
    await withClient(cluster.access(), async (client) => {
      expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    });
  });

  test('CA, certificate and key may use Windows encodings: UTF-16, or a byte order mark', async () => {
    const { caFile, certFile, keyFile } = cluster.access().tls!;
    for (const encoding of ['utf16le', 'utf8'] as const) {
      const saved = (path: string): string => {
        const copy = `${path}.${encoding}`;
        writeFileSync(copy, `\uFEFF${readFileSync(path, 'utf8').replaceAll('\n', '\r\n')}`, { encoding, mode: 0o600 });
        return copy;
      };
      const tls = { caFile: saved(caFile!), certFile: saved(certFile!), keyFile: saved(keyFile!) };
      await withClient(cluster.access({ tls }), async (client) => {
        expect((await client.status()).role).toBe('leader');
      });
    }
  });

  test('the lock is acquired with the same certificate', async () => {
    const coordination = openCoordination(cluster.access(), { keyPrefix: '/etcd-warden' });
    const result = await coordination.lock('a test');
    expect(result.outcome).toBe('held');
    await coordination.close();
  });

  test('an endpoint without a scheme uses https if a CA is configured', async () => {
    const access = cluster.access({ endpoints: [cluster.endpoints[0]!.replace('https://', '')] });
    await withClient(access, async (client) => {
      expect(client.endpoint).toBe(cluster.endpoints[0]);
      expect((await client.status()).role).toBe('leader');
    });
  });

  test('a missing, expired or untrusted client certificate is distinguished from other failures', async () => {
    await withClient(cluster.access({ tls: { caFile: certificates.tls.caFile } }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({
        code: 'tls-failed',
        hint: expect.stringContaining('client certificate') as string,
      });
    });
    const old = { commonName: 'root', notBefore: new Date('2020-01-01'), notAfter: new Date('2021-01-01') };
    const expired = certificates.write('expired-client', certificates.authority.issue(old));
    await withClient(cluster.access({ tls: { caFile: certificates.tls.caFile, ...expired } }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({
        code: 'tls-failed',
        message: expect.stringContaining('the client certificate has expired') as string,
      });
    });
    const untrusted = certificates.write('strange', createCa('nobody').issue({ commonName: 'root' }));
    await withClient(cluster.access({ tls: { caFile: certificates.tls.caFile, ...untrusted } }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({ code: 'tls-failed' });
    });
  });

  test.each([
    ['lacks the extended key usage clientAuth', { usages: ['serverAuth'] }, 'serverAuth is not enough'],
    ['is not valid yet', { notBefore: new Date('2048-01-01'), notAfter: new Date('2049-01-01') }, 'compare the clocks'],
  ] as const)('the error says that the client certificate %s', async (cause, options, hint) => {
    const files = certificates.write('faulty-client', certificates.authority.issue({ commonName: 'root', ...options }));
    await withClient(cluster.access({ tls: { caFile: certificates.tls.caFile, ...files } }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({
        code: 'tls-failed',
        message: expect.stringContaining(cause) as string,
        hint: expect.stringContaining(hint) as string,
      });
    });
  });

  test('https to a member without TLS, and http to a member with TLS, give a hint to change the scheme', async () => {
    await using plain = await startCluster({ minor: '3.6' });
    await withClient(cluster.access({ endpoints: [plain.endpoints[0]!.replace('http:', 'https:')] }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({ code: 'unreachable', hint: expect.stringContaining('http://') as string });
    });
    await withClient(cluster.access({ endpoints: [cluster.endpoints[0]!.replace('https:', 'http:')], tls: undefined }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({ code: 'unreachable', hint: expect.stringContaining('https://') as string });
    });
  });
});

test.each(['3.4', '3.6'] as const)(
  'etcd %s: the error explains that the common name of the client certificate is not a user',
  async (minor) => {
    const directory = temporaryDirectory('tls');
    try {
      const certificates = writeCertificates(directory, { clientCertRequired: true });
      await using cluster = await startCluster({ minor, tls: certificates.tls, auth: true });
      const pair = certificates.write('unknown', certificates.authority.issue({ commonName: 'unknown' }));
      const access = cluster.access({ user: undefined, password: undefined, tls: { caFile: certificates.tls.caFile, ...pair } });
      await withClient(access, async (client) => {
        await expect(drain(client.snapshot())).rejects.toMatchObject({
          code: 'login-failed',
          message: expect.stringContaining('does not know the user named in the client certificate') as string,
          hint: expect.stringContaining('--no-password') as string,
        });
      });
    } finally {
      removeDirectory(directory);
    }
  },
);

describe('server certificates', () => {
  let directory: string;
  let certificates: TestCertificates;
  let member: FakeMember | undefined;

  beforeEach(() => {
    directory = temporaryDirectory('tls');
    certificates = writeCertificates(directory);
  });
  afterEach(async () => {
    await member?.close();
    removeDirectory(directory);
  });

  /** Starts a fake member that presents the given server certificate. */
  async function serve(server: { certFile: string; keyFile: string }): Promise<string> {
    member = await startFakeMember({
      tls: { caFile: certificates.tls.caFile, serverCertFile: server.certFile, serverKeyFile: server.keyFile },
      snapshot: { database: Buffer.alloc(1024 * 1024) },
    });
    return member.endpoint;
  }

  test('a certificate that is only for clients is named as the cause', async () => {
    const issued = certificates.authority.issue({ commonName: 'etcd', names: ['127.0.0.1', 'localhost'], usages: ['clientAuth'] });
    await withClient(
      access(await serve(certificates.write('client-only', issued)), { caFile: certificates.tls.caFile }),
      async (client) => {
        await expect(client.status()).rejects.toMatchObject({
          code: 'tls-failed',
          message: expect.stringContaining('lacks the extended key usage serverAuth') as string,
        });
      },
    );
  });

  test('an expired certificate is rejected', async () => {
    const expired = certificates.authority.issue({
      commonName: 'etcd',
      names: ['127.0.0.1'],
      notBefore: new Date('2020-01-01'),
      notAfter: new Date('2021-01-01'),
    });
    await withClient(access(await serve(certificates.write('expired', expired)), { caFile: certificates.tls.caFile }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({
        code: 'tls-failed',
        message: expect.stringContaining('has expired') as string,
      });
      await expect(drain(client.snapshot())).rejects.toMatchObject({
        code: 'tls-failed',
        message: expect.stringContaining('has expired') as string,
      });
    });
  });

  test('a certificate for a different host name is rejected, unless serverName matches it', async () => {
    const elsewhere = certificates.authority.issue({ commonName: 'etcd', names: ['etcd.example'] });
    const endpoint = await serve(certificates.write('elsewhere', elsewhere));
    await withClient(access(endpoint, { caFile: certificates.tls.caFile }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({
        code: 'tls-failed',
        message: expect.stringContaining('a different host name') as string,
      });
    });
    await withClient(access(endpoint, { caFile: certificates.tls.caFile, serverName: 'etcd.example' }), async (client) => {
      expect((await client.status()).version).not.toBe('');
      expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    });
  });

  test('a certificate from an unknown CA is rejected, unless verification is off', async () => {
    const endpoint = await serve({ certFile: certificates.tls.serverCertFile, keyFile: certificates.tls.serverKeyFile });
    for (const tls of [{ caFile: certificates.untrustedCaFile }, undefined]) {
      await withClient(access(endpoint, tls), async (client) => {
        await expect(client.status()).rejects.toMatchObject({
          code: 'tls-failed',
          hint: expect.stringContaining('tls.caFile (--cacert)') as string,
        });
      });
    }
    await withClient(access(endpoint, { insecureSkipVerify: true }), async (client) => {
      expect((await client.status()).version).not.toBe('');
      expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    });
  });

  test('a file with only the intermediate CA is enough, as for etcdctl', async () => {
    const vault = createCa('vault', { intermediate: true });
    const issued = vault.issue({ commonName: 'etcd', names: ['127.0.0.1'] });
    const endpoint = await serve(certificates.write('chain', { ...issued, certificate: `${issued.certificate}\n${vault.certificate}` }));
    const caFile = join(directory, 'vault.crt');
    writeFileSync(caFile, vault.certificate);
    await withClient(access(endpoint, { caFile }), async (client) => {
      expect((await client.status()).version).not.toBe('');
      expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    });
  });

  test('files that are replaced at runtime take effect with the next call, including the CA', async () => {
    const endpoint = await serve({ certFile: certificates.tls.serverCertFile, keyFile: certificates.tls.serverKeyFile });
    const caFile = join(directory, 'rotating-ca.crt');
    copyFileSync(certificates.untrustedCaFile, caFile);
    await withClient(access(endpoint, { caFile }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({ code: 'tls-failed' });
      copyFileSync(certificates.tls.caFile, caFile);
      expect((await client.status()).version).not.toBe('');
      expect(await drain(client.snapshot())).toMatchObject({ intact: true });
      copyFileSync(certificates.untrustedCaFile, caFile);
      await expect(client.status()).rejects.toMatchObject({ code: 'tls-failed' });
    });
  });

  test('the last valid key pair stays in use while a rotation is half done', async () => {
    const endpoint = await serve({ certFile: certificates.tls.serverCertFile, keyFile: certificates.tls.serverKeyFile });
    const pair = certificates.write('rotating', certificates.authority.issue({ commonName: 'root' }));
    await withClient(access(endpoint, { caFile: certificates.tls.caFile, ...pair }), async (client) => {
      await client.status();
      const next = certificates.authority.issue({ commonName: 'root' });
      writeFileSync(pair.certFile, next.certificate);
      expect((await client.status()).version).not.toBe('');
      writeFileSync(pair.keyFile, next.key);
      expect((await client.status()).version).not.toBe('');
    });
  });

  test('the error names files that are missing or not in PEM format', async () => {
    const endpoint = await serve({ certFile: certificates.tls.serverCertFile, keyFile: certificates.tls.serverKeyFile });
    const missing = join(directory, 'missing.crt');
    await withClient(access(endpoint, { caFile: missing }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({ code: 'tls-failed', message: expect.stringContaining(missing) as string });
    });
    const { keyFile } = certificates.write('other', certificates.authority.issue({ commonName: 'x' }));
    const certFile = join(directory, 'client.crt');
    expect(readFileSync(certFile, 'utf8')).toContain('BEGIN CERTIFICATE');
    await withClient(access(endpoint, { caFile: certificates.tls.caFile, certFile, keyFile }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({
        code: 'tls-failed',
        message: `the private key ${keyFile} does not match the certificate ${certFile}`,
      });
    });
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const locked = join(directory, 'locked.key');
    writeFileSync(locked, privateKey.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'x' }));
    for (const [pair, message] of [
      [{ certFile: keyFile, keyFile: certFile }, `${keyFile} contains no certificate in PEM format`],
      [{ certFile, keyFile: certFile }, `${certFile} contains no private key in PEM format`],
      [{ certFile, keyFile: locked }, `the private key ${locked} has a passphrase`],
    ] as const)
      await withClient(access(endpoint, pair), async (client) => {
        await expect(client.status()).rejects.toMatchObject({ code: 'tls-failed', message });
      });
    await withClient(access(endpoint, { certFile }), async (client) => {
      await expect(client.status()).rejects.toMatchObject({ code: 'config-invalid' });
    });
  });
});

function access(endpoint: string, tls: ClusterAccess['tls']): ClusterAccess {
  return {
    name: 'tls',
    endpoints: [endpoint],
    tls,
    requestTimeoutMs: 5_000,
    dialTimeoutMs: 2_000,
    streamIdleTimeoutMs: 2_000,
    discover: false,
  };
}

async function withClient(given: ClusterAccess, use: (client: MemberClient) => Promise<void>): Promise<void> {
  const client = new MemberClient(given, given.endpoints[0]!);
  try {
    await use(client);
  } finally {
    client.close();
  }
}
