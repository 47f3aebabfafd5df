import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { DrillSummary } from '../../verify/drill-summary.ts';
import { leaderHistoryFile } from './raft-leader-changes.ts';
import { EMPTY_SLOT_STATE, type SlotState } from './slots.ts';
import { drillStateFile, slotStateFile } from './state-files.ts';

const STATE: SlotState = { handled: [[1_795_000_000_000, 1_795_000_600_000]], lastDueMs: 1_795_000_600_000, pending: undefined };

const succeeded = {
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
const entry: DrillSummary = { store: 'local', firstMs: 1, last: succeeded, sound: succeeded, failed: undefined };

let directory = '';
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'state-'))));
afterEach(() => rmSync(directory, { recursive: true }));

describe('the schedule state', () => {
  test('is read back as it was written, from the only file in the directory', async () => {
    const file = slotStateFile(directory, 'prod');
    await file.write(STATE);
    await file.write(STATE);
    expect(await file.read()).toEqual({ state: STATE, problem: undefined });
    expect(readdirSync(join(directory, 'schedule'))).toEqual(['prod.json']);
  });

  test('is empty without a file, which is not a problem', async () => {
    expect(await slotStateFile(directory, 'prod').read()).toEqual({ state: EMPTY_SLOT_STATE, problem: undefined });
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
    const file = slotStateFile(directory, 'prod');
    await file.write(STATE);
    writeFileSync(join(directory, 'schedule', 'prod.json'), text);
    const { state, problem } = await file.read();
    expect(state).toEqual(EMPTY_SLOT_STATE);
    expect(problem).toContain('prod.json is damaged or from a different version');
    await file.write(STATE);
    expect((await file.read()).state).toEqual(STATE);
  });
});

describe('the drill state', () => {
  test('is read back as it was written', async () => {
    const file = drillStateFile(directory, 'prod');
    expect(await file.read()).toEqual({ state: new Map(), problem: undefined });
    await file.write(new Map([['local', entry]]));
    expect(await file.read()).toEqual({ state: new Map([['local', entry]]), problem: undefined });
  });

  test.each([
    ['truncated', (text: string) => text.slice(0, -9)],
    ['for a different cluster', (text: string) => text.replace('prod', 'test')],
    ['from a newer version', (text: string) => text.replace('"schema":1', '"schema":2')],
    ['not an object', () => '7'],
    ['too long', () => ' '.repeat(300_000)],
  ])('starts empty if the file is %s', async (_, corrupt) => {
    const path = join(directory, 'drills', 'prod.json');
    await drillStateFile(directory, 'prod').write(new Map([['local', entry]]));
    writeFileSync(path, corrupt(readFileSync(path, 'utf8')));
    const { state, problem } = await drillStateFile(directory, 'prod').read();
    expect(state.size).toBe(0);
    expect(problem).toContain('damaged or from a different version');
  });

  test('starts empty if the file cannot be read', async () => {
    mkdirSync(join(directory, 'drills', 'prod.json'), { recursive: true });
    const file = drillStateFile(directory, 'prod');
    expect((await file.read()).problem).toContain('cannot be read');
    await expect(file.write(new Map())).rejects.toThrow(/EISDIR|ENOTEMPTY|EEXIST/);
  });
});

describe('the leader history', () => {
  const state = {
    last: { clusterId: 'abc', leader: 'm2', term: '18446744073709551615', seenMs: 7 },
    changes: [{ atMs: 5, from: 'm1', to: 'm2', term: '18446744073709551615', planned: false }],
  };

  test('is read back as it was written, and stays short', async () => {
    const file = leaderHistoryFile(directory, 'prod');
    await file.write(state);
    expect(await file.read()).toEqual({ state, problem: undefined });
    await file.write({ ...state, changes: Array.from({ length: 600 }, () => state.changes[0]!) });
    expect((await file.read()).state.changes).toHaveLength(500);
  });

  test.each([
    ['a term that is not a number', { ...state, last: { ...state.last, term: '0x7' } }],
    ['a change without a time', { ...state, changes: [{ ...state.changes[0], atMs: 'now' }] }],
    ['no list', { last: null }],
  ])('starts empty with %s', async (_, content) => {
    const file = leaderHistoryFile(directory, 'prod');
    await file.write(state);
    writeFileSync(join(directory, 'leaders', 'prod.json'), JSON.stringify({ schema: 1, cluster: 'prod', ...content }));
    expect(await file.read()).toMatchObject({
      state: { last: undefined, changes: [] },
      problem: expect.stringContaining('damaged') as string,
    });
  });
});

test('a slot that another daemon with the same cluster name has handled for other stores is still due', async () => {
  const state = { handled: [[1000, 1000] as const], lastDueMs: 1000, pending: undefined };
  const fileFor = (...storeIds: string[]) => slotStateFile(directory, 'shared', () => storeIds);
  await fileFor('a').write(state);
  expect(await fileFor('b').read()).toEqual({ state: EMPTY_SLOT_STATE, problem: expect.stringContaining('its own stateDir') as string });
  expect((await fileFor('a', 'added').read()).state).toEqual(state);
});
