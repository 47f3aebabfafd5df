import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { openReloadReply, RELOAD_PIPE } from './reload-reply.ts';

const UNIT = readFileSync(new URL('../../systemd/etcd-warden.service', import.meta.url), 'utf8');

function temporaryPath(): string {
  const directory = mkdtempSync(join(tmpdir(), 'reload-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return join(directory, 'pipe');
}

/** Runs the line of the shipped unit. A process that the signal ends stands for the daemon. */
async function reload(path: string, refusal: string | undefined) {
  const [, script = ''] = /^ExecReload=\/bin\/sh -c '(.*)'$/m.exec(UNIT) ?? [];
  const daemon = spawn('sleep', ['60']);
  const env = { PATH: process.env['PATH'], MAINPID: String(daemon.pid) };
  const shell = spawn('/bin/sh', ['-c', script.replace(RELOAD_PIPE, path)], { env });
  onTestFinished(() => void [daemon, shell].map((child) => child.kill()));
  const ended = Promise.all([once(shell, 'exit'), text(shell.stdout)]);
  expect(await once(daemon, 'exit')).toEqual([null, 'SIGHUP']);
  const reply = await openReloadReply(path);
  await reply!(refusal);
  const [[code], output] = await ended;
  return { code, output };
}

test('the reload of the unit fails with the error if the daemon refuses the file, and succeeds once it accepts it', async () => {
  const path = temporaryPath();
  expect(await reload(path, '2 errors:\n  - keepDayly $(exit) *\n  - other')).toEqual({
    code: 1,
    output: 'the daemon keeps its old configuration: 2 errors: - keepDayly $(exit) * - other\n',
  });
  expect(await reload(path, undefined)).toEqual({ code: 0, output: 'reloaded\n' });
});

test('a plain SIGHUP gets no reply, also beside the pipe of an earlier reload', async () => {
  const path = temporaryPath();
  expect(await openReloadReply(path)).toBeUndefined();
  execFileSync('mkfifo', [path]);
  expect(await openReloadReply(path)).toBeUndefined();
});

test('a file in place of the pipe is left alone', async () => {
  const path = temporaryPath();
  writeFileSync(path, 'other');
  const reply = await openReloadReply(path);
  await reply?.('an error');
  expect(readFileSync(path, 'utf8')).toBe('other');
});
