/** Decides how a suggested command gets the configuration file. */
import { traitsOf } from '../config/command-traits.ts';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import type { Suggestion } from './suggestion.ts';

/** `implied` means by default, and `named` with `--config`. It is `refused` beside a flag that the suggestion has. */
export type FileUse = 'none' | 'implied' | 'named' | 'refused';

export function fileUseOf(file: string | undefined, suggestion: Suggestion): FileUse {
  if (file === undefined) return 'none';
  if (suggestion.flags.has('--endpoints')) return traitsOf(suggestion.name).takesEndpointsWithFile === true ? 'named' : 'refused';
  // With `--from` or `--to`, a command does not read the default file, and would lose the connection and the keys.
  const namesStore = suggestion.stores.length > 0;
  return file === DEFAULT_FILE && !namesStore ? 'implied' : 'named';
}
