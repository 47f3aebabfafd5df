import { spawnSync } from 'node:child_process';
import { chownSync, existsSync, lchownSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { lineOf, screenLinesOf } from '../../step.ts';
import { newStagingDir } from '../build/paths.ts';
import { inStagingDir, inStagingDirOn } from './staging.ts';

const OTHER_USER = 61_001;
let parent = '';
let directory = '';

beforeEach(() => {
  parent = mkdtempSync(join(tmpdir(), 'staging-'));
  directory = join(parent, 'staged');
});
afterEach(() => rmSync(parent, { recursive: true }));

test('each plan gets a staging directory of its own', () => {
  expect(newStagingDir()).toMatch(/^\/var\/tmp\/etcd-warden-restore-[0-9a-f]{12}$/u);
  expect(newStagingDir()).not.toBe(newStagingDir());
});

test('ssh does not read a host as an option', () => {
  expect(lineOf(inStagingDirOn('-oProxyCommand=x', '/d', 'true'))).toMatch(/^ssh -- -oProxyCommand=x /u);
});

describe.each(['JSON', 'the screen'])('a step from %s', (form) => {
  function runStep(env: NodeJS.ProcessEnv = {}): { readonly status: number | null; readonly stderr: string } {
    const step = inStagingDir(directory, `touch ${directory}/data`);
    const script = form === 'JSON' ? lineOf(step) : screenLinesOf(step).join('\n');
    return spawnSync('sh', ['-c', script], { encoding: 'utf8', env: { PATH: process.env['PATH'], ...env } });
  }

  test('creates a private directory, and can be repeated', () => {
    expect([runStep().status, runStep().status]).toEqual([0, 0]);
    expect([directory, join(directory, 'data')].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o600]);
  });

  test.runIf(process.geteuid?.() === 0)('works with sudo after a step without it', () => {
    mkdirSync(directory, { mode: 0o700 });
    chownSync(directory, OTHER_USER, OTHER_USER);
    expect(runStep({ SUDO_UID: String(OTHER_USER + 1) }).status).toBe(1);
    expect(runStep({ SUDO_UID: String(OTHER_USER) }).status).toBe(0);
  });

  test.runIf(process.geteuid?.() === 0).each(['directory', 'link'])('refuses a %s of another user, and names the remedy', (kind) => {
    const target = join(parent, 'target');
    mkdirSync(target);
    if (kind === 'link') symlinkSync(target, directory);
    else mkdirSync(directory);
    (kind === 'link' ? lchownSync : chownSync)(directory, OTHER_USER, OTHER_USER);

    const { status, stderr } = runStep();
    expect([status, readdirSync(directory)]).toEqual([1, []]);
    spawnSync('sh', ['-c', /sudo (.*)/u.exec(stderr)![1]!]);
    expect([runStep().status, existsSync(target)]).toEqual([0, true]);
  });
});
