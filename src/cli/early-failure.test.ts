import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { runInProcess } from '../../test/support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';

const KEPT = [
  'etcd_warden_leader{cluster="prod"} 1',
  'etcd_warden_backup_last_success_timestamp_seconds{cluster="prod",store=""} 1700000000',
  'etcd_warden_backup_max_age_seconds{cluster="prod"} 8100',
];
const FAILURES = 'etcd_warden_backup_consecutive_failures{cluster="prod"}';

let directory: string;
let metrics: string;
beforeEach(() => {
  directory = temporaryDirectory('early-failure');
  metrics = join(directory, 'backup.prom');
});
afterEach(() => removeDirectory(directory));

describe.each(['backup', 'run --once'])('%s', (command) => {
  test.each([
    ['a missing CA file', ['--cacert', '/missing/ca.crt']],
    ['a missing configuration file', ['--config', '/missing/config.yaml']],
    ['an unknown flag', ['--unknown']],
    ['a flag without its value', ['--cluster']],
    ['a missing store', []],
  ])('counts %s as one more failure, and keeps the last success', async (_, flags) => {
    writeFileSync(metrics, [...KEPT, `${FAILURES} 1`].join('\n'));
    const message = join(directory, 'message');
    const reports = ['--metrics-file', metrics, '--termination-message', message];
    const { code } = await runInProcess([...command.split(' '), '--endpoints', 'https://etcd.invalid:2379', ...flags, ...reports]);
    expect(code).toBe(2);
    expect(readFileSync(metrics, 'utf8').split('\n')).toEqual(expect.arrayContaining([...KEPT, `${FAILURES} 2`]));
    expect(readFileSync(message, 'utf8')).toContain(flags[0] ?? 'no store');
  });
});

test('a first run that fails creates the file, for the cluster with the error', async () => {
  const config = join(directory, 'config.yaml');
  writeFileSync(config, "clusters: {prod: {endpoints: ['https://etcd.invalid:2379'], tls: {caFile: /missing/ca.crt}}}");
  await runInProcess(['run', '--once', '--log-format', 'json', '--config', config, `--metrics-file=${metrics}`]);
  expect(readFileSync(metrics, 'utf8')).toContain(`${FAILURES} 1`);
});

test.each([['backup', '--help'], ['list']])('%s writes no file if it is not meant to back up', async (...args) => {
  await runInProcess([...args, '--metrics-file', metrics]);
  expect(existsSync(metrics)).toBe(false);
});
