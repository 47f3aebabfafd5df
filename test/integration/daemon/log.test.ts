import { createServer, type AddressInfo } from 'node:net';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { until } from '../../support/processes.ts';
import { runWarden, startDaemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('log');

/** This server closes every connection instead of acting as a member. The resulting errors must also be logged as JSON. */
const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
await once(server, 'listening');
const { port } = server.address() as AddressInfo;
afterAll(() => {
  server.close();
  removeDirectory(directory);
});

const config = {
  log: { format: 'json' },
  clusters: {
    main: { endpoints: [`http://127.0.0.1:${port}`], dialTimeout: '100ms', requestTimeout: '200ms', backup: { timeZone: 'CST' } },
  },
  stores: { disk: { type: 'local', path: join(directory, 'store') } },
};

test('with log.format json, every line of a daemon is JSON, from its first warning until it exits', async () => {
  const preload = join(directory, 'preload.mjs');
  writeFileSync(preload, "setTimeout(() => process.emitWarning('of a library'), 2000).unref();");
  await using daemon = await startDaemon(config, { env: { NODE_OPTIONS: `--import=${preload}` } });
  daemon.reload(config);
  await until(
    () => Promise.resolve(['the configuration was reloaded', 'of a library'].every((text) => daemon.output().includes(text))),
    () => daemon.output(),
  );
  const { stdout, stderr, code } = await daemon.stop();
  expect(code).toBe(0);
  expect(stdout).toBe('');
  const lines = stderr
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as { level: string; message: string });
  for (const warning of ['retention: no retention rule is set', 'timeZone: CST means America/Chicago']) {
    const warned = lines.filter(({ level, message }) => level === 'warn' && message.includes(warning));
    expect(warned, 'once at startup and once on reload').toHaveLength(2);
  }
  expect(lines.at(-1)).toMatchObject({ level: 'info', message: 'stopped' });
});

test('a daemon that cannot start logs the reason as a JSON line', async () => {
  const path = join(directory, 'taken.yaml');
  writeFileSync(path, JSON.stringify({ ...config, http: { listen: `127.0.0.1:${port}` }, stateDir: join(directory, 'state') }));
  const { stdout, stderr, code } = await runWarden(['run', '--config', path]);
  expect([code, stdout]).toEqual([1, '']);
  expect(JSON.parse(stderr.trimEnd().split('\n').at(-1)!)).toMatchObject({ level: 'error', error: { code: 'address-unusable' } });
  const unreadable = await runWarden(['run', '--config', join(directory, 'none.yaml')], { env: { ETCD_WARDEN_LOG_FORMAT: 'json' } });
  expect([unreadable.code, unreadable.stdout]).toEqual([2, '']);
  expect(JSON.parse(unreadable.stderr)).toMatchObject({
    error: { code: 'usage' },
    problems: [{ expected: expect.any(String) as string }],
  });
});
