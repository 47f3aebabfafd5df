import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { builtOf, parseJournal } from './journal.ts';

const SAVED = readFileSync(join(import.meta.dirname, '../../../test/fixtures/release-1.1.0/pod-journal.json'), 'utf8');

test('a journal without an account keeps all its fields, and its given-up writes count as unknown', () => {
  const journal = parseJournal(SAVED, 'configmap/etcd-recover');
  expect(journal).toEqual({
    ...JSON.parse(SAVED),
    mode: 'rebuild',
    histories: {
      kept: { kind: 'backup', name: '20270105T040223705Z-a8yywy', revision: '5' },
      others: [],
      omissions: [{ certainty: 'unknown', message: 'all writes that this data lacks, if there were any' }],
    },
  });
  expect(builtOf(journal).restoreRecord.clusterId).toBe(journal.successor);
});

test('a journal with a newer schema is refused', () => {
  expect(() => parseJournal('{"schema":2}', 'configmap/etcd-recover')).toThrow('configmap/etcd-recover has schema 2');
});
