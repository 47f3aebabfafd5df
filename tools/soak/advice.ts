/** Implements `npm run soak -- --advice`: injects random disasters, and a driver follows the advice that etcd-warden prints. */
import { chooseDisasters, play } from '../../test/support/advice/play.ts';
import { errorText } from '../../test/support/advice/text.ts';
import { seeded } from '../../test/support/random.ts';
import { say, title } from '../demo/say.ts';

/** @returns whether all clusters were repaired */
export async function soakAdvice({ minutes, seed }: { readonly minutes: number; readonly seed: number }): Promise<boolean> {
  title(`Injecting disasters for ${minutes} minutes; reproduce with --advice --seed ${seed}`);
  const endMs = performance.now() + minutes * 60_000;
  const failed: string[] = [];
  let round = 0;
  for (; round === 0 || performance.now() < endMs; round += 1) {
    const own = seed + round;
    const random = seeded(own);
    const disasters = chooseDisasters(random);
    const names = disasters.map(({ name }) => name).join(', and ');
    title(`${own}: ${names}`);
    const { violations } = await play(disasters, random, say).catch((error: unknown) => ({ violations: [errorText(error)] }));
    if (violations.length === 0) say('repaired');
    for (const violation of violations) failed.push(`--seed ${own}, ${names}: ${violation}`);
  }
  title(`${round} clusters, ${failed.length} VIOLATIONS`);
  for (const each of failed) say(each);
  return failed.length === 0;
}
