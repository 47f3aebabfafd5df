import { describe, expect, test } from 'vitest';
import { retryDuringElections } from '../../support/etcd/election-retry.ts';

/** Returns a fake member that gives each reply once and then repeats the last one. Any reply but `well` is thrown as an error. */
function replyingWith(...replies: readonly string[]): { ask: () => Promise<string>; asked: () => number } {
  let calls = 0;
  return {
    asked: () => calls,
    ask: async () => {
      const reply = replies[Math.min(calls++, replies.length - 1)]!;
      if (reply !== 'well') throw new Error(reply);
      return reply;
    },
  };
}

describe('retries during a leader election', () => {
  test('any request is retried if it had no effect', async () => {
    const member = replyingWith(
      '2 UNKNOWN: raft proposal dropped',
      '14 UNAVAILABLE: etcdserver: no leader',
      'etcdserver: unhealthy cluster',
      'well',
    );
    expect(await retryDuringElections(member.ask, { reads: false, everyMs: 1 })).toBe('well');
    expect(member.asked()).toBe(4);
  });

  test('a request that may have had an effect is retried only if it is a read', async () => {
    for (const reply of ['14 UNAVAILABLE: etcdserver: leader changed', '4 DEADLINE_EXCEEDED: Deadline exceeded after 1s']) {
      expect(await retryDuringElections(replyingWith(reply, 'well').ask, { everyMs: 1 })).toBe('well');
      const member = replyingWith(reply, 'well');
      await expect(retryDuringElections(member.ask, { reads: false, everyMs: 1 })).rejects.toThrow(reply);
      expect(member.asked()).toBe(1);
    }
  });

  test('any other error is reported immediately, and a persistent one after the timeout', async () => {
    const rejecting = replyingWith('3 INVALID_ARGUMENT: etcdserver: user name is empty');
    await expect(retryDuringElections(rejecting.ask)).rejects.toThrow('user name is empty');
    expect(rejecting.asked()).toBe(1);
    await expect(retryDuringElections(replyingWith('etcdserver: no leader').ask, { timeoutMs: 20, everyMs: 5 })).rejects.toThrow(
      'no leader (waited 20 ms)',
    );
  });
});
