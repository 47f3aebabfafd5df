import { describe, expect, test } from 'vitest';
import { patiently } from '../../support/elections.ts';

/** Returns a fake member that gives each reply once and then repeats the last one. Any reply but `well` is thrown as an error. */
function saying(...words: readonly string[]): { ask: () => Promise<string>; asked: () => number } {
  let asked = 0;
  return {
    asked: () => asked,
    ask: async () => {
      const word = words[Math.min(asked++, words.length - 1)]!;
      if (word !== 'well') throw new Error(word);
      return word;
    },
  };
}

describe('retries during a leader election', () => {
  test('any request is retried if it had no effect', async () => {
    const member = saying(
      '2 UNKNOWN: raft proposal dropped',
      '14 UNAVAILABLE: etcdserver: no leader',
      'etcdserver: unhealthy cluster',
      'well',
    );
    expect(await patiently(member.ask, { reads: false, everyMs: 1 })).toBe('well');
    expect(member.asked()).toBe(4);
  });

  test('a request that may have had an effect is retried only if it is a read', async () => {
    for (const word of ['14 UNAVAILABLE: etcdserver: leader changed', '4 DEADLINE_EXCEEDED: Deadline exceeded after 1s']) {
      expect(await patiently(saying(word, 'well').ask, { everyMs: 1 })).toBe('well');
      const member = saying(word, 'well');
      await expect(patiently(member.ask, { reads: false, everyMs: 1 })).rejects.toThrow(word);
      expect(member.asked()).toBe(1);
    }
  });

  test('any other error is reported immediately, and a persistent one after the timeout', async () => {
    const refused = saying('3 INVALID_ARGUMENT: etcdserver: user name is empty');
    await expect(patiently(refused.ask)).rejects.toThrow('user name is empty');
    expect(refused.asked()).toBe(1);
    await expect(patiently(saying('etcdserver: no leader').ask, { timeoutMs: 20, everyMs: 5 })).rejects.toThrow('no leader (waited 20 ms)');
  });
});
