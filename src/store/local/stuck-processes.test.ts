import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { encodeCheck } from '../../format/facts.ts';
import { checkKey } from '../../format/object-keys.ts';
import { nameOfProcess } from '../../disk/temporary-files.ts';
import { recordStuckProcess, readStuckProcesses, narrowToHungStores, requireNoStuckProcess } from '../../disk/stuck-processes.ts';
import { openLocalStore } from './store.ts';

const { signal } = new AbortController();
const ID = '20261122T120000000Z-aaaaaa';

describe('a stuck process', () => {
  let directory = '';
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'given-up-'))));
  afterEach(() => rmSync(directory, { recursive: true }));

  test('blocks deletions and holds in its store until it is gone, but not new backups', async () => {
    const [hung, healthy, stateDir] = ['hung', 'well', 'state'].map((name) => join(directory, name)) as [string, string, string];
    const other = spawn('sleep', ['60']);
    const pid = other.pid!;
    const sinceMs = Date.parse('2026-11-22T12:00:00Z');
    const store = openLocalStore({ type: 'local', name: 'hung', path: hung }, { stateDir });
    await store.put('prod/old', Buffer.from('x'), { signal });
    await recordStuckProcess(stateDir, nameOfProcess(pid), { pid, verb: 'prune', cluster: 'prod', stores: [hung], sinceMs });

    const refusal = {
      code: 'refused',
      message: `${hung} must not be changed now: process ${pid} (prune of prod) has been stuck since 2026-11-22T12:00:00.000Z, cannot be killed, and may still change backups there`,
    };
    const hold = encodeCheck({ schema: 1, time: '2026-11-22T12:00:00.000Z', tool: 'test', kind: 'hold', id: ID });
    const holdKey = checkKey('prod', ID, new Date(sinceMs), 'hold', randomBytes);
    await expect(store.put(holdKey, hold, { signal })).rejects.toMatchObject(refusal);
    await expect(store.delete('prod/old', { signal })).rejects.toMatchObject(refusal);
    await expect(store.sweep({ signal, now: new Date(), olderThanMs: 0 })).rejects.toMatchObject(refusal);
    await expect(store.requireModifiable?.()).rejects.toMatchObject(refusal);
    await store.put('prod/new', Buffer.from('x'), { signal });
    await openLocalStore({ type: 'local', name: 'well', path: healthy }, { stateDir }).put(holdKey, hold, { signal });

    other.kill('SIGKILL');
    await once(other, 'exit');
    expect(await readStuckProcesses(stateDir, Date.now())).toEqual([]);
    expect(readdirSync(join(stateDir, 'given-up'))).toEqual([]);
    await store.put(holdKey, hold, { signal });
    expect(await store.delete('prod/old', { signal })).toEqual({ outcome: 'deleted' });
  });

  test('that may be on one of two disks delays a change until a probe shows which disk hangs', async () => {
    const job = { pid: 7, verb: 'backup', cluster: 'prod', stores: ['/a', '/b'], sinceMs: Date.now() };
    await recordStuckProcess(directory, 'warden-7-123-00000000-aaaaaaaaaaaa', job);
    const outcomes = Promise.allSettled(job.stores.map((store) => requireNoStuckProcess(directory, store, signal)));
    await readStuckProcesses(directory, Date.now());
    await recordStuckProcess(directory, 'warden-8-123-00000000-aaaaaaaaaaaa', { ...job, pid: 8, verb: 'probe', stores: ['/a'] });
    expect(await outcomes).toMatchObject([{ reason: { code: 'refused' } }, { status: 'fulfilled' }]);
  });

  test('expires five minutes after its host was rebooted', async () => {
    const noted = { pid: 7, verb: 'prune', cluster: 'prod', stores: ['/a'], sinceMs: Date.now() };
    // The third field identifies the boot.
    await recordStuckProcess(directory, 'warden-7-123-00000000-aaaaaaaaaaaa', noted);
    expect(await readStuckProcesses(directory, Date.now() + 4 * 60_000)).toEqual([noted]);
    expect(await readStuckProcesses(directory, Date.now() + 6 * 60_000)).toEqual([]);
    expect(readdirSync(join(directory, 'given-up'))).toEqual([]);
  });

  test('does not block its other stores once it is known which disk hangs', () => {
    const job = { pid: 7, verb: 'backup', cluster: 'prod', stores: ['/a', '/b'], sinceMs: 0 };
    const probe = { pid: 8, verb: 'probe', cluster: '', stores: ['/a'], sinceMs: 0 };
    expect(narrowToHungStores([job])).toEqual([job]);
    expect(narrowToHungStores([job, probe])).toEqual([{ ...job, stores: ['/a'] }, probe]);
  });
});
