import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';

let root: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'etcd-warden-ci-'));
  cpSync(join(import.meta.dirname, '../../.ci'), join(root, '.ci'), { recursive: true });
  mkdirSync(join(root, 'bin'));
});

afterEach(() => {
  rmSync(root, { recursive: true });
});

/** Runs `.ci/run` with a shell script in place of npm. */
function start(script: string): ChildProcess {
  const npm = join(root, 'bin/npm');
  writeFileSync(npm, `#!/bin/sh\ntouch "$XDG_CACHE_HOME/program"\necho "$XDG_CACHE_HOME"\n${script}\n`);
  chmodSync(npm, 0o755);
  const env = { HOME: root, PATH: `${join(root, 'bin')}:/usr/bin:/bin`, XDG_CACHE_HOME: join(root, 'mine'), SEEN: join(root, 'seen') };
  return spawn(join(root, '.ci/run'), [], { env, stdio: ['ignore', 'pipe', 'ignore'] });
}

async function readCachePath(run: ChildProcess): Promise<string> {
  const [line] = (await once(run.stdout!, 'data')) as [Buffer];
  return line.toString().split('\n')[0]!;
}

test.each([0, 1])('the tests get their own cache of binaries, which is removed when they exit with code %i', async (code) => {
  const run = start(`echo "$GOCACHE" > "$SEEN"; exit ${code}`);
  const exited = once(run, 'exit');
  const cache = await readCachePath(run);
  expect(await exited).toEqual([code, null]);
  expect(cache).toContain(join(root, '.tmp/cache.'));
  expect(existsSync(cache)).toBe(false);
  // The existing Go build cache is still used.
  expect(readFileSync(join(root, 'seen'), 'utf8')).toBe(`${join(root, 'mine/go-build')}\n`);
});

test.each(['test', 'run test:slow'])('both suites run, and the run fails if only npm %s fails', async (failing) => {
  const run = start(`echo "$*" >> "$SEEN"; [ "$*" != '${failing}' ]`);
  expect(await once(run, 'exit')).toEqual([1, null]);
  expect(readFileSync(join(root, 'seen'), 'utf8')).toBe('test\nrun test:slow\n');
});

test.each(['SIGTERM', 'SIGINT', 'SIGHUP'] as const)('%s stops all test processes and removes their cache', async (signal) => {
  const run = start('sleep 1000 & echo $! > "$SEEN"; wait');
  const exited = once(run, 'exit');
  const cache = await readCachePath(run);
  await expect.poll(() => existsSync(join(root, 'seen')) && readFileSync(join(root, 'seen'), 'utf8') !== '').toBe(true);
  const sleeper = Number(readFileSync(join(root, 'seen'), 'utf8'));
  run.kill(signal);
  const [code] = (await exited) as [number];
  expect(code).not.toBe(0);
  expect(existsSync(cache)).toBe(false);
  await expect.poll(() => isAlive(sleeper)).toBe(false);
});

/** A zombie process does not count as alive. */
function isAlive(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8') !== '';
  } catch {
    return false;
  }
}
