/** Decides how a suggested command gets the configuration file. */
import { traitsOf } from '../command-traits.ts';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { Suggestion } from './suggestion.ts';

/** `implied` means by default, and `named` with `--config`. It is `refused` beside a flag that the suggestion has. */
export type FileUse = 'none' | 'implied' | 'named' | 'refused';

export function fileUseOf(file: string | undefined, cluster: ClusterConfig | undefined, suggestion: Suggestion): FileUse {
  if (file === undefined) return 'none';
  if (suggestion.flags.has('--endpoints')) return traitsOf(suggestion.name).takesEndpointsWithFile === true ? 'named' : 'refused';
  if (file !== DEFAULT_FILE) return 'named';
  return missesDefaultFile(suggestion, cluster) ? 'named' : 'implied';
}

/** Whether a command needs the default file, and has a flag with which that file is not read. */
function missesDefaultFile({ name, flags, stores }: Suggestion, cluster: ClusterConfig | undefined): boolean {
  // The sources of such a copy are the configured stores.
  if (traitsOf(name).stores === 'from-and-to') return flags.has('--to') && !flags.has('--from');
  return stores.length > 0 && cluster?.backup.stores.length === 0;
}
