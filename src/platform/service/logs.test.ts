import { mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { listInstances } from '../instances/list.ts';
import { logFilesOf, withLogFiles } from './logs.ts';

const { signal } = new AbortController();
const host = useFakeHost();
const directory = mkdtempSync(join(tmpdir(), 'warden-log-'));
afterAll(() => rmSync(directory, { recursive: true }));

const FATAL =
  '{"level":"fatal","ts":"2027-01-04T10:00:00.000Z","caller":"etcdmain/etcd.go:183","msg":"discovery failed","error":"bad value"}';
const EXITED = 'etcd.service: Main process exited, code=exited, status=1/FAILURE';
const KILLED = 'etcd.service: Main process exited, code=killed, status=9/KILL';
const UNKNOWN_FLAG = 'flag provided but not defined: -no-such';

function logWith(name: string, text: string): string {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

test.each([
  [['ExecStart=/usr/bin/etcd --log-outputs=default'], []],
  [['ExecStart=/usr/bin/etcd --log-outputs=stderr,systemd/journal,/dev/stdout,/var/log/etcd.log'], ['/var/log/etcd.log']],
  [['WorkingDirectory=/srv', 'Environment=ETCD_LOG_OUTPUTS=etcd.log', 'ExecStart=/usr/bin/etcd'], ['/srv/etcd.log']],
  [['ExecStart=/usr/bin/etcd --log-outputs=file:///var/log/etcd.log'], ['/var/log/etcd.log']],
  [['ExecStart=/usr/bin/docker run -v /srv/logs:/logs quay.io/coreos/etcd:v3.6.4 etcd --log-outputs=/logs/a'], ['/srv/logs/a']],
  [
    ['StandardOutput=append:/var/log/out', 'StandardError = file:/var/log/err', 'ExecStart=/usr/bin/etcd'],
    ['/var/log/err', '/var/log/out'],
  ],
  [['StandardOutput=append:/var/log/out', 'StandardOutput=journal', 'ExecStart=/usr/bin/etcd'], []],
])('a unit with %j logs to %j', async (lines, files) => {
  host.write({ 'etc/systemd/system/etcd.service': unitOf(...lines) });
  expect((await listInstances(signal, host.root)).map(logFilesOf)).toEqual([files]);
});

test('the end of a long file explains an exit for which the journal has only the status', async () => {
  const file = logWith('long', `${'an old line\n'.repeat(100_000)}${FATAL}\n`);
  const { lines } = await withLogFiles([EXITED], [join(directory, 'missing'), file], signal);
  expect(lines.at(-1)).toBe(FATAL);
  expect(lines.length).toBeLessThan(30_000);
});

test('an error from before etcd opened its file wins over the older one in that file', async () => {
  expect((await withLogFiles([UNKNOWN_FLAG, EXITED], [logWith('stale', FATAL)], signal)).lines).toContain(UNKNOWN_FLAG);
});

test('a kill is reported although the file has no error', async () => {
  expect((await withLogFiles([KILLED], [logWith('quiet', 'a line\n')], signal)).lines).toEqual([KILLED]);
});

test('a file that was last written before this start explains nothing', async () => {
  const file = logWith('old', FATAL);
  utimesSync(file, 1, 1);
  expect(await withLogFiles([EXITED], [file], signal, Date.now())).toEqual({ lines: [EXITED], isUnread: false });
});

test('a file that cannot be read is no log without errors', async () => {
  expect(await withLogFiles([EXITED], [join(directory, 'missing'), directory], signal)).toMatchObject({ isUnread: true });
});
