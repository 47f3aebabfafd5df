import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { boltFile } from '../../test/support/database/bolt-file.ts';
import { type Change, recordsOf } from '../../test/support/database/records.ts';
import { newSuccession } from '../backup/succession/in-stores.ts';
import { encodeSuccessions, type Succession } from '../format/succession.ts';
import { readMembersIn, readSuccessionsOnDisk } from './situation.ts';

const { signal } = new AbortController();
const KEY = Buffer.from('/warden/succession');

function recoveryOf(predecessor: string, successor: string): Succession {
  const source = { kind: 'disk', revision: '1' };
  return newSuccession({ cluster: 'main', predecessor, successor, source, revision: '1', members: [], lost: [] }, new Date(0));
}

const FIRST = recoveryOf('a1', 'b2');
const SECOND = recoveryOf('b2', 'c3');
const put = (...records: Succession[]): Partial<Change> => ({ value: Buffer.from(encodeSuccessions(records)) });

test.each<[string, Partial<Change>[], Succession[]]>([
  ['the newest records', [put(FIRST), put(FIRST, SECOND), { key: Buffer.from('other') }], [FIRST, SECOND]],
  ['no record of the cluster that it was restored from', [put(FIRST)], []],
  ['no record after the key was deleted', [put(SECOND), { tombstone: true }], []],
  ['no record after a client has overwritten the key', [put(SECOND), { value: Buffer.from('x') }], []],
])('a database shows %s', async (_, changes, expected) => {
  const directory = mkdtempSync(join(tmpdir(), 'stopped-database-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const usual = { key: KEY, sub: 0n, tombstone: false, createRevision: 2n, version: 1n, lease: 0n, value: Buffer.alloc(0) };
  const records = recordsOf(changes.map((change, index) => ({ ...usual, main: BigInt(index + 2), ...change })));
  const database = join(directory, 'db');
  writeFileSync(database, boltFile({ key: records, meta: [] }).bytes);
  expect(await readSuccessionsOnDisk(database, 'c3', { keyPrefix: '/warden', signal })).toEqual(expected);
});

test('an unreadable database shows neither records nor members', async () => {
  expect(await readSuccessionsOnDisk(import.meta.filename, 'c3', { keyPrefix: '/warden', signal })).toEqual([]);
  expect(await readMembersIn(import.meta.dirname, signal)).toEqual([]);
});
