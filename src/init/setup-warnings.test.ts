import { expect, test } from 'vitest';
import type { RecordedEtcd } from '../platform/record/record.ts';
import { recordProblemsOf } from './setup-warnings.ts';

const DIRECTORIES = { dataDir: '/data', realDatabaseDir: '/data/member/snap', realWalDir: '/data/member/wal' };
const URLS = { peerUrls: [], clientUrls: [], listenClientUrls: [] };
const RECORDED: RecordedEtcd = { label: 'etcd.service', name: 'm1', ...URLS, directories: DIRECTORIES, settings: [], files: [] };

test('an edit that changes no recorded value leaves the record valid', () => {
  expect(recordProblemsOf([{ ...RECORDED, files: [{ path: '/etc/default/etcd', modifiedMs: 1 }] }], [RECORDED])).toEqual([]);
});

test.each<[string, Partial<RecordedEtcd>]>([
  ['the record of events.service is missing', { label: 'events.service' }],
  ['the directory of the WAL is /fast, recorded as /data/member/wal', { directories: { ...DIRECTORIES, realWalDir: '/fast' } }],
  ['max-wals is 2, recorded as unset', { settings: [{ name: 'max-wals', value: '2', source: 'flag' }] }],
])('root is told that %s', (text, change) => {
  expect(recordProblemsOf([{ ...RECORDED, ...change }], [RECORDED])).toEqual([expect.stringContaining(text)]);
});
