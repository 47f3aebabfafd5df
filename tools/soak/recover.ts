/** Implements `npm run soak -- --recover`: runs the simulation of `recover` with one seed after another. */
import { setImmediate as yieldToSignals } from 'node:timers/promises';
import { simulatePods } from '../../test/support/recovery-model/pods/simulate.ts';
import { simulate } from '../../test/support/recovery-model/simulate.ts';
import { Violation } from '../../test/support/recovery-model/world.ts';
import { printLine, printTitle } from '../demo/output.ts';

interface Options {
  readonly seed: number;
  readonly minutes: number;
  /** Replaces `minutes`, so that every host runs the same seeds. */
  readonly stories: number | undefined;
}

/** @returns false after the first story that breaks a rule */
export async function soakRecover({ seed: first, minutes, stories }: Options): Promise<boolean> {
  const length = stories === undefined ? `${minutes} minutes` : `${stories} stories`;
  printTitle(`Simulation of recover for ${length}; reproduce with --recover --seed ${first}`);
  const endMs = performance.now() + minutes * 60_000;
  const isDue = (seed: number): boolean => (stories === undefined ? performance.now() < endMs : seed < first + stories);
  const outcomes = new Map<string, number>();
  let seed = first;
  for (; isDue(seed); seed++) {
    try {
      simulate(seed, outcomes);
      simulate(seed, outcomes, { verifiesInPlace: true });
      simulatePods(seed, outcomes);
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      printLine(`VIOLATION: ${error.message}`);
      return false;
    }
    await yieldToSignals();
  }
  printLine(`${seed - first} stories kept every rule: ${Array.from(outcomes, ([name, count]) => `${count} ${name}`).join(', ')}`);
  return true;
}
