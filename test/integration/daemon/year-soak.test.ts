// @programs etcd-3.5 etcd-3.6 versitygw prometheus helm
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { variants } from '../../../tools/programs.ts';
import { startProcess } from '../../support/processes.ts';

const SOAK = join(import.meta.dirname, '../../../tools/soak/main.ts');
/** Garbage collection would otherwise take a sixth of the time. */
const LARGE_HEAP = ['--min-semi-space-size=16', '--initial-old-space-size=256', '--single-threaded-gc'];

test.each(variants(['service,expiry'], ['cronjob,outbox']))(
  'the shipped configurations live through a year quietly, keep their backups, and report a failure: %s',
  { timeout: 20 * 60_000 },
  async (installations) => {
    const soak = startProcess(process.execPath, [...LARGE_HEAP, SOAK, '--year', '--short', '--seed=1', `--only=${installations}`]);
    const { code } = await soak.exited;
    expect(code, soak.output()).toBe(0);
    expect(soak.output()).toContain(' 0 violations');
  },
);
