/** Implements `npm run soak -- --damage`: stored objects and secrets change without the daemon's knowledge, one fault at a time. */
import { asError } from '../../../src/errors.ts';
import { seeded } from '../../../test/support/random.ts';
import { printLine, printTitle } from '../../demo/output.ts';
import { saveDaemonLog } from '../daemon-log.ts';
import { chooseFault } from './faults.ts';
import { readMemory } from './observe.ts';
import { Rounds } from './rounds.ts';
import { createSite } from './site.ts';

interface DamageOptions {
  readonly minutes: number;
  readonly seed: number;
  readonly everySeconds: number;
}

const VERIFY_SECONDS = 20;
/** Further violations probably have the same cause. */
const MAX_VIOLATIONS = 5;
/** The last round may start just before the end. */
const OVERTIME_MS = 30 * 60_000;

export async function soakDamage({ minutes, seed, everySeconds }: DamageOptions): Promise<boolean> {
  const durationMs = minutes * 60_000;
  const hasIdentity = seed % 2 === 0;
  printTitle(
    `Damage soak of ${minutes} minutes, ${hasIdentity ? 'with' : 'without'} the identity in the daemon; reproduce with --seed ${seed}`,
  );
  await using site = await createSite({
    backupSeconds: everySeconds,
    verifySeconds: VERIFY_SECONDS,
    hasIdentity,
    timeoutMs: durationMs + OVERTIME_MS,
  });
  const random = seeded(seed);
  const rounds = new Rounds(site, random, printLine);
  await rounds.start();
  printLine(`daemon at the start: ${readMemory(site)}`);

  const endMs = performance.now() + durationMs;
  let faults = 0;
  let violations = 0;
  while (performance.now() < endMs && violations < MAX_VIOLATIONS) {
    try {
      await rounds.run(chooseFault(random));
    } catch (error) {
      violations += 1;
      printLine(`VIOLATION: ${asError(error).message}`);
      saveDaemonLog(site.daemon);
    }
    faults += 1;
    if (faults % 10 === 0) printLine(`daemon after ${faults} faults: ${readMemory(site)}`);
  }

  printTitle('Results');
  printLine(`${faults} faults, ${rounds.restored} points restored, ${violations} violations`);
  printLine(`daemon at the end: ${readMemory(site)}`);
  return violations === 0;
}
