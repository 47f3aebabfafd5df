import { expect, test } from 'vitest';
import type { OnSwap } from '../../restore/build/types.ts';
import { explainInterruption } from './restore.ts';

test.each([
  ['not-started', 'NOT replaced'],
  ['started', 'Do not start etcd'],
  ['finished', 'IS IN PLACE'],
] as const)('if the swap is %s, both an interruption and an immediate exit say "%s"', async (state, words) => {
  const printed: string[] = [];
  const work = (onSwap: OnSwap): Promise<void> => {
    onSwap(state);
    process.listeners('exit').at(-1)!(130);
    return Promise.reject(new Error('aborted'));
  };
  const result = explainInterruption(work, AbortSignal.abort(new Error('stopped by SIGINT')), (text) => printed.push(text));
  await expect(result).rejects.toMatchObject({ code: 'interrupted', message: 'stopped by SIGINT', hint: expect.stringContaining(words) });
  expect(printed).toEqual([expect.stringContaining(words)]);
});
