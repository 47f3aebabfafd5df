/** Repeats the current command in a hint. */
import { camelCase } from '../../config/options/flags.ts';
import type { LossPolicy } from '../../restore/from-member/way-on.ts';
import type { Flags } from '../options.ts';

interface Given {
  readonly arguments: readonly string[];
  readonly options: object & { readonly acceptMissingWrites?: boolean | undefined };
}

/** @param flags the command's own flags. Every suggested command gets those of the configuration when it is printed. */
export function lossPolicyOf(name: string, flags: Flags, given: Given): LossPolicy {
  const options = new Map<string, unknown>(Object.entries(given.options));
  const spellings = flags.flatMap((flag) => (typeof flag === 'string' ? [] : (/--[\w-]+/.exec(flag[0])?.[0] ?? [])));
  const own = spellings.flatMap((flag) => {
    const isNegation = flag.startsWith('--no-');
    const value = options.get(camelCase(flag.replace(/^--(no-)?/, '')));
    if (typeof value === 'boolean') return value === isNegation ? [] : [flag];
    return [value].flat().flatMap((each) => (typeof each === 'string' ? [flag, each] : []));
  });
  return {
    acceptsMissingWrites: given.options.acceptMissingWrites === true,
    invokedAs: [name, ...given.arguments.filter(Boolean), ...own],
  };
}
