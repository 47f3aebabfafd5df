/** Checks a suggested command exactly as it was printed: it must not protect a backup less than the command that printed it. */
import { isCommandName } from '../../../src/config/command-traits.ts';

const SIGNING = ['--signing-key-file'];
const PROTECTION = [...SIGNING, '--recipients', '--backup-files', '--key-prefix'];

/** This list is independent of the table of traits, so that a wrong row there fails a test. */
function neededBy([name = '', ...words]: readonly string[]): readonly string[] {
  if (!isCommandName(name)) return [];
  if (name === 'backup' || name === 'recover' || (name === 'restore' && words.includes('--plan'))) return PROTECTION;
  if (name === 'import') return [...SIGNING, '--recipients'];
  return ['accept-cluster', 'sign', 'release', 'dismiss'].includes(name) ? SIGNING : [];
}

/**
 * @param typed the arguments of the command that has printed the suggestion
 * @returns the flags that the suggestion has lost. One without a store stores nothing, or takes all from a file.
 */
export function lostProtectionOf(typed: readonly string[], printed: readonly string[]): string[] {
  const namesStore = printed.includes('--to') || printed.includes('--from');
  if (!namesStore || printed.includes('--config')) return [];
  const given = new Set(typed.map((word) => word.split('=')[0]));
  return neededBy(printed).filter((flag) => given.has(flag) && !printed.includes(flag));
}
