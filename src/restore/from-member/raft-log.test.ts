import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { bytesField, numberField } from '../build/directory/encoding.ts';
import { CRC, ENTRY, HARD_STATE, METADATA, SNAPSHOT } from '../../data-dir/wal.ts';
import { recordEncoder } from '../build/directory/raft-files.ts';
import { type RaftLog, readRaftLog } from './raft-log.ts';

const { signal } = new AbortController();

let directory: string;
beforeEach(() => {
  const own = (directory = temporaryDirectory('raft-log'));
  return () => removeDirectory(own);
});

type Record = readonly [type: number, data?: Buffer];

function entry(index: number, term = 2, data = 'x'.repeat(50)): Record {
  return [ENTRY, Buffer.concat([numberField(1, 0), numberField(2, term), numberField(3, index), bytesField(4, Buffer.from(data))])];
}

function state(commit: number): Record {
  return [HARD_STATE, Buffer.concat([numberField(1, 2), numberField(2, 7), numberField(3, commit)])];
}

function snapshot(index: number): Record {
  return [SNAPSHOT, Buffer.concat([numberField(1, index), numberField(2, 2)])];
}

const OWNER: Record = [METADATA, Buffer.concat([numberField(1, 7), numberField(2, 9)])];

/** Writes one WAL file for each list of records, padded with zeros as etcd does. */
function write(...files: readonly { first: number; records: readonly Record[] }[]): string[] {
  const encode = recordEncoder();
  mkdirSync(directory, { recursive: true });
  return files.map(({ first, records }, sequence) => {
    const path = join(directory, `${hex(sequence)}-${hex(first)}.wal`);
    const frames = [[CRC] as const, OWNER, ...records].map(([type, data]) => encode(type, data));
    writeFileSync(path, Buffer.concat([...frames, Buffer.alloc(4096)]));
    return path;
  });
}

function hex(value: number): string {
  return value.toString(16).padStart(16, '0');
}

async function read(applied: number): Promise<RaftLog> {
  const log = await readRaftLog(directory, applied, signal);
  if (typeof log === 'string') throw new Error(log);
  return log;
}

describe('the raft log of a member', () => {
  test('spans several files, and has the member ID and cluster ID', async () => {
    write({ first: 0, records: [entry(1), entry(2), state(1)] }, { first: 3, records: [entry(3), entry(4), state(3)] });
    const log = await read(2);
    expect(log).toMatchObject({
      memberId: 7n,
      clusterId: 9n,
      first: 3,
      last: { index: 4, term: 2 },
      commit: 3,
      termBefore: 2,
      flaw: undefined,
    });
    expect(log.entries).toHaveLength(2);
  });

  test('keeps the entries of the later leader if two leaders wrote the same index', async () => {
    write({ first: 0, records: [entry(1), entry(2), entry(3), entry(4), entry(3, 5)] });
    const log = await read(1);
    expect(log.last).toEqual({ index: 3, term: 5 });
    expect(log.entries.map(({ term }) => term)).toEqual([2, 5]);
  });

  test('restarts after a snapshot from the leader', async () => {
    write({ first: 0, records: [entry(1), entry(2), snapshot(500), entry(501)] });
    expect(await read(500)).toMatchObject({ first: 501, last: { index: 501 }, snapshot: { index: 500 }, termBefore: 2, flaw: undefined });
  });

  test('ends before a partially written record', async () => {
    const [path = ''] = write({ first: 0, records: [entry(1), entry(2, 2, 'y'.repeat(3000))] });
    const bytes = readFileSync(path);
    const at = bytes.indexOf('y'.repeat(3000));
    bytes.fill(0, at + 1000, at + 3000);
    writeFileSync(path, bytes);
    expect(await read(0)).toMatchObject({ last: { index: 1 }, flaw: { kind: 'torn' } });
    writeFileSync(path, bytes.subarray(0, at + 1000));
    expect(await read(0)).toMatchObject({ last: { index: 1 }, flaw: { kind: 'torn' } });
  });

  test('ends before a damaged record, and reports the damage', async () => {
    const [path = ''] = write({ first: 0, records: [entry(1), entry(2, 2, 'y'.repeat(300)), entry(3)] });
    const bytes = readFileSync(path);
    bytes.fill('z', bytes.indexOf('yyyy'), bytes.indexOf('yyyy') + 10);
    writeFileSync(path, bytes);
    const { last, flaw } = await read(0);
    expect(last.index).toBe(1);
    expect(flaw).toMatchObject({ kind: 'damaged', message: expect.stringMatching(/wrong CRC at byte \d+ of 0000/) as string });
  });

  test('does not skip a missing file', async () => {
    const [, second = ''] = write({ first: 0, records: [entry(1)] }, { first: 2, records: [entry(2)] }, { first: 3, records: [entry(3)] });
    rmSync(second);
    expect(await read(0)).toMatchObject({ last: { index: 1 }, flaw: { kind: 'damaged' } });
  });

  test('is reported as missing if there are no WAL files', async () => {
    expect(await readRaftLog(join(directory, 'other'), 0, signal)).toMatch(/has no write-ahead log/);
  });
});
