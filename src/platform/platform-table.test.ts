import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { screenLinesOf } from '../step.ts';
import { type PlatformName, PLATFORM_TABLE } from './platform-table.ts';

const SETTINGS = [{ flag: 'quota-backend-bytes', value: '4294967296' }];

test('every command of every platform is valid shell syntax, and short enough to read', () => {
  const lines = Object.entries(PLATFORM_TABLE).flatMap(([name, row]) => {
    const host = { platform: name as PlatformName, unit: 'etcd' };
    return [
      ...row.stop('etcd').commands,
      ...row.start('etcd'),
      ...row.revive('etcd'),
      ...row.restart('etcd'),
      row.log('etcd') ?? '',
      ...(row.change?.(SETTINGS, host) ?? []),
      ...(row.changeAll?.([SETTINGS], host) ?? []).flatMap(({ commands }) => commands),
      ...(row.keepChange?.commands ?? []),
    ].flatMap(screenLinesOf);
  });
  expect(lines.length).toBeGreaterThan(40);
  expect(lines.filter(({ length }) => length > 160)).toEqual([]);
  const etcdctl = Object.values(PLATFORM_TABLE).map((row) => row.etcdctl?.('member', 'list'));
  execFileSync('bash', ['-n'], { input: [...lines, ...etcdctl].join('\n') });
});
