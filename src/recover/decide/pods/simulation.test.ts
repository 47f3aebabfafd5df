import { expect, test } from 'vitest';
import { seeded } from '../../../../test/support/random.ts';
import { execute, planOn } from '../../../../test/support/recovery-model/pods/command.ts';
import { simulatePods } from '../../../../test/support/recovery-model/pods/simulate.ts';
import { SetWorld } from '../../../../test/support/recovery-model/pods/world.ts';
import type { SetChange, SetCommand } from './types.ts';

const STORIES = 1_500;

test('whatever fails and whatever operators do to a StatefulSet, no write is dropped unannounced, and the advice heals it', () => {
  const outcomes = new Map<string, number>();
  for (let seed = 1; seed <= STORIES; seed++) simulatePods(seed, outcomes);
  // The stories must reach every decision, and every refusal that the model can cause.
  const decisions = ['rebuild', 'resume', 'repair', 'undo', 'release', 'none'];
  const refusals = ['rival', 'unfinished', 'other-history', 'quorum-unknown', 'quorum-returned', 'nothing-to-undo'];
  expect([...outcomes.keys()]).toEqual(expect.arrayContaining([...decisions, ...refusals].map((name) => `pods ${name}`)));
}, 120_000);

test('an undo is refused if the old data was deleted during the build, and new data was moved aside in its place', () => {
  const world = new SetWorld(seeded(1), 1);
  const pod = world.pod('etcd-0');
  const command: SetCommand = { mode: 'recover', named: `--from-data-dir ${pod.claim}`, lost: [], wanted: pod.claim };
  const run = () => execute(world, planOn(world, command) as SetChange, command);
  for (const _ of run()) if (pod.aside.size > 0) break;
  pod.aside.clear();
  world.replaceData(pod, pod.data);
  Array.from(run());
  expect(() => planOn(world, { ...command, mode: 'undo', named: '', wanted: undefined })).toThrow('the old data is gone');
});
