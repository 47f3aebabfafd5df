/** Runs the compared commands in turns, so that background load slows all of them, and prints their ratios. */
import { removeDirectory } from '../test/support/watchdog.ts';
import type { Database } from './databases.ts';
import { type Bound, isWithin, LIMIT_TO_OTHER_EXECUTABLE, verdict } from './bounds.ts';
import { summarize, syncDisks, table, type Run } from './measure.ts';

export interface ComparisonOptions {
  readonly rounds: number;
  readonly databases: readonly Database[];
  /** The names of the variants to measure besides the default command. */
  readonly variants: readonly string[];
  /** Uses a bucket instead of a directory. */
  readonly s3: boolean;
  /** Keeps a backup and a snapshot of each database for later runs, and reuses kept ones. */
  readonly keep: boolean;
  /** Another executable of etcd-warden, which runs the default command too. */
  readonly other: string | undefined;
}

export interface Candidate {
  readonly name: string;
  readonly run: () => Promise<Run>;
  /** These paths are removed before each run. */
  readonly outputs?: readonly string[];
  /** `ratio` compares the median with that of the baseline. */
  readonly limits?: { readonly ratio?: Bound; readonly rssMiB?: Bound };
  /** Names the candidate to which the ratio refers, if that is not the first one. */
  readonly baseline?: string;
  /** Names the candidate that runs the same command with another executable. */
  readonly reference?: string;
}

/** @returns whether all limits were met */
export async function compare(title: string, first: Candidate, others: readonly Candidate[], rounds: number): Promise<boolean> {
  const results = [first, ...others].map((candidate) => ({ ...candidate, runs: [] as Run[] }));
  for (let round = 1; round <= rounds; round++) {
    for (const { name, run, outputs = [], runs } of results) {
      for (const output of outputs) removeDirectory(output);
      await syncDisks();
      runs.push(await run());
      console.log(`${title}, round ${round} of ${rounds}  ${name}: ${runs.at(-1)!.seconds.toFixed(2)} s`);
    }
  }
  let withinLimits = true;
  const rows = results.map(({ name, limits, runs, baseline = first.name }) => {
    const { median, min, max } = summarize(runs.map(({ seconds }) => seconds));
    const cpu = summarize(runs.map(({ cpuSeconds }) => cpuSeconds)).median;
    const rss = Math.max(...runs.map(({ peakRssMiB }) => peakRssMiB));
    const ratio = median / medianSecondsOf(results.find((result) => result.name === baseline)!.runs);
    withinLimits &&= isWithin(ratio, limits?.ratio) && isWithin(rss, limits?.rssMiB);
    return [name, ...[median, min, max, cpu].map((value) => value.toFixed(2)), verdict(ratio, limits?.ratio), verdict(rss, limits?.rssMiB)];
  });
  console.log(`\n${table([title, 'median s', 'min s', 'max s', 'CPU s', 'ratio of medians', 'peak RSS MiB'], rows)}\n`);
  for (const { name, reference, runs } of results) {
    const other = results.find((result) => result.name === reference);
    if (other === undefined) continue;
    const ratio = medianSecondsOf(runs) / medianSecondsOf(other.runs);
    console.log(`${name}, ratio to the other executable: ${verdict(ratio, LIMIT_TO_OTHER_EXECUTABLE)}\n`);
    withinLimits &&= isWithin(ratio, LIMIT_TO_OTHER_EXECUTABLE);
  }
  return withinLimits;
}

function medianSecondsOf(runs: readonly Run[]): number {
  return summarize(runs.map(({ seconds }) => seconds)).median;
}

/** @throws Error for an unknown name */
export function selectVariants(variants: Readonly<Record<string, Candidate>>, names: readonly string[]): Candidate[] {
  return names.map((name) => {
    const variant = variants[name];
    if (variant === undefined) throw new Error(`--with: ${name} is not one of ${Object.keys(variants).join(', ')}`);
    return variant;
  });
}

/** Combines commands that ran one after the other. */
export function inSequence(steps: readonly Run[]): Run {
  const sum = (of: (step: Run) => number): number => steps.reduce((total, step) => total + of(step), 0);
  return {
    seconds: sum((step) => step.seconds),
    cpuSeconds: sum((step) => step.cpuSeconds),
    peakRssMiB: Math.max(...steps.map((step) => step.peakRssMiB)),
    stdout: '',
  };
}
