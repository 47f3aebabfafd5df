/** Decides how a suggested command gets the configuration file. */
import { traitsOf } from '../config/command-traits.ts';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import type { Suggestion } from './suggestion.ts';

/** `implied` means by default, and `named` with `--config`. `as-flags` spells its settings out, because a flag of the suggestion excludes a file. */
export type FileUse = 'none' | 'implied' | 'named' | 'as-flags';

export function fileUseOf(file: string | undefined, suggestion: Suggestion): FileUse {
  if (file === undefined) return 'none';
  if (suggestion.flags.has('--endpoints')) return traitsOf(suggestion.name).takesEndpointsWithFile === true ? 'named' : 'as-flags';
  // With `--from` or `--to`, a command does not read the default file, and would lose the connection and the keys.
  const namesStore = suggestion.stores.length > 0;
  return file === DEFAULT_FILE && !namesStore ? 'implied' : 'named';
}
