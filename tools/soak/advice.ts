/** Implements `npm run soak -- --advice`: injects random disasters, and a driver follows the advice that etcd-warden prints. */
import { chooseDisasters, runScenario } from '../../test/support/advice/scenario.ts';
import { errorText } from '../../test/support/advice/error-text.ts';
import { seeded } from '../../test/support/random.ts';
import { printLine, printTitle } from '../demo/output.ts';

/** @returns whether all clusters were repaired */
export async function soakAdvice({ minutes, seed }: { readonly minutes: number; readonly seed: number }): Promise<boolean> {
  printTitle(`Injecting disasters for ${minutes} minutes; reproduce with --advice --seed ${seed}`);
  const endMs = performance.now() + minutes * 60_000;
  const failed: string[] = [];
  let round = 0;
  for (; round === 0 || performance.now() < endMs; round += 1) {
    const roundSeed = seed + round;
    const random = seeded(roundSeed);
    const disasters = chooseDisasters(random);
    const names = disasters.map(({ name }) => name).join(', and ');
    printTitle(`${roundSeed}: ${names}`);
    const { violations } = await runScenario(disasters, random, printLine).catch((error: unknown) => ({ violations: [errorText(error)] }));
    printLine(violations.length === 0 ? 'repaired' : `NOT REPAIRED: ${violations[0]}`);
    for (const violation of violations) failed.push(`--seed ${roundSeed}, ${names}: ${violation}`);
  }
  printTitle(`${round} clusters, ${failed.length} VIOLATIONS`);
  for (const each of failed) printLine(each);
  return failed.length === 0;
}
