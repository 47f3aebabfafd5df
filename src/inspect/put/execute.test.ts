import { describe, expect, test } from 'vitest';
import { memoryDirectory, memoryKeys, type MemoryKeys } from '../../../test/support/etcd/memory-keys.ts';
import { WardenError } from '../../errors.ts';
import { executePut, type ExecuteRequest, type ExecuteResult } from './execute.ts';
import { planPut, type PutPlan } from './plan.ts';

const KEYS = Array.from({ length: 250 }, (_, at) => ({ key: `/k/${1000 + at}`, main: at + 2, value: `value ${at}` }));
const directory = memoryDirectory(KEYS);
const signal = new AbortController().signal;
const TIMEOUT = new WardenError('timeout', 'no response');

function planFor(live: MemoryKeys): Promise<PutPlan> {
  return planPut({ directory, live, range: {}, at: 1000n, withLease: false, preview: () => '', signal });
}

async function execute(live: MemoryKeys, { changes }: PutPlan, more: Partial<ExecuteRequest> = {}): Promise<ExecuteResult> {
  return executePut({ changes, directory, live, signal, ...more });
}

function counts({ puts }: ExecuteResult): Record<string, number> {
  const counted: Record<string, number> = {};
  for (const { outcome } of puts) counted[outcome] = (counted[outcome] ?? 0) + 1;
  return counted;
}

function holdsAll(live: MemoryKeys): boolean {
  return KEYS.every(({ key, value }) => live.keys.get(key)?.value.toString() === value);
}

describe('putting keys back', () => {
  test('uses transactions of a hundred keys', async () => {
    const live = memoryKeys();
    const done: number[] = [];
    const executed = await execute(live, await planFor(live), { onProgress: (count) => done.push(count) });
    expect(counts(executed)).toEqual({ put: 250 });
    expect(executed.stopped).toBeUndefined();
    expect(live.transactions.map((puts) => puts.length)).toEqual([100, 100, 50]);
    expect(done).toEqual([100, 200, 250]);
    expect(holdsAll(live)).toBe(true);
  });

  test('leaves keys alone that another client changed, created or deleted, and puts the others', async () => {
    const live = memoryKeys();
    live.set('/k/1000', 'to be changed');
    live.set('/k/1001', 'to be deleted');
    const plan = await planFor(live);
    live.set('/k/1000', 'newer');
    live.remove('/k/1001');
    live.set('/k/1002', 'appeared');
    live.set('/k/1003', 'value 3');
    const executed = await execute(live, plan);
    expect(counts(executed)).toEqual({ put: 246, conflict: 3, 'already-there': 1 });
    expect(executed.puts.slice(0, 3).map(({ reason }) => reason)).toEqual([
      'another client changed it at mod revision 4, after 2',
      'another client deleted it after mod revision 3',
      'another client created it at mod revision 6',
    ]);
    expect(live.keys.get('/k/1000')?.value.toString()).toBe('newer');
    expect(live.keys.has('/k/1001')).toBe(false);
    expect(live.keys.get('/k/1002')?.value.toString()).toBe('appeared');
  });

  test('re-reads the keys after a lost response, and does not retry a committed transaction', async () => {
    const live = memoryKeys();
    const plan = await planFor(live);
    let round = 0;
    live.before = (_puts, apply) => {
      if (round++ > 0) return undefined;
      apply();
      return { outcome: 'unclear', error: TIMEOUT };
    };
    expect(counts(await execute(live, plan))).toEqual({ put: 250 });
    expect(live.transactions.map((puts) => puts.length)).toEqual([100, 100, 50]);
  });

  test('retries a lost request', async () => {
    const live = memoryKeys();
    const plan = await planFor(live);
    let round = 0;
    live.before = () => (round++ === 0 ? { outcome: 'unclear', error: TIMEOUT } : undefined);
    expect(counts(await execute(live, plan))).toEqual({ put: 250 });
    expect(live.transactions.map((puts) => puts.length)).toEqual([100, 100, 100, 50]);
    expect(holdsAll(live)).toBe(true);
  });

  test('does not put a key twice if the response was lost and another client deleted it', async () => {
    const live = memoryKeys();
    live.set('/k/1000', 'old');
    const plan = await planFor(live);
    let round = 0;
    live.before = (_puts, apply) => {
      if (round++ > 0) return undefined;
      apply();
      live.remove('/k/1000');
      return { outcome: 'unclear', error: TIMEOUT };
    };
    const executed = await execute(live, plan);
    expect(counts(executed)).toEqual({ put: 249, conflict: 1 });
    expect(live.keys.has('/k/1000')).toBe(false);
  });

  test('stops when responses keep getting lost, and names keys that may have been put; a rerun puts the rest', async () => {
    const live = memoryKeys();
    let losesResponses = true;
    live.before = () => (losesResponses && live.transactions.length > 1 ? { outcome: 'unclear', error: TIMEOUT } : undefined);
    const executed = await execute(live, await planFor(live));
    expect(counts(executed)).toEqual({ put: 100, failed: 100, 'not-tried': 50 });
    expect(executed.stopped).toBe(TIMEOUT);
    expect(executed.puts[100]?.reason).toBe('it may have been put: no response');
    losesResponses = false;
    const again = await planFor(live);
    expect(again).toMatchObject({ same: 100 });
    expect(counts(await execute(live, again))).toEqual({ put: 150 });
    expect(holdsAll(live)).toBe(true);
  });

  test('stops if it cannot read the keys after a lost response', async () => {
    const live = memoryKeys();
    const plan = await planFor(live);
    live.before = () => ({ outcome: 'unclear', error: TIMEOUT });
    const executed = await execute({ ...live, read: () => Promise.reject(new WardenError('no-quorum', 'no leader')) }, plan);
    expect(counts(executed)).toEqual({ failed: 100, 'not-tried': 150 });
    expect(executed.stopped).toBe(TIMEOUT);
  });

  test('stops if it cannot read the keys after a failed condition, and marks no key as failed', async () => {
    const live = memoryKeys();
    const plan = await planFor(live);
    live.set('/k/1000', 'newer');
    const noQuorum = new WardenError('no-quorum', 'no leader');
    const executed = await execute({ ...live, read: () => Promise.reject(noQuorum) }, plan);
    expect(counts(executed)).toEqual({ 'not-tried': 250 });
    expect(executed.stopped).toBe(noQuorum);
  });

  test('stops with the reason when etcd rejects the transaction', async () => {
    const live = memoryKeys();
    const plan = await planFor(live);
    const denied = new WardenError('permission-denied', 'not allowed');
    const executed = await execute({ ...live, put: () => Promise.reject(denied) }, plan);
    expect(counts(executed)).toEqual({ failed: 100, 'not-tried': 150 });
    expect(executed.stopped).toBe(denied);
    const odd = await execute({ ...live, put: () => Promise.reject(new TypeError('odd')) }, plan);
    expect(odd.stopped).toMatchObject({ code: 'failed', message: 'odd' });
  });

  test('determines which keys etcd has put although it reported NOSPACE', async () => {
    const live = memoryKeys();
    const plan = await planFor(live);
    const full = new WardenError('no-space', 'database space exceeded');
    let round = 0;
    const put: MemoryKeys['put'] = async (puts, own) => {
      if (++round === 2) await live.put(puts, own);
      if (round >= 2) throw full;
      return live.put(puts, own);
    };
    const first = await execute({ ...live, put }, plan);
    expect(counts(first)).toEqual({ put: 200, 'not-tried': 50 });
    expect(first.stopped).toBe(full);
    const second = await execute({ ...live, put }, await planFor(live));
    expect(counts(second)).toEqual({ failed: 50 });
    const unreadable = await execute({ ...live, put, read: () => Promise.reject(new Error('no')) }, await planFor(live));
    expect(counts(unreadable)).toEqual({ failed: 50 });
    expect(unreadable.puts[0]?.reason).toBe('it may have been put: database space exceeded');
  });

  test('halves a transaction that is too large for etcd, and reports a key that is too large', async () => {
    const live = memoryKeys();
    const plan = await planFor(live);
    const tooLarge = new WardenError('etcd-failed', 'etcdserver: request is too large', {
      cause: new Error('etcdserver: request is too large'),
    });
    const put: MemoryKeys['put'] = async (puts) => {
      if (puts.length > 30 || puts.some(({ key }) => String(key) === '/k/1007')) throw tooLarge;
      return live.put(puts, undefined);
    };
    const executed = await execute({ ...live, put }, plan);
    expect(counts(executed)).toEqual({ put: 249, failed: 1 });
    expect(executed.puts[7]).toMatchObject({ outcome: 'failed', reason: expect.stringContaining(tooLarge.message) as string });
    expect(executed.stopped).toBeUndefined();
  });

  test('gives up on a key that other clients keep changing', async () => {
    const live = memoryKeys();
    const plan = await planFor(live);
    // The change that failed the condition is no longer visible when the keys are re-read.
    live.before = () => ({ outcome: 'changed' });
    const executed = await execute(live, { ...plan, changes: plan.changes.slice(0, 2) });
    expect(counts(executed)).toEqual({ conflict: 2 });
    expect(live.transactions).toHaveLength(4);
  });

  test('stops between batches when the signal is aborted', async () => {
    const live = memoryKeys();
    const stop = new AbortController();
    const executed = await execute(live, await planFor(live), { signal: stop.signal, onProgress: () => stop.abort() });
    expect(counts(executed)).toEqual({ put: 100, 'not-tried': 150 });
    expect(executed.stopped).toMatchObject({ code: 'interrupted' });
    const reason = new WardenError('interrupted', 'stopped by SIGINT');
    const before = await execute(live, await planFor(live), { signal: AbortSignal.abort(reason) });
    expect(before.stopped).toBe(reason);
    expect(counts(before)).toEqual({ 'not-tried': 150 });
  });

  test('stops when the backup becomes unreadable, and reports the finished keys', async () => {
    const live = memoryKeys();
    const plan = await planFor(live);
    const gone = new WardenError('object-missing', 'it is gone');
    const executed = await execute(live, plan, {
      directory: {
        ...directory,
        value: (entry, revision, own) => (revision.main > 150n ? Promise.reject(gone) : directory.value(entry, revision, own)),
      },
    });
    expect(counts(executed)).toEqual({ put: 100, 'not-tried': 150 });
    expect(executed.stopped).toBe(gone);
  });
});
