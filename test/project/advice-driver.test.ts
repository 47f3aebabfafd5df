/** The driver that follows printed advice proves something only if bad advice fails it. */
import { expect, test } from 'vitest';
import { followAdvice, type Stage } from '../support/advice/follow.ts';

/** Prints one command as its advice, until that has run `needed` times. */
async function violationsOf(line: string, { code, needed }: { code: number; needed: number }): Promise<string[]> {
  const step = { title: 'fix it', why: null, where: null, commands: [line], notes: [], decision: false };
  let runs = 0;
  const stage: Stage = {
    adviceLine: () => 'advise',
    async run(typed) {
      if (typed === 'advise') return { code: 0, stdout: JSON.stringify({ steps: runs < needed ? [step] : [] }), stderr: '' };
      runs += 1;
      return { code, stdout: '', stderr: '' };
    },
    decide: async () => ({ kind: 'unknown' }),
    findHarm: () => [],
    settle: async () => undefined,
  };
  return (await followAdvice(stage, { duties: new Set(), command: () => 'doctor' })).violations;
}

test('advice that helps passes', async () => {
  expect(await violationsOf('etcd-warden defrag', { code: 0, needed: 1 })).toEqual([]);
});

test.each([
  ['is refused', 'etcd-warden defrag', 14, 'exited with code 14'],
  ['has a wrong flag', 'etcd-warden status --wrong', 2, 'exited with code 2'],
  ['succeeds without an effect', 'etcd-warden defrag', 0, 'without progress'],
  ['only refers to itself', 'etcd-warden doctor', 15, 'without progress'],
])('advice that %s fails', async (_, line, code, expected) => {
  expect(await violationsOf(line, { code, needed: Infinity })).toEqual([expect.stringContaining(expected)]);
});
