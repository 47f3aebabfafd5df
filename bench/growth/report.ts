/** Evaluates and formats the results of the growth benchmark. */
import { table } from '../measure.ts';

/** Ten times the input may cost this many times the CPU time, and the requests. */
export const GOAL = 12;

export interface Cost {
  readonly cpuSeconds: number;
  readonly peakRssMiB: number;
  /** The requests to S3. */
  readonly requests: number;
}

export type Result =
  | { readonly name: string; readonly usual: Cost; readonly tenfold: Cost }
  | { readonly name: string; readonly failure: string };

export function isWithinLimits(result: Result): boolean {
  return !('failure' in result) && cpuRatioOf(result) <= GOAL && !hasTooManyRequests(result);
}

/** A row that failed is the worst. */
function cpuRatioOf(result: Result): number {
  return 'failure' in result ? Number.MAX_VALUE : result.tenfold.cpuSeconds / result.usual.cpuSeconds;
}

function hasTooManyRequests({ usual, tenfold }: Record<'usual' | 'tenfold', Cost>): boolean {
  return tenfold.requests > GOAL * Math.max(1, usual.requests);
}

export function formatResults(results: readonly Result[]): string {
  const worstFirst = results.toSorted((a, b) => Number(isWithinLimits(a)) - Number(isWithinLimits(b)) || cpuRatioOf(b) - cpuRatioOf(a));
  return table(['row', 'ratio', 'CPU s', 'peak RSS, MiB', 'requests'], worstFirst.map(cellsOf));
}

export function cellsOf(result: Result): string[] {
  if ('failure' in result) return [result.name, 'FAILED', '', '', ''];
  const { name, usual, tenfold } = result;
  const both = (field: keyof Cost, digits: number): string => `${usual[field].toFixed(digits)} → ${tenfold[field].toFixed(digits)}`;
  const ratio = cpuRatioOf(result);
  const requests = tenfold.requests === 0 ? '' : both('requests', 0);
  return [
    name,
    ratio > GOAL ? `${ratio.toFixed(1)} > ${GOAL}` : ratio.toFixed(1),
    both('cpuSeconds', usual.cpuSeconds < 0.1 ? 3 : 2),
    both('peakRssMiB', 0),
    hasTooManyRequests(result) ? `${requests}, over ${GOAL} times` : requests,
  ];
}
