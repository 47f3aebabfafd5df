import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import { writeEarlyFailureMetrics, writeRunMetrics } from './backup-metrics.ts';

const PROBLEMS = [
  'etcd_warden_backup_suspect{cluster="prod"} 1',
  'etcd_warden_disk_full{cluster="prod"} 1',
  'etcd_warden_generation_unaccepted{cluster="prod"} 1',
  'etcd_warden_run_failed{cluster="prod",code="retention-failed"} 1',
  'etcd_warden_finding{cluster="prod",code="generation-unaccepted",verdict="warn"} 1',
  'etcd_warden_finding{cluster="prod",code="writes-left-behind",verdict="bad"} 1',
];
const BACKUP_FAILED = 'etcd_warden_run_failed{cluster="prod",code="backup-failed"} 1';

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('backup-metrics');
});
afterEach(() => removeDirectory(directory));

async function linesAfter(previous: readonly string[], error: Error): Promise<string[]> {
  const path = join(directory, 'warden.prom');
  writeFileSync(path, previous.join('\n'));
  await writeEarlyFailureMetrics(path, 'prod', error);
  return readFileSync(path, 'utf8').split('\n');
}

test('a failed run ends no problem of the run before it', async () => {
  const lines = await linesAfter(PROBLEMS, new WardenError('unreachable', 'no member responds'));
  expect(lines).toEqual(expect.arrayContaining([...PROBLEMS, BACKUP_FAILED, 'etcd_warden_run_exit_code{cluster="prod"} 1']));
});

test('a taken lock is no failure, and does not end one', async () => {
  const locked = new WardenError('locked', 'another process holds the lock');
  const lines = await linesAfter([], locked);
  expect(lines).toContain('etcd_warden_backup_consecutive_failures{cluster="prod"} 0');
  expect(lines).not.toContain(BACKUP_FAILED);
  expect(await linesAfter([BACKUP_FAILED], locked)).toContain(BACKUP_FAILED);
});

test('a run without backups keeps what the failed backups in its file have left', async () => {
  const previous = [
    'etcd_warden_backup_max_age_seconds{cluster="prod"} 8100',
    'etcd_warden_backup_consecutive_failures{cluster="prod"} 3',
    'etcd_warden_backup_files_missing{cluster="prod"} 2',
  ];
  const path = join(directory, 'warden.prom');
  writeFileSync(path, previous.join('\n'));
  const cluster = { name: 'prod', backup: { isAgeKnown: true, maxAgeMs: 1000 } } as ClusterConfig;
  const problems = { failures: [], findings: [], isUnchecked: () => false };
  const run = { exitCode: 0, backup: undefined, maxAgeMs: undefined, problems };
  await writeRunMetrics(path, cluster, run, { now: () => new Date() } as JobContext);
  expect(readFileSync(path, 'utf8').split('\n')).toEqual(expect.arrayContaining(previous));
});
