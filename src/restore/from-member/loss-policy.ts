/** Whether an operator accepts a loss, and the command that accepts it. Pure. */
import { command } from '../../util/quote.ts';

export const ACCEPT_MISSING_WRITES = '--accept-missing-writes';

export interface LossPolicy {
  /** The operator accepts a result that lacks writes which the member's files still have. */
  readonly acceptsMissingWrites?: boolean | undefined;
  /** The arguments of the current command. Undefined in a helper pod, which knows only some of them. */
  readonly invokedAs?: readonly string[] | undefined;
}

/** Completes "run …". */
export function sameCommandWith({ invokedAs }: LossPolicy, ...flags: readonly string[]): string {
  if (invokedAs === undefined) return `the same command with ${command(...flags)}`;
  return `\`${command('etcd-warden', ...invokedAs, ...flags)}\``;
}
