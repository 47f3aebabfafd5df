import { expect, test } from 'vitest';
import { simulate } from '../../../test/support/recovery-model/simulate.ts';

const STORIES = 1_500;

test('whatever fails and whatever operators type, one cluster is writable, no write is lost unannounced, and the advice heals it', () => {
  const outcomes = new Map<string, number>();
  for (let seed = 1; seed <= STORIES; seed++) simulate(seed, outcomes);
  // The stories must reach every decision, and every refusal that the model can cause.
  const decisions = ['rebuild', 'resume', 'repair', 'join new', 'join resume', 'join take-back', 'undo', 'none'];
  const refusals = [
    'rival',
    'unfinished',
    'other-history',
    'newer-elsewhere',
    'quorum-unknown',
    'quorum-returned',
    'ends-quorum',
    'second-quorum',
  ];
  const byHand = ['VM rollback', 'etcdutl snapshot restore', '--force-new-cluster', 'restore --plan', 'accept-cluster'];
  expect([...outcomes.keys()]).toEqual(expect.arrayContaining([...decisions, ...refusals, ...byHand]));
  // Only a story with a final cluster checks the writes.
  expect(outcomes.get('final cluster')).toBeGreaterThan(STORIES / 3);
  expect(outcomes.get('final cluster after manual work')).toBeGreaterThan(STORIES / 10);
}, 120_000);

test('the same holds if an operator starts etcd, and its data is verified only afterwards', () => {
  const outcomes = new Map<string, number>();
  for (let seed = 1; seed <= STORIES / 3; seed++) simulate(seed, outcomes, { verifiesInPlace: true });
  expect(outcomes.get('final cluster')).toBeGreaterThan(STORIES / 9);
}, 120_000);
