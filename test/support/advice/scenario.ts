/** Runs one round: causes disasters, follows the advice, and checks the final state of the cluster. */
import type { Random } from '../random.ts';
import type { Disaster } from './disaster.ts';
import { DISASTERS } from './disasters/all.ts';
import { followAdvice, stageOf, type Transcript } from './follow.ts';
import { findRemainingProblems } from './invariants.ts';
import { createWorld } from './world.ts';

/** If two members lose their data, only a restore helps, which is a disaster of its own. */
function canCombine(pair: readonly [Disaster, Disaster]): boolean {
  const [first, second] = pair;
  const doBothLoseData = pair.every(({ duties = [] }) => duties.includes('move-data'));
  return !pair.some(({ alone }) => alone) && first.harms + second.harms <= 2 && !doBothLoseData;
}

const PAIRS = DISASTERS.flatMap((first, index) => DISASTERS.slice(index + 1).map((second) => [first, second] as const)).filter(canCombine);
const SCENARIOS: readonly (readonly Disaster[])[] = [...DISASTERS.map((disaster) => [disaster]), ...PAIRS];

/** Each disaster and each pair is equally likely, so most scenarios are pairs. */
export function chooseDisasters(random: Random): readonly Disaster[] {
  return SCENARIOS[random.below(SCENARIOS.length)]!;
}

export async function runScenario(disasters: readonly Disaster[], random: Random, log?: (sentence: string) => void): Promise<Transcript> {
  await using world = await createWorld({ tls: disasters.some(({ tls }) => tls === true) });
  for (const disaster of disasters) await disaster.make(world, random);
  // The schedule is faster than the operator, and backs up whatever has taken the place of the data. That run may fail.
  if (disasters.some(({ startsEmpty }) => startsEmpty === true)) await world.shell(`etcd-warden run --once --config ${world.configFile}`);
  const firstCommand = random.below(2);
  const transcript = await followAdvice(stageOf(world), {
    duties: new Set(disasters.flatMap(({ duties = [] }) => duties)),
    command: (turn) => ((turn + firstCommand) % 2 === 0 ? 'status' : 'doctor'),
    ...(log === undefined ? {} : { log }),
  });
  return transcript.violations.length > 0 ? transcript : { ...transcript, violations: await findRemainingProblems(world) };
}
