import { describe, expect, test } from 'vitest';
import { WardenError } from '../../errors.ts';
import { retryDuringElection } from './transient-retry.ts';

const DROPPED = new Error('2 UNKNOWN: raft proposal dropped');

/** Throws these errors in order, then succeeds. */
function failThenSucceed(...failures: readonly Error[]): { ask: (leftMs: number) => Promise<string>; given: number[] } {
  const given: number[] = [];
  return {
    given,
    ask: async (leftMs) => {
      const failure = failures[given.push(leftMs) - 1];
      if (failure !== undefined) throw failure;
      return 'well';
    },
  };
}

describe('retrying during a raft election', () => {
  test('a transient rejection is retried with the remaining time', async () => {
    const rejections = [
      'raft proposal dropped',
      'etcdserver: no leader',
      'etcdserver: leader changed',
      'etcdserver: not capable',
      'etcdserver: too many requests',
      'etcdserver: request timed out, possibly due to previous leader failure',
    ];
    const calls = rejections.map(async (details) => {
      const { ask: attempt, given } = failThenSucceed(
        new WardenError('no-quorum', `Maintenance/Alarm at http://m1:2379: ${details}`, { cause: new Error(details) }),
      );
      return { answer: await retryDuringElection({ timeoutMs: 5_000, signal: undefined }, attempt), given };
    });
    for (const { answer: result, given } of await Promise.all(calls)) {
      expect(result).toBe('well');
      expect(given).toEqual([5_000, expect.any(Number)]);
      expect(given[1]).toBeLessThanOrEqual(4_900);
    }
  });

  test('any other failure is thrown immediately', async () => {
    for (const details of ['etcdserver: request timed out', 'etcdserver: permission denied', 'connect ECONNREFUSED 127.0.0.1:1']) {
      const { ask: attempt, given } = failThenSucceed(new Error(details), DROPPED);
      await expect(retryDuringElection({ timeoutMs: 5_000, signal: undefined }, attempt)).rejects.toThrow(details);
      expect(given).toHaveLength(1);
    }
  });

  test('the rejection is thrown at the deadline, even if the last attempt timed out', async () => {
    const dropped = failThenSucceed(...Array.from({ length: 99 }, () => DROPPED));
    let attempts = 0;
    const late = async (leftMs: number): Promise<never> => {
      if (attempts++ === 0) throw DROPPED;
      await new Promise((resolve) => setTimeout(resolve, leftMs));
      throw new WardenError('timeout', 'did not respond');
    };
    const limit = { timeoutMs: 1000, signal: undefined };
    await Promise.all([
      expect(retryDuringElection(limit, dropped.ask)).rejects.toBe(DROPPED),
      expect(retryDuringElection(limit, late)).rejects.toBe(DROPPED),
    ]);
    expect(dropped.given.length).toBeGreaterThan(1);
    expect(attempts).toBe(2);
    await expect(retryDuringElection({ timeoutMs: 50, signal: undefined }, () => Promise.reject(new Error('late')))).rejects.toThrow(
      'late',
    );
  });

  test('an abort skips the retry delay and throws the error of the call', async () => {
    const stop = new AbortController();
    const stopped = new WardenError('interrupted', 'stopped');
    const pending = retryDuringElection({ timeoutMs: 60_000, signal: stop.signal }, async () => {
      if (stop.signal.aborted) throw stopped;
      setImmediate(() => stop.abort());
      throw DROPPED;
    });
    await expect(pending).rejects.toBe(stopped);
    await expect(retryDuringElection({ timeoutMs: 60_000, signal: stop.signal }, failThenSucceed(DROPPED).ask)).rejects.toBe(DROPPED);
  });
});
