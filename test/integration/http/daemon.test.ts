import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { createCa } from '../../support/network/certificates.ts';
import { freePorts, until } from '../../support/processes.ts';
import { startDaemon, type Daemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../../support/distant-schedule.ts';

const TOKEN = 'correct-horse-battery-staple';
const ca = createCa();
let directory: string;
let port: number;
let daemon: Daemon;
const sockets: Socket[] = [];

/** The cluster does not need to exist, because these tests are about access to the listeners. */
function config(hosts: readonly string[]): Record<string, unknown> {
  const path = (name: string): string => join(directory, name);
  return {
    api: { listen: `127.0.0.1:${port}`, tokenFile: path('token'), certFile: path('cert'), keyFile: path('key'), hosts },
    clusters: { main: { endpoints: ['http://127.0.0.1:1'], backup: { schedule: DISTANT_SCHEDULE }, retention: { keepLast: 2 } } },
    stores: { local: { type: 'local', path: path('store') } },
  };
}

beforeAll(async () => {
  directory = temporaryDirectory('listeners');
  const { certificate, key } = ca.issue({ commonName: 'warden', names: ['warden.example', '127.0.0.1'] });
  writeFileSync(join(directory, 'cert'), certificate);
  writeFileSync(join(directory, 'key'), key);
  writeFileSync(join(directory, 'token'), TOKEN);
  [port] = (await freePorts(1)) as [number];
  daemon = await startDaemon(config([]));
});
afterEach(() => {
  for (const socket of sockets.splice(0)) socket.destroy();
  writeFileSync(join(directory, 'token'), TOKEN);
});
afterAll(async () => {
  await daemon[Symbol.asyncDispose]();
  removeDirectory(directory);
});

/** Opens a connection without sending anything. */
async function connectIdle(to: number): Promise<Socket> {
  const socket = connect(to, '127.0.0.1');
  socket.on('error', () => {}); // The connection may be reset.
  sockets.push(socket);
  await new Promise((resolve) => socket.once('connect', resolve));
  return socket;
}

/** Returns the status of an API call, or the error message if there is no response. */
function call(host: string, token = TOKEN): Promise<number | string> {
  return new Promise((resolve) => {
    const headers = { host, authorization: `Bearer ${token}` };
    const options = { port, host: '127.0.0.1', ca: ca.certificate, path: '/api/v1/status', headers, agent: false };
    const outgoing = request({ ...options, signal: AbortSignal.timeout(5_000) }, (response) => {
      response.resume();
      resolve(response.statusCode ?? 0);
    });
    outgoing.on('error', (error) => resolve(error.message)).end();
  });
}

test('an idle connection to the TLS port does not block a reload', async () => {
  const socket = await connectIdle(port);
  expect(await call('warden.example')).toBe(421);
  daemon.reload(config(['warden.example']));
  await until(
    async () => (await call('warden.example')) === 200,
    () => `the new host is not accepted:\n${daemon.output()}`,
  );
  expect((await daemon.get('/healthz')).status).toBe(200);
  expect(socket.destroyed).toBe(false);
});

test('2,000 pipelined requests for the metrics do not starve other clients', async () => {
  const { port: probes } = new URL(daemon.url);
  const flood = await connectIdle(Number(probes));
  let responses = 0;
  const status = 'HTTP/1.1 200';
  // A status line may span two chunks.
  let rest = '';
  flood.on('data', (chunk: Buffer) => {
    const text = rest + String(chunk);
    responses += text.split(status).length - 1;
    rest = text.slice(1 - status.length);
  });
  flood.write('GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(2_000));
  await until(
    () => Promise.resolve(responses > 0),
    () => 'no response arrived',
  );
  expect((await daemon.get('/healthz')).status).toBe(200);
  expect(responses).toBeLessThan(2_000);
  await until(
    () => Promise.resolve(responses === 2_000),
    () => `only ${responses} responses`,
  );
});

test.each([
  ['a line ending', `${TOKEN}\n`],
  ['two Windows line endings', `${TOKEN}\r\n\r\n`],
  ['a space', `${TOKEN} \n`],
  ['a byte order mark', `\uFEFF${TOKEN}`],
])('a token file with %s around the token still authenticates callers', async (_, text) => {
  writeFileSync(join(directory, 'token'), text);
  expect(await call('127.0.0.1')).toBe(200);
});

test('a token that is too short is rejected and logged once, and the old token stays valid', async () => {
  expect(await call('127.0.0.1')).toBe(200);
  writeFileSync(join(directory, 'token'), 'abc\n');
  expect([await call('127.0.0.1', 'abc'), await call('127.0.0.1'), await call('127.0.0.1')]).toEqual([401, 200, 200]);
  const logged = daemon.log().filter(({ message }) => String(message).includes('the new API token is unusable'));
  expect(logged).toMatchObject([{ level: 'error', message: expect.stringContaining('the old one stays valid') as string }]);
  expect(JSON.stringify(logged)).toContain(join(directory, 'token'));
  writeFileSync(join(directory, 'token'), 'another-token-that-is-long-enough');
  expect([await call('127.0.0.1'), await call('127.0.0.1', 'another-token-that-is-long-enough')]).toEqual([401, 200]);
  expect(readFileSync(daemon.configFile, 'utf8')).not.toContain(TOKEN);
});
