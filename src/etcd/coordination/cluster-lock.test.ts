import { describe, expect, test } from 'vitest';
import { asError, WardenError } from '../../errors.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { ClusterLock, type ClusterLockOptions } from './cluster-lock.ts';
import type { Lock, LockResult } from './coordination.ts';

const { signal } = new AbortController();
const BUSY: LockResult = { outcome: 'held-by-other', holder: 'h pid 1 (backup of main)' };
const ALL_OPERATIONS = ['backup', 'proof', 'maintenance', 'memberChange', 'memberReplace'] as const;

function unavailable(code: WardenError['code'], elected?: string): LockResult {
  return { outcome: 'unavailable', reason: `because of ${code}`, code, elected };
}

interface Fixture {
  readonly lock: ClusterLock;
  /** The next response from etcd. */
  response: LockResult;
  readonly requests: { readonly purpose: string; readonly ttlSeconds: number | undefined; readonly outlive: boolean | undefined }[];
  readonly warnings: string[];
}

function createFixture(work: ClusterLockOptions['work'], response: LockResult, changes: Partial<ClusterLockOptions> = {}): Fixture {
  const fixture: Omit<Fixture, 'lock'> = { response, requests: [], warnings: [] };
  const coordination = {
    lock: async (purpose: string, _?: AbortSignal, options: { ttlSeconds?: number | undefined; outlive?: boolean } = {}) => {
      fixture.requests.push({ purpose, ttlSeconds: options.ttlSeconds, outlive: options.outlive });
      return fixture.response;
    },
  };
  const logger = { ...silentLogger, warn: (_: object, message: string) => fixture.warnings.push(message) };
  const lock = new ClusterLock(coordination, { work, purpose: 'a test', keyPrefix: '/etcd-warden/', logger, ...changes });
  return Object.assign(fixture, { lock });
}

function heldLock(): Lock & { held: boolean; lose: (holder: string | undefined) => void; released: number } {
  return {
    clusterId: 0xaan,
    held: true,
    released: 0,
    lose: () => {},
    onLost(listener) {
      this.lose = listener;
    },
    fetchOtherHolder: async () => undefined,
    async release() {
      this.released++;
    },
  };
}

/** For each operation: its lock state after this response, or the error code if it is refused. */
async function outcomes(response: LockResult): Promise<Record<string, string>> {
  const all = ALL_OPERATIONS.map(async (work) => {
    const { lock } = createFixture(work, response);
    return [
      work,
      await lock.acquire(signal).then(
        () => lock.state.state,
        (error: WardenError) => error.code,
      ),
    ] as const;
  });
  return Object.fromEntries(await Promise.all(all));
}

describe('without the lock', () => {
  test('backups and proofs continue unless the cluster is ambiguous', async () => {
    for (const code of ['no-space', 'corrupt', 'no-quorum', 'timeout', 'unreachable', 'permission-denied'] as const)
      expect(await outcomes(unavailable(code, 'h pid 2'))).toMatchObject({ backup: 'without', proof: 'without' });
    for (const code of ['cluster-ids-disagree', 'separate-clusters'] as const)
      expect(await outcomes(unavailable(code))).toMatchObject({ backup: code, proof: code });
  });

  test('maintenance and member changes continue only under an alarm', async () => {
    for (const code of ['no-quorum', 'timeout', 'permission-denied', 'cluster-ids-disagree'] as const)
      expect(await outcomes(unavailable(code))).toMatchObject({ maintenance: code, memberChange: code });
    for (const code of ['no-space', 'corrupt'] as const)
      expect(await outcomes(unavailable(code))).toMatchObject({ maintenance: 'without', memberChange: 'without' });
  });

  test('member replacement continues unless the user lacks permission', async () => {
    for (const code of ['no-space', 'corrupt', 'no-quorum', 'timeout', 'cluster-ids-disagree'] as const)
      expect(await outcomes(unavailable(code))).toMatchObject({ memberReplace: 'without' });
    expect(await outcomes(unavailable('permission-denied'))).toMatchObject({ memberReplace: 'permission-denied' });
  });

  test('under NOSPACE only the active daemon changes the cluster, and under CORRUPT any daemon may', async () => {
    const locked = { maintenance: 'locked', memberChange: 'locked', memberReplace: 'locked' };
    expect(await outcomes(unavailable('no-space', 'h pid 2'))).toMatchObject(locked);
    expect(await outcomes(unavailable('corrupt', 'h pid 2'))).toMatchObject({ maintenance: 'without', memberChange: 'without' });
    const { lock } = createFixture('maintenance', unavailable('no-space', 'h pid 2'), { elected: true });
    await lock.acquire(signal);
    expect(lock.state).toEqual({ state: 'without', detail: 'because of no-space', elected: true });
  });

  test('the reason is exposed and logged once', async () => {
    const { lock, warnings } = createFixture('maintenance', unavailable('no-space'));
    expect(lock.missing).toBeUndefined();
    await lock.acquire(signal);
    await lock.confirm(signal);
    expect(lock.missing).toBe('because of no-space');
    expect(warnings).toEqual(['continuing without the cluster lock']);
  });

  test('a refusal says what to do', async () => {
    const hint = async (code: WardenError['code']): Promise<string | undefined> =>
      createFixture('maintenance', unavailable(code))
        .lock.acquire(signal)
        .then(
          () => undefined,
          (error: WardenError) => error.hint,
        );
    expect(await hint('no-quorum')).toContain('--no-coordinate');
    expect(await hint('permission-denied')).toContain('root role');
  });

  test('operations continue when coordination is disabled', async () => {
    const lock = new ClusterLock(undefined, { work: 'maintenance', purpose: '', keyPrefix: '', logger: silentLogger });
    await lock.acquire(signal);
    await lock.confirm(signal);
    expect(lock.state).toMatchObject({ state: 'without' });
    expect(lock.missing).toBeUndefined();
    await lock.release();
  });
});

describe('while another process holds the lock', () => {
  test('the operation is refused, and the error names the holder', async () => {
    for (const work of ['backup', 'proof', 'maintenance', 'memberChange'] as const) {
      const { lock, requests } = createFixture(work, BUSY);
      await expect(lock.acquire(signal)).rejects.toMatchObject({
        code: 'locked',
        message: 'another process holds the cluster lock: h pid 1 (backup of main)',
        hint: expect.stringContaining('wait until the lock is released') as string,
      });
      expect(lock.state).toMatchObject({ state: 'elsewhere', detail: 'h pid 1 (backup of main)' });
      // Only backups and proofs wait for the lease of a dead process.
      expect(requests).toEqual([{ purpose: 'a test', ttlSeconds: undefined, outlive: work === 'backup' || work === 'proof' }]);
    }
  });

  /** Returns the progress message of a waiting operation, or undefined if it was refused immediately. */
  async function waitMessage(work: ClusterLockOptions['work'], response: LockResult, manual?: boolean): Promise<string | undefined> {
    const stop = new AbortController();
    const progress: ClusterLockOptions['progress'] = ({ message }) => stop.abort(new Error(message));
    const { lock } = createFixture(work, response, { progress, manual });
    const error = await lock.acquire(stop.signal).then(() => undefined, asError);
    return error instanceof WardenError ? undefined : error?.message;
  }

  test('member replacement waits and reports the holder', async () => {
    expect(await waitMessage('memberReplace', BUSY)).toBe('waiting for the cluster lock, held by h pid 1 (backup of main)');
  });

  test('manual commands also wait, because a daemon can start a backup at any time', async () => {
    for (const work of ['backup', 'maintenance', 'memberChange'] as const) {
      expect(await waitMessage(work, BUSY, true)).toContain('backup of main');
      expect(await waitMessage(work, BUSY)).toBeUndefined();
    }
  });

  test('NOSPACE recovery waits, and continues when the holder is done', async () => {
    const progress = (): void => void (fixture.response = unavailable('no-space'));
    const fixture = createFixture('maintenance', BUSY, { underNoSpace: true, progress });
    await fixture.lock.acquire(signal);
    expect(fixture.lock.state.state).toBe('without');
    fixture.response = BUSY;
    await expect(fixture.lock.confirm(signal)).rejects.toMatchObject({ code: 'locked' });
  });
});

describe('with a stuck lock', () => {
  const STUCK: LockResult = { outcome: 'stuck', reason: 'the key has no lease', elected: 'h pid 2' };

  test('member changes are refused without waiting, and the hint names the key', async () => {
    for (const work of ['memberChange', 'memberReplace', 'memberRestart'] as const)
      await expect(createFixture(work, STUCK, { manual: true }).lock.acquire(signal)).rejects.toMatchObject({
        code: 'locked',
        message: 'cannot acquire the cluster lock: the key has no lease',
        hint: expect.stringContaining('etcdctl del /etcd-warden/lock') as string,
      });
  });

  test('NOSPACE recovery is still left to the active daemon', async () => {
    const recover = (elected: boolean) => createFixture('maintenance', STUCK, { underNoSpace: true, elected }).lock.acquire(signal);
    await expect(recover(false)).rejects.toThrow('another daemon is active: h pid 2');
    await expect(recover(true)).resolves.toBeUndefined();
  });

  test.each(['backup', 'proof', 'maintenance'] as const)('a %s warns once, and continues', async (work) => {
    const { lock, warnings } = createFixture(work, STUCK);
    await lock.acquire(signal);
    await lock.confirm(signal);
    expect(lock.state.state).toBe('stuck');
    expect(lock.missing).toMatch(/^the key has no lease; .*`etcdctl del \/etcd-warden\/lock`$/);
    expect(warnings).toEqual(['continuing without the cluster lock']);
  });
});

describe('with the lock', () => {
  test('the lock is confirmed before each step, and released', async () => {
    const mine = heldLock();
    const { lock, requests } = createFixture('maintenance', { outcome: 'held', lock: mine }, { ttlSeconds: 90 });
    expect(lock.state.state).toBe('unasked');
    await lock.acquire(signal);
    await lock.confirm(signal);
    expect(requests).toEqual([{ purpose: 'a test', ttlSeconds: 90, outlive: false }]);
    expect(lock.state).toEqual({ state: 'held', detail: undefined, elected: false });
    await lock.release();
    expect(mine.released).toBe(1);
  });

  test.each<[string, (mine: ReturnType<typeof heldLock>) => void, string]>([
    [
      'etcd reports a different holder',
      (mine) => (mine.fetchOtherHolder = async () => 'm pid 7'),
      'the cluster lock was lost and is now held by m pid 7',
    ],
    ['a renewal found a different holder', (mine) => mine.lose('m pid 8'), 'the cluster lock was lost and is now held by m pid 8'],
    ['the lease may have expired', (mine) => (mine.held = false), 'the cluster lock was lost'],
    [
      'a majority of the endpoints now belong to a different cluster',
      (mine) => (mine.fetchOtherHolder = () => Promise.reject(new WardenError('cluster-ids-disagree', 'most belong to bb'))),
      'the cluster lock was lost: most belong to bb',
    ],
  ])('the next step is refused when %s', async (_, happen, message) => {
    const mine = heldLock();
    const { lock } = createFixture('maintenance', { outcome: 'held', lock: mine });
    await lock.acquire(signal);
    happen(mine);
    await expect(lock.confirm(signal)).rejects.toMatchObject({ code: 'locked', message });
    expect(lock.state.state).toBe('elsewhere');
  });

  test('a timeout is reported as a timeout', async () => {
    const mine = heldLock();
    const { lock } = createFixture('maintenance', { outcome: 'held', lock: mine });
    await lock.acquire(signal);
    mine.fetchOtherHolder = () => Promise.reject(new WardenError('timeout', 'no response'));
    await expect(lock.confirm(signal)).rejects.toMatchObject({ code: 'timeout' });
  });

  test('a backup stops when another process acquires the lock, but not when the lock is merely lost', async () => {
    const mine = heldLock();
    const { lock } = createFixture('backup', { outcome: 'held', lock: mine });
    await lock.acquire(signal);
    mine.lose(undefined);
    expect(lock.signal.aborted).toBe(false);
    mine.lose('m pid 8');
    expect(lock.signal.reason).toMatchObject({ code: 'locked', message: expect.stringContaining('m pid 8') as string });
  });

  test('the lock must be in the same cluster as the members', async () => {
    const { lock } = createFixture('backup', { outcome: 'held', lock: heldLock() });
    await lock.acquire(signal);
    lock.requireCluster(0xaan);
    expect(() => lock.requireCluster(0xbbn)).toThrow(expect.objectContaining({ code: 'cluster-ids-disagree' }));
  });

  test('the lock is acquired as soon as etcd can grant it again, and a new holder is detected', async () => {
    const fixture = createFixture('maintenance', unavailable('no-space'));
    await fixture.lock.acquire(signal);
    fixture.response = { outcome: 'held', lock: heldLock() };
    await fixture.lock.confirm(signal);
    expect(fixture.lock.state.state).toBe('held');
    const other = createFixture('maintenance', unavailable('no-space'));
    await other.lock.acquire(signal);
    other.response = BUSY;
    await expect(other.lock.confirm(signal)).rejects.toMatchObject({ code: 'locked' });
  });
});
