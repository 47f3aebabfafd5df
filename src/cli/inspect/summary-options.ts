/** Parses the flags of `keys --summary` and `changes --summary`. */
import { usageError } from '../../errors.ts';
import { firstGiven, numberOption } from '../options.ts';
import type { ChangesInvocation } from './flags.ts';

const DEFAULT_DEPTH = 3;

export interface SummaryOptions {
  readonly limit: number;
  readonly depth: number;
  readonly separator: string;
}

export function summaryOptions(invocation: Pick<ChangesInvocation, 'options'>): SummaryOptions {
  const limit = numberOption(invocation, 'limit', 1) ?? Infinity;
  const depth = numberOption(invocation, 'depth', 0) ?? DEFAULT_DEPTH;
  const separator = invocation.options.separator ?? '/';
  if (separator === '') throw usageError('--separator must not be empty');
  return { limit, depth, separator };
}

/** @throws WardenError `usage` if a flag is given that applies only to a summary */
export function requireSummary({ options }: Pick<ChangesInvocation, 'options'>, more: readonly 'limit'[] = []): void {
  const misplaced = firstGiven(options, ['depth', 'separator', ...more]);
  if (misplaced !== undefined) throw usageError(`${misplaced} also needs --summary`, 'add --summary');
}
