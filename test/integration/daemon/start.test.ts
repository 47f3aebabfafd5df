/** The probes respond before the daemon has read its state directory. A FIFO in place of a file blocks that read, like a slow disk. */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { freePorts } from '../../support/network/ports.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

test('a daemon that has not read its state yet is not ready, according to its probe, metrics and status page', async () => {
  const directory = temporaryDirectory('start');
  const stateDir = join(directory, 'state');
  mkdirSync(join(stateDir, 'schedule'), { recursive: true });
  execFileSync('mkfifo', [join(stateDir, 'schedule/main.json')]);
  const [port] = await freePorts(1);
  await using daemon = await startDaemon({
    clusters: { main: { endpoints: [`http://127.0.0.1:${port}`] } },
    stores: { disk: { type: 'local', path: join(directory, 'store') } },
    stateDir,
  });
  const { status, body } = await daemon.get('/readyz');
  expect(status).toBe(503);
  expect(JSON.parse(body)).toEqual({
    ready: false,
    reasons: [{ cluster: 'main', code: 'no-backup', message: expect.stringContaining('not known yet') }],
    clusters: {},
  });
  expect(await daemon.metric('etcd_warden_ready')).toBe(0);
  expect((await daemon.get('/')).body).toContain('The daemon is starting');
});
