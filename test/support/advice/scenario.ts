/** Runs one round: causes disasters, follows the advice, and checks the final state of the cluster. */
import type { Random } from '../random.ts';
import type { Disaster } from './disaster.ts';
import { DISASTERS } from './disasters/all.ts';
import { followAdvice, stageOf, type Transcript } from './follow.ts';
import { findRemainingProblems } from './invariants.ts';
import { createWorld } from './world.ts';

/** Chooses one disaster, or two that can be combined. */
export function chooseDisasters(random: Random): readonly Disaster[] {
  const first = DISASTERS[random.below(DISASTERS.length)]!;
  const second = DISASTERS[random.below(DISASTERS.length)]!;
  const isPair =
    first !== second && first.alone !== true && second.alone !== true && Math.min(first.harms, second.harms) === 0 && random.below(2) === 0;
  return isPair ? DISASTERS.filter((one) => one === first || one === second) : [first];
}

export async function runScenario(disasters: readonly Disaster[], random: Random, log?: (sentence: string) => void): Promise<Transcript> {
  await using world = await createWorld({ tls: disasters.some(({ tls }) => tls === true) });
  for (const disaster of disasters) await disaster.make(world, random);
  const firstCommand = random.below(2);
  const transcript = await followAdvice(stageOf(world), {
    duties: new Set(disasters.flatMap(({ duties = [] }) => duties)),
    command: (turn) => ((turn + firstCommand) % 2 === 0 ? 'status' : 'doctor'),
    ...(log === undefined ? {} : { log }),
  });
  return transcript.violations.length > 0 ? transcript : { ...transcript, violations: await findRemainingProblems(world) };
}
