import { expect, test } from 'vitest';
import { runInProcess } from '../../test/support/run-in-process.ts';
import { definition as init } from './commands/daemon/init.ts';
import { emptyValueWarningsOf } from './lifecycle/empty-values.ts';
import { checkUnquotedTimes } from './unquoted-time.ts';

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

test.each([
  ['--recipients', 'that no key is given'],
  ['--signing-trusted', 'that signatures are not checked'],
])('`config print` warns of an empty %s', async (flag, meaning) => {
  const stderr = expect.stringContaining(`warning: ${flag} is empty, which means ${meaning}`);
  expect(await runInProcess(['config', 'print', '--to', '/srv/backups', flag, ''])).toMatchObject({ code: 0, stderr });
});

test('init says that an empty --backup-files stores no host files', () => {
  const warnings = emptyValueWarningsOf({ definition: { ...init, name: 'init' }, options: { backupFiles: [''] } });
  expect(warnings).toEqual([expect.stringContaining('no host files are stored')]);
});
