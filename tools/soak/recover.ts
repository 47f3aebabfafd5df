/** Implements `npm run soak -- --recover`: runs the simulation of `recover` with one seed after another. */
import { setImmediate as yieldToSignals } from 'node:timers/promises';
import { simulatePods } from '../../test/support/recovery-model/pods/simulate.ts';
import { simulate } from '../../test/support/recovery-model/simulate.ts';
import { Violation } from '../../test/support/recovery-model/world.ts';
import { printLine, printTitle } from '../demo/output.ts';

/** @returns false after the first story that breaks a rule */
export async function soakRecover({ minutes, seed: first }: { readonly minutes: number; readonly seed: number }): Promise<boolean> {
  printTitle(`Simulation of recover for ${minutes} minutes; reproduce with --recover --seed ${first}`);
  const outcomes = new Map<string, number>();
  let seed = first;
  for (const endMs = performance.now() + minutes * 60_000; performance.now() < endMs; seed++) {
    try {
      simulate(seed, outcomes);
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
