import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { FULL_CONTENT, PLANNED_ID, plannedInput, STAGING_DIR } from '../../../test/support/restore/restore-plans.ts';
import { type Command, lineOf, screenLinesOf } from '../../step.ts';
import { newStagingDir } from '../build/paths.ts';
import { planRestore } from './plan.ts';
import { inStagingDir, inStagingDirOn, receiveOn } from './staging.ts';
import type { PlanInput } from './types.ts';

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

test.each<[string, Partial<PlanInput>]>([
  ['etcdutl', { content: { ...FULL_CONTENT, bump: 'none' } }],
  ['k3s', { platform: 'k3s' }],
  ['Rancher', { platform: 'rke2', rancherNode: { managedBy: '/marker', splitRoles: false } }],
])('the export for %s replaces the file that it has staged before', (_, changes) => {
  const exports = JSON.stringify(planRestore(plannedInput(changes))).match(/etcd-warden export \S+ \/\S+ \S+/gu);
  expect(new Set(exports)).toEqual(new Set([`etcd-warden export ${PLANNED_ID} ${STAGING_DIR}/${PLANNED_ID}.db --force`]));
});

describe.each(['JSON', 'the screen'])('a step from %s', (form) => {
  /** This ssh runs the command on this host. */
  function runStep(step: Command, prelude = ''): number | null {
    const script = form === 'JSON' ? lineOf(step) : screenLinesOf(step).join('\n');
    return spawnSync('sh', ['-c', `ssh() { sh -c "${prelude}$2"; }\n${script}`], { input: 'data', env: { PATH: process.env['PATH'] } })
      .status;
  }
  const STEPS = {
    here: () => inStagingDir(directory, `cat >${directory}/data`),
    'on another host': () => receiveOn(`${'long'.repeat(20)}.example`, `${directory}/data`),
  };

  test.each(Object.entries(STEPS))('creates a private directory %s, and can be repeated', (_, step) => {
    expect([runStep(step()), runStep(step())]).toEqual([0, 0]);
    expect([directory, join(directory, 'data')].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o600]);
  });

  test.each(Object.entries(STEPS))('does not write through a link %s', (_, step) => {
    const target = join(parent, 'target');
    mkdirSync(target);
    symlinkSync(target, directory);
    expect([runStep(step()), readdirSync(target), readdirSync(directory)]).toEqual([0, [], ['data']]);
  });

  test('keeps what it has saved here if its repetition fails', () => {
    expect([runStep(STEPS.here()), runStep(inStagingDir(directory, 'false')), readdirSync(directory)]).toEqual([0, 1, ['data']]);
  });

  test('writes nothing to a directory that it may not remove', () => {
    mkdirSync(directory);
    expect([runStep(STEPS['on another host'](), 'rm() { false; }; '), readdirSync(directory)]).toEqual([1, []]);
  });
});
