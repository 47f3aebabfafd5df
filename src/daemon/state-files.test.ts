import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { DrillSurvey } from '../verify/drill-survey.ts';
import { leaderMemoryFile } from './leader-changes.ts';
import { EMPTY_MEMORY, type SlotMemory } from './slots.ts';
import { drillMemoryFile, slotMemoryFile } from './state-files.ts';

const MEMORY: SlotMemory = { handled: [[1_795_000_000_000, 1_795_000_600_000]], lastDueMs: 1_795_000_600_000, pending: undefined };

const sound = {
  atMs: 5,
  id: 'x',
  outcome: 'ok',
  level: 'started',
  reason: undefined,
  recoveryMs: 7,
  keyCount: 1,
  sampled: 1,
  etcd: '3.6.16',
} as const;
const entry: DrillSurvey = { store: 'local', firstMs: 1, last: sound, sound, failed: undefined };

let folder = '';
beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'state-'))));
afterEach(() => rmSync(folder, { recursive: true }));

describe('the schedule state', () => {
  test('is read back as it was written, from the only file in the directory', async () => {
    const file = slotMemoryFile(folder, 'prod');
    await file.write(MEMORY);
    await file.write(MEMORY);
    expect(await file.read()).toEqual({ memory: MEMORY, problem: undefined });
    expect(readdirSync(join(folder, 'schedule'))).toEqual(['prod.json']);
  });

  test('is empty without a file, which is not a problem', async () => {
    expect(await slotMemoryFile(folder, 'prod').read()).toEqual({ memory: EMPTY_MEMORY, problem: undefined });
  });

  test.each([
    ['zero length', ''],
    ['truncated', '{"schema":1,"cluster":"prod","hand'],
    ['random bytes', '\u0000\u0007\ufffd\u0012garbage'],
    ['valid JSON of the wrong shape', '[1,2,3]'],
    ['an invalid range', '{"schema":1,"cluster":"prod","handled":[[5]],"lastDueMs":null}'],
    ['a range that runs backwards', '{"schema":1,"cluster":"prod","handled":[[5,4]],"lastDueMs":null}'],
    ['a time that no Date can hold', '{"schema":1,"cluster":"prod","handled":[],"lastDueMs":1e300}'],
    ['a newer schema', '{"schema":2,"cluster":"prod","handled":[],"lastDueMs":null}'],
    ['for a different cluster', '{"schema":1,"cluster":"test","handled":[],"lastDueMs":null}'],
    ['far too long', `{"schema":1,"cluster":"prod","handled":[],"lastDueMs":null}${' '.repeat(300_000)}`],
  ])('starts empty if the file is %s', async (_, text) => {
    const file = slotMemoryFile(folder, 'prod');
    await file.write(MEMORY);
    writeFileSync(join(folder, 'schedule', 'prod.json'), text);
    const { memory, problem } = await file.read();
    expect(memory).toEqual(EMPTY_MEMORY);
    expect(problem).toContain('prod.json is damaged or from a different version');
    await file.write(MEMORY);
    expect((await file.read()).memory).toEqual(MEMORY);
  });
});

describe('the drill state', () => {
  test('is read back as it was written', async () => {
    const file = drillMemoryFile(folder, 'prod');
    expect(await file.read()).toEqual({ memory: new Map(), problem: undefined });
    await file.write(new Map([['local', entry]]));
    expect(await file.read()).toEqual({ memory: new Map([['local', entry]]), problem: undefined });
  });

  test.each([
    ['truncated', (text: string) => text.slice(0, -9)],
    ['for a different cluster', (text: string) => text.replace('prod', 'test')],
    ['from a newer version', (text: string) => text.replace('"schema":1', '"schema":2')],
    ['not an object', () => '7'],
    ['too long', () => ' '.repeat(300_000)],
  ])('starts empty if the file is %s', async (_, spoil) => {
    const path = join(folder, 'drills', 'prod.json');
    await drillMemoryFile(folder, 'prod').write(new Map([['local', entry]]));
    writeFileSync(path, spoil(readFileSync(path, 'utf8')));
    const { memory, problem } = await drillMemoryFile(folder, 'prod').read();
    expect(memory.size).toBe(0);
    expect(problem).toContain('damaged or from a different version');
  });

  test('starts empty if the file cannot be read', async () => {
    mkdirSync(join(folder, 'drills', 'prod.json'), { recursive: true });
    const file = drillMemoryFile(folder, 'prod');
    expect((await file.read()).problem).toContain('cannot be read');
    await expect(file.write(new Map())).rejects.toThrow(/EISDIR|ENOTEMPTY|EEXIST/);
  });
});

describe('the leader history', () => {
  const memory = {
    last: { clusterId: 'abc', leader: 'm2', term: '18446744073709551615', seenMs: 7 },
    changes: [{ atMs: 5, from: 'm1', to: 'm2', term: '18446744073709551615', planned: false }],
  };

  test('is read back as it was written, and stays short', async () => {
    const file = leaderMemoryFile(folder, 'prod');
    await file.write(memory);
    expect(await file.read()).toEqual({ memory, problem: undefined });
    await file.write({ ...memory, changes: Array.from({ length: 600 }, () => memory.changes[0]!) });
    expect((await file.read()).memory.changes).toHaveLength(500);
  });

  test.each([
    ['a term that is not a number', { ...memory, last: { ...memory.last, term: '0x7' } }],
    ['a change without a time', { ...memory, changes: [{ ...memory.changes[0], atMs: 'now' }] }],
    ['no list', { last: null }],
  ])('starts empty with %s', async (_, content) => {
    const file = leaderMemoryFile(folder, 'prod');
    await file.write(memory);
    writeFileSync(join(folder, 'leaders', 'prod.json'), JSON.stringify({ schema: 1, cluster: 'prod', ...content }));
    expect(await file.read()).toMatchObject({
      memory: { last: undefined, changes: [] },
      problem: expect.stringContaining('damaged') as string,
    });
  });
});
