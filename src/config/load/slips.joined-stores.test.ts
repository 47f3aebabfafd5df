import { expect, test } from 'vitest';
import { loadConfig } from './load.ts';

const warningsFor = (to: string): readonly string[] => loadConfig({ flags: { to: [to] }, env: {}, cwd: '/srv' }).warnings;

test.each(['/a,s3://bkt/p', '/a, /b', '/a;./b', '/a gs://bkt', 's3://bkt/p,/b', 's3://bkt/p,s3://other', 'disk,offsite'])(
  '--to %s causes a warning',
  (to) => {
    expect(warningsFor(to)).toEqual([expect.stringContaining('give each store its own --to')]);
  },
);

test.each(['/mnt/My Backups/etcd', '/mnt/server=nas,share=backups/etcd', 's3://bkt/p'])('--to %s causes none', (to) => {
  expect(warningsFor(to)).toEqual([]);
});

test('the warning leaves out a SAS token', () => {
  expect(warningsFor('/a,https://account.example.test/box?sig=secret')).toEqual([expect.not.stringContaining('secret')]);
});
