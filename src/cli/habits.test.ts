import { expect, test } from 'vitest';
import { runInProcess } from '../../test/support/run-in-process.ts';
import { definition as init } from './commands/daemon/init.ts';
import { checkEmptyValues } from './lifecycle/configure.ts';
import { checkUnquotedTimes } from './args.ts';

test.each([
  ['get latest /a --prefix', 'etcd-warden keys ID PREFIX'],
  ['get latest /a --rev=5', 'use --revision'],
  ['status -v', '--log-level debug'],
  ['list --endpoint-url http://s3', '--s3-endpoint'],
  ['list /srv/backups', 'use --from /srv/backups'],
  ['list s3://bucket/etcd --s3-endpoint http://s3', 'use --from s3://bucket/etcd'],
  ['list /etc/warden.yaml', 'use --config /etc/warden.yaml'],
  ['prune backups --dry-run', 'name the store with --from'],
  ['backup snapshot.db', 'etcd-warden backup --to DIRECTORY'],
  ['restore latest --from /srv/backups --to /srv/data', '--data-dir'],
  ['diff latest 2027-01-02 10:30 --exit-code', "'2027-01-02 10:30'"],
  ['keys latest --at=2027-01-02 9:30:15 +0800', "'2027-01-02 09:30:15 +0800'"],
])('`%s` is refused with our spelling', async (line, spelling) => {
  expect(await runInProcess(line.split(' '))).toMatchObject({ code: 2, stderr: expect.stringContaining(spelling) });
});

test('a key may look like a clock time, and a time zone that stands alone gets a warning', () => {
  expect(checkUnquotedTimes(['2027-01-02', '--', '10:30'])).toEqual([]);
  expect(checkUnquotedTimes(['2027-01-02T10:30', '+08:00'])).toEqual([expect.stringContaining('not the time zone')]);
});

test.each<readonly [string, string, number]>([
  ['config print', '--recipients', 14],
  ['restore --latest', '--signing-trusted', 14],
  ['backup', '--signing-trusted', 14],
  ['restore --latest', '--identity-file', 2],
  ['backup', '--signing-key-file', 2],
  ...['--compaction', '--keep-history', '--emergency-keep', '--emergency-keep-revisions'].map((flag) => ['run --once', flag, 2] as const),
])('`%s` refuses an empty %s', async (line, flag, code) => {
  const result = await runInProcess([...line.split(' '), '--to', '/srv/backups', flag, '']);
  expect(result).toMatchObject({ code, stderr: expect.stringContaining(flag) });
});

test('--no-config ignores the file of the environment, and excludes --config', async () => {
  const env = { ETCD_WARDEN_CONFIG: '/missing.yaml' };
  expect((await runInProcess(['config', 'print', '--no-config', '--json'], { env })).json()).toMatchObject({ file: null });
  const both = await runInProcess(['config', 'print', '--no-config', '--config', '/missing.yaml']);
  expect(both).toMatchObject({ code: 2, stderr: expect.stringContaining('only one of --config and --no-config') });
});

test('init says that an empty --backup-files stores no host files', () => {
  const warnings = checkEmptyValues({ definition: { ...init, name: 'init' }, options: { backupFiles: [''] } });
  expect(warnings).toEqual([expect.stringContaining('stores no host files')]);
});
