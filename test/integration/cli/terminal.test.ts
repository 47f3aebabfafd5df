// @programs etcd-3.6
/** Tests the executable with closed pipes, terminals of various widths, and scripts that read its JSON. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { seedBackup } from '../../support/backups/backups.ts';
import { runWarden, startWarden, WARDEN } from '../../support/run-warden.ts';
import { seedDirectory } from '../../support/backups/seeded-directory.ts';
import { guardProcess, removeDirectory, temporaryDirectory, stateDirectory } from '../../support/watchdog.ts';

let directory: string;
let store: string;
beforeAll(() => {
  directory = temporaryDirectory('cli-terminal');
  store = join(directory, 'store');
  seedDirectory(store, (stores) => {
    for (let day = 1; day <= 9; day++) seedBackup(stores, { time: `2026-11-0${day}T10:00:00.000Z`, label: 'a label of several words' });
  });
});
afterAll(() => removeDirectory(directory));

const quote = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;

/** Prints the exit code of the first command in a pipeline. */
const STATUS = '; echo "${PIPESTATUS[0]}"';

/** Runs a shell command line in which `warden` is the executable. */
async function shell(
  line: string,
  env: Readonly<Record<string, string>> = {},
): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const child = spawn('/bin/bash', ['-c', `warden() { ${quote(process.execPath)} ${quote(WARDEN)} "$@"; }; ${line}`], {
    env: { PATH: process.env['PATH'], HOME: directory, STATE_DIRECTORY: stateDirectory(), TZ: 'UTC', ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  guardProcess(child);
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  const [code] = (await once(child, 'close')) as [number | null];
  return { code, stdout, stderr };
}

/** Returns what a terminal of the given width receives. `script` from util-linux provides the terminal. */
async function inTerminal(columns: number, args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<string> {
  const command = `stty cols ${columns} rows 24; ${[process.execPath, WARDEN, ...args].map(quote).join(' ')}`;
  const { stdout } = await shell(`script -qec ${quote(command)} /dev/null`, { TERM: 'xterm', ...env });
  return stdout.replaceAll('\r\n', '\n');
}

describe('a closed pipe', () => {
  test('`config docs | head -1` prints one line and exits quietly, as on SIGPIPE', async () => {
    const { stdout, stderr } = await shell(`warden config docs | head -1 ${STATUS}`);
    expect(stderr).toBe('');
    const [first, code] = stdout.trim().split('\n');
    expect(first).toMatch(/^# /);
    // The exit code is 0 if all output fit into the pipe before head exited.
    expect(['0', '141']).toContain(code);
  });

  test('gives exit code 141 if the reader exits before the first byte', async () => {
    const { stdout, stderr } = await shell(`warden list --from ${quote(store)} | exec true ${STATUS}`);
    expect({ stdout, stderr }).toEqual({ stdout: '141\n', stderr: '' });
  });

  test('does not interrupt a command that changes something, and the exit code reports its result', async () => {
    const held = join(directory, 'held');
    seedDirectory(held, (stores) => void seedBackup(stores, { time: '2026-11-01T10:00:00.000Z' }));
    const { stdout, stderr } = await shell(`warden hold latest --from ${quote(held)} | exec true ${STATUS}`);
    expect({ stdout, stderr }).toEqual({ stdout: '0\n', stderr: '' });
    expect((await runWarden(['list', '--from', held])).stdout).toContain('held');
  });

  test('on stderr does not affect stdout', async () => {
    const { stdout, code } = await shell(`warden list --from ${quote(store)} 2> >(exec true)`, { ETCD_WARDEN_TOO: 'x' });
    expect(code).toBe(0);
    expect(stdout).toMatch(/^ID /);
  });

  test('a full disk behind a redirection gives an error message, not a stack trace', async () => {
    const { code, stderr } = await shell(`warden list --from ${quote(store)} > /dev/full`);
    expect(stderr).toMatch(/^error: standard output: .*ENOSPC.*\n$/);
    expect(code).toBe(1);
  });

  test('stdout that is closed from the start (`>&-`) causes no crash', async () => {
    const { code, stderr } = await shell(`warden list --from ${quote(store)} >&-`);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  });
});

/** On a busy host, the progress line may appear. It is erased with other escape codes. */
// oxlint-disable-next-line no-control-regex -- these codes begin with ESC
const COLOR = /\u001b\[[\d;]*m/;

describe('a terminal', () => {
  test('of 40 columns gets no wider table, and nothing is truncated', async () => {
    for (const args of [
      ['list', '--from', store],
      ['prune', '--dry-run', '--keep-last', '2', '--from', store],
      ['verify', '--all', '--level', 'stored', '--from', store],
    ]) {
      const text = await inTerminal(40, args);
      // Each state of the progress line counts as its own line here. A state that wraps could not be overwritten.
      expect(
        text
          .replaceAll('\r\u001b[K', '\n')
          .split('\n')
          .filter((line) => line.length > 40),
      ).toEqual([]);
      expect(text).toMatch(/20261101T100000000Z-\w{6}/);
    }
  });

  test('of normal width gets a table, with a list of the hidden columns', async () => {
    const text = await inTerminal(80, ['list', '--from', store]);
    // On a busy host, the progress line comes first and is then erased.
    expect(text.split('\r\u001b[K').at(-1)).toMatch(/^ID +AGE/);
    expect(text).toContain('(hidden columns: ');
  });

  test('shows errors in red, except with NO_COLOR; redirected output is never colored', async () => {
    const args = ['list', '--from', join(directory, 'nothing-here')];
    expect(await inTerminal(80, args)).toContain('\u001b[31merror:');
    expect(await inTerminal(80, args, { NO_COLOR: '1' })).not.toMatch(COLOR);
    expect((await runWarden(args)).stderr).not.toContain('\u001b');
  });

  test('shows the verdicts of doctor and status in color, but not in a pipe, in JSON, with NO_COLOR or if it is dumb', async () => {
    const target = ['--endpoints', 'http://127.0.0.1:1', '--dial-timeout', '200ms', '--from', store];
    const line = [process.execPath, WARDEN, 'status', ...target].map(quote).join(' ');
    const [doctor, status, ...plain] = await Promise.all([
      inTerminal(80, ['doctor', ...target]),
      inTerminal(80, ['status', ...target]),
      inTerminal(80, ['status', ...target, '--json']),
      inTerminal(80, ['status', ...target], { NO_COLOR: '1' }),
      inTerminal(80, ['status', ...target], { TERM: 'dumb' }),
      shell(`script -qec ${quote(`${line} | cat`)} /dev/null`, { TERM: 'xterm' }).then(({ stdout }) => stdout),
    ]);
    expect(doctor).toContain('\u001b[31mproblem\u001b[39m: ');
    expect(status).toContain('\u001b[31mproblem\u001b[39m: ');
    for (const text of plain) {
      expect(text).toContain('20261109T');
      expect(text).not.toMatch(COLOR);
    }
  });

  test('is required for any wrapping, truncation or color', async () => {
    const { stdout } = await runWarden(['list', '--from', store]);
    expect(stdout).not.toContain('\u001b');
    expect(stdout).not.toContain('hidden columns');
    expect(stdout).toMatch(/^ID .*RETENTION +LABEL\n/);
  });
});

describe('--json', () => {
  const notADirectory = (): string => {
    const path = join(directory, 'not-a-folder');
    writeFileSync(path, '');
    return path;
  };
  const broken = (): string => {
    const path = join(directory, 'broken.yaml');
    writeFileSync(path, 'clusters:\n\t- x\n');
    return path;
  };

  test('prints exactly one document on stdout, whatever fails', async () => {
    // Pure command-line errors are tested in src/cli/run.test.ts. These cases run a whole process.
    const failures: [words: string[], code: number, error: string][] = [
      [['bogus'], 2, 'usage'],
      [['config', 'check', '--config', broken()], 2, 'config-invalid'],
      [['show', 'zzz', '--from', store], 10, 'nothing-found'],
      [['list', '--from', notADirectory()], 1, 'store-unavailable'],
      [['backup', '--endpoints', 'http://127.0.0.1:1', '--to', join(directory, 'new')], 1, 'unreachable'],
    ];
    for (const [args, code, error] of failures) {
      const result = await runWarden([...args, '--json']);
      expect({ words: args, code: result.code, error: result.json<{ error: { code: string } }>().error.code }).toEqual({
        words: args,
        code,
        error,
      });
      expect(result.json<{ error: { message: string } }>().error.message).not.toBe('');
      expect(result.stderr).toBe('');
    }
  });

  test('never shows secrets from the environment', async () => {
    const env = { ETCDCTL_USER: 'root:hunter2', ETCDCTL_ENDPOINTS: 'http://user:hunter2@127.0.0.1:1' };
    for (const args of [
      ['status', '--to', store],
      ['backup', '--to', store, '--json'],
      ['config', 'print', '--to', 's3://key:hunter2@bucket/x', '--json'],
    ]) {
      const { stdout, stderr } = await runWarden(args, { env });
      expect(stdout + stderr).not.toContain('hunter2');
      expect(stdout + stderr).not.toBe('');
    }
  });
});

describe('Ctrl-C', () => {
  /** Signals a command that is waiting for an etcd that accepts the connection but never responds. */
  async function interruptWaitingCommand(signals: readonly NodeJS.Signals[]): Promise<{ code: number | null; stderr: string }> {
    const { createServer } = await import('node:net');
    const unresponsive = createServer().listen(0, '127.0.0.1');
    await once(unresponsive, 'listening');
    const { port } = unresponsive.address() as { port: number };
    const connected = once(unresponsive, 'connection');
    // These outlast the test.
    const longTimeouts = ['--request-timeout', '10m', '--dial-timeout', '10m'];
    const running = startWarden(['status', '--endpoints', `http://127.0.0.1:${port}`, '--from', store, ...longTimeouts]);
    await connected;
    for (const signal of signals) running.kill(signal);
    const { code, stderr } = await running.done;
    unresponsive.close();
    return { code, stderr };
  }

  test('once stops cleanly with exit code 130 and a message', async () => {
    const { code, stderr } = await interruptWaitingCommand(['SIGINT']);
    expect(code).toBe(130);
    expect(stderr).toMatch(/^SIGINT: stopping; press Ctrl-C again to exit immediately\nerror: stopped by SIGINT\nhint: /);
  });

  test('twice exits immediately', async () => {
    const { code } = await interruptWaitingCommand(['SIGINT', 'SIGINT']);
    expect(code).toBe(130);
  });

  test('SIGTERM has the same effect', async () => {
    expect((await interruptWaitingCommand(['SIGTERM'])).code).toBe(130);
  });
});
