import { expect, test } from 'vitest';
import type { Swap } from '../../restore/build/types.ts';
import { explainInterruption } from './interruption.ts';

test.each([
  ['not-started', 'NOT replaced'],
  ['started', 'Do not start etcd'],
  ['finished', 'IS IN PLACE'],
] as const)('if the swap is %s, both an interruption and an immediate exit say "%s"', async (state, words) => {
  const printed: string[] = [];
  const swap: Swap = { state: 'not-started' };
  const work = (): Promise<void> => {
    swap.state = state;
    process.listeners('exit').at(-1)!(130);
    return Promise.reject(new Error('aborted'));
  };
  const signal = AbortSignal.abort(new Error('stopped by SIGINT'));
  const result = explainInterruption({ swap, signal, print: (text) => printed.push(text) }, work);
  await expect(result).rejects.toMatchObject({ code: 'interrupted', message: 'stopped by SIGINT', hint: expect.stringContaining(words) });
  expect(printed).toEqual([expect.stringContaining(words)]);
});
