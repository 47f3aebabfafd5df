import { expect, test } from 'vitest';
import { simulatePods } from '../../../../test/support/recovery-model/pods/simulate.ts';

const STORIES = 1_500;

test('whatever fails and whatever operators do to a StatefulSet, no write is dropped unannounced, and the advice heals it', () => {
  const outcomes = new Map<string, number>();
  for (let seed = 1; seed <= STORIES; seed++) simulatePods(seed, outcomes);
  // The stories must reach every decision, and every refusal that the model can cause.
  const decisions = ['rebuild', 'resume', 'repair', 'undo', 'release', 'none'];
  const refusals = ['rival', 'unfinished', 'other-history', 'quorum-unknown', 'quorum-returned', 'nothing-to-undo'];
  expect([...outcomes.keys()]).toEqual(expect.arrayContaining([...decisions, ...refusals].map((name) => `pods ${name}`)));
}, 120_000);
