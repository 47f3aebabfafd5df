/** Repeats the current command in a hint. */
import type { LossPolicy } from '../../restore/from-member/reconstruction.ts';
import type { Flags } from '../options.ts';
import { repeatFlags } from '../rerun.ts';

interface Given {
  readonly arguments: readonly string[];
  readonly options: object & { readonly acceptMissingWrites?: boolean | undefined };
}

/** @param flags the command's own flags. Every suggested command gets those of the configuration when it is printed. */
export function lossPolicyOf(name: string, flags: Flags, given: Given): LossPolicy {
  return {
    acceptsMissingWrites: given.options.acceptMissingWrites === true,
    invokedAs: [name, ...given.arguments.filter(Boolean), ...repeatFlags(flags, given.options)],
  };
}
