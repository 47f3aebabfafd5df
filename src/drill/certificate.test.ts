import { X509Certificate } from 'node:crypto';
import { connect, createServer } from 'node:tls';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { createDrillCertificate } from './certificate.ts';

const NOW = new Date('2026-11-22T12:00:00.000Z');

test('the certificate is self-signed for loopback and the user root, and outlasts any drill', () => {
  const { certificate, key } = createDrillCertificate(NOW);
  const parsed = new X509Certificate(certificate);
  expect(parsed.subject).toBe('CN=root');
  expect(parsed.issuer).toBe('CN=root');
  expect(parsed.subjectAltName).toBe('IP Address:127.0.0.1, DNS:localhost');
  expect(parsed.ca).toBe(true);
  expect(parsed.keyUsage).toEqual(['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2']);
  expect(parsed.verify(parsed.publicKey)).toBe(true);
  expect(parsed.validFromDate.toISOString()).toBe('2026-11-21T12:00:00.000Z');
  expect(parsed.validToDate.toISOString()).toBe('2027-01-21T12:00:00.000Z');
  expect(key).toContain('PRIVATE KEY');
  // Dates after 2049 use a different encoding.
  expect(new X509Certificate(createDrillCertificate(new Date('2049-12-31T00:00:00Z')).certificate).validToDate.toISOString()).toBe(
    '2050-03-01T00:00:00.000Z',
  );
});

test('each certificate is unique, and a server rejects a client with a different one', async () => {
  const [own, other] = [createDrillCertificate(new Date()), createDrillCertificate(new Date())];
  expect(new X509Certificate(own.certificate).serialNumber).not.toBe(new X509Certificate(other.certificate).serialNumber);
  const server = createServer({ key: own.key, cert: own.certificate, ca: own.certificate, requestCert: true, rejectUnauthorized: true });
  server.on('secureConnection', (socket) => socket.end('hello'));
  server.on('tlsClientError', () => {});
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const readGreeting = async ({ certificate, key }: typeof own): Promise<string> => {
    const socket = connect({ host: '127.0.0.1', port, ca: own.certificate, cert: certificate, key });
    const chunks: string[] = [];
    socket.setEncoding('utf8').on('data', (text: string) => chunks.push(text));
    await once(socket, 'close').catch((error: unknown) => chunks.push((error as Error).message));
    return chunks.join('');
  };
  expect(await readGreeting(own)).toBe('hello');
  expect(await readGreeting(other)).not.toContain('hello');
  server.close();
});
