import { writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Config } from '../../../src/config/types.ts';
import { Listeners } from '../../../src/http/listener-manager.ts';
import { type Logger, silentLogger } from '../../../src/telemetry/logger.ts';
import { createCa } from '../../support/network/certificates.ts';
import { calm } from '../../support/page-models.ts';
import { freePorts, until } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const ca = createCa();
const logged: string[] = [];
const logger: Logger = { ...silentLogger, error: (_fields, message) => logged.push(message) };
const token = { origin: 'test', read: () => 'correct-horse-battery-staple' };
let directory: string;
let ports: number[];
let listeners: Listeners;

beforeEach(async () => {
  directory = temporaryDirectory('reload');
  writeCertificate();
  ports = await freePorts(3);
  logged.length = 0;
  listeners = new Listeners(
    {
      probes: {
        ready: () => ({ ready: true, reasons: [], clusters: {} }),
        metrics: () => Promise.resolve({ contentType: 'text/plain', body: 'x 1\n' }),
        page: calm,
      },
      api: { stopping: false, job: () => undefined, status: () => ({}), startBackup: () => ({ outcome: 'stopping' }) },
    },
    logger,
  );
});
afterEach(async () => {
  await listeners.close();
  removeDirectory(directory);
});

function writeCertificate(commonName = 'warden'): void {
  const { certificate, key } = ca.issue({ commonName, names: ['127.0.0.1'] });
  writeFileSync(join(directory, 'cert'), certificate);
  writeFileSync(join(directory, 'key'), key);
}

interface ListenAddresses {
  readonly http?: string;
  readonly api?: string;
  readonly tls?: boolean;
}

function settings({ http, api, tls = false }: ListenAddresses): Pick<Config, 'http' | 'api'> {
  const files = { certFile: join(directory, 'cert'), keyFile: join(directory, 'key') };
  return {
    http: { listen: http, details: 'loopback', runbookUrl: undefined },
    api: { listen: api, token, hosts: [], ...(tls ? files : { certFile: undefined, keyFile: undefined }) },
  };
}

const at = (index: number): string => `127.0.0.1:${ports[index]}`;

/**
 * Reports what responds at the address: the probes, the API or nothing. It uses a new connection, because a reused one
 * may just have been closed.
 */
function servedAt(address: string): Promise<string> {
  return new Promise((resolve) => {
    const outgoing = request(`http://${address}/healthz`, { agent: false }, (response) => {
      response.resume();
      resolve(response.statusCode === 200 ? 'probes' : 'api');
    });
    outgoing.on('error', () => resolve('nothing')).end();
  });
}

/** Returns the common name of the certificate that the listener presents. */
function certificateAt(index: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connectTls({ port: ports[index]!, host: '127.0.0.1', ca: ca.certificate }, () => {
      resolve(String(socket.getPeerCertificate().subject.CN));
      socket.destroy();
    });
    socket.on('error', reject);
  });
}

test('a listener whose address is unchanged keeps its connections', async () => {
  await listeners.apply(settings({ http: at(0) }));
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const reused = (): Promise<boolean> =>
    new Promise((resolve, reject) => {
      const outgoing = request(`http://${at(0)}/healthz`, { agent }, (response) => {
        response.resume();
        response.once('end', () => setImmediate(() => resolve(outgoing.reusedSocket)));
      }).on('error', reject);
      outgoing.end();
    });
  expect(await reused()).toBe(false);
  await listeners.apply(settings({ http: at(0), api: at(1) }));
  expect(await reused()).toBe(true);
  agent.destroy();
  expect(await servedAt(at(1))).toBe('api');
});

test('a new address that is in use leaves the old listeners unchanged', async () => {
  await listeners.apply(settings({ http: at(0), api: at(1) }));
  const other = new Listeners({ probes: {} as never, api: {} as never }, silentLogger);
  await other.apply(settings({ api: at(2) }));
  await expect(listeners.apply(settings({ http: at(2), api: at(1), tls: true }))).rejects.toMatchObject({ code: 'address-unusable' });
  expect([await servedAt(at(0)), await servedAt(at(1))]).toEqual(['probes', 'api']);
  await other.close();
});

test('listeners can move, swap addresses, widen to the wildcard address, and be removed', async () => {
  await listeners.apply(settings({ http: at(0), api: at(1) }));
  await listeners.apply(settings({ http: at(2), api: at(1) }));
  expect([await servedAt(at(0)), await servedAt(at(2))]).toEqual(['nothing', 'probes']);
  await listeners.apply(settings({ http: at(1), api: at(2) }));
  expect([await servedAt(at(1)), await servedAt(at(2))]).toEqual(['probes', 'api']);
  await listeners.apply(settings({ http: `0.0.0.0:${ports[1]}` }));
  expect([await servedAt(at(1)), await servedAt(at(2))]).toEqual(['probes', 'nothing']);
  expect(listeners.address('probes')).toEqual({ host: '0.0.0.0', port: ports[1] });
});

test('TLS is enabled and disabled on the same address, even while a client is idle', async () => {
  await listeners.apply(settings({ api: at(0) }));
  expect(await servedAt(at(0))).toBe('api');
  await listeners.apply(settings({ api: at(0), tls: true }));
  const idle = connect(ports[0]!, '127.0.0.1');
  await new Promise((resolve) => idle.once('connect', resolve));
  expect(await certificateAt(0)).toBe('warden');
  await listeners.apply(settings({ api: at(0) }));
  expect(await servedAt(at(0))).toBe('api');
  const closed = new Promise((resolve) => idle.once('close', resolve));
  await listeners.close();
  await closed;
});

test('a renewed certificate applies to new connections, and an unusable one is logged once while the old one stays', async () => {
  await listeners.apply(settings({ api: at(0), tls: true }));
  writeCertificate('renewed');
  await listeners.refresh();
  expect(await certificateAt(0)).toBe('renewed');
  const { key } = ca.issue({ commonName: 'other' });
  writeFileSync(join(directory, 'key'), key);
  await listeners.refresh();
  await listeners.refresh();
  expect(await certificateAt(0)).toBe('renewed');
  expect(logged).toEqual([expect.stringContaining('failed to refresh the listeners')]);
  await expect(listeners.apply(settings({ api: at(1), tls: true }))).rejects.toMatchObject({
    code: 'config-invalid',
    message: expect.stringContaining('api.certFile') as string,
  });
  expect(await certificateAt(0)).toBe('renewed');
});

test('a handshake that never completes times out, and its socket is closed', async () => {
  const { listen } = await import('../../../src/http/listener.ts');
  const { certificate: cert, key } = ca.issue({ commonName: 'x' });
  const listener = await listen({
    address: { host: '127.0.0.1', port: 0 },
    option: 'api.listen',
    handler: () => ({ status: 200, body: '' }),
    logger,
    tls: { cert, key },
    headersTimeoutMs: 200,
  });
  const idle = connect(listener.address.port, '127.0.0.1');
  await until(
    () => Promise.resolve(idle.closed),
    () => 'the socket is still open',
  );
  await listener.close();
});
