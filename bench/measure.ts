import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { guardProcess } from '../test/support/watchdog.ts';

/** One run of a command, including process startup. */
export interface Run {
  readonly seconds: number;
  /** User plus system time. */
  readonly cpuSeconds: number;
  /** VmHWM: the peak resident memory of the process or of one of its children. */
  readonly peakRssMiB: number;
  readonly stdout: string;
}

/** How often /proc is read. The peak only grows, so only allocations just before the exit can be missed. */
const SAMPLE_INTERVAL_MS = 10;
/** USER_HZ, the unit of the times in /proc/PID/stat, is 100 on every Linux architecture that Node supports. */
const TICKS_PER_SECOND = 100;
const MIB = 1024 * 1024;

/** @throws Error if the exit code is not an expected one */
export async function measure(
  command: string,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  exitCodes: readonly number[] = [0],
): Promise<Run> {
  const started = performance.now();
  const child = spawn(command, args, {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { PATH: process.env['PATH'], HOME: process.env['HOME'], ...env },
  });
  guardProcess(child);
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  let usage = { cpuSeconds: 0, peakRssMiB: 0 };
  let peakOfJobs = 0;
  const timer = setInterval(() => {
    const { pid = 0 } = child;
    usage = processUsage(pid) ?? usage;
    peakOfJobs = Math.max(peakOfJobs, ...listChildren(pid).map((job) => processUsage(job)?.peakRssMiB ?? 0));
  }, SAMPLE_INTERVAL_MS);
  let exitedAt = 0;
  child.once('exit', () => (exitedAt = performance.now()));
  const [code, signal] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null];
  clearInterval(timer);
  if (code === null || !exitCodes.includes(code))
    throw new Error(`${command} ${args.join(' ')} exited with ${code ?? signal}:\n${stdout}${stderr}`);
  return { seconds: (exitedAt - started) / 1000, cpuSeconds: usage.cpuSeconds, peakRssMiB: Math.max(usage.peakRssMiB, peakOfJobs), stdout };
}

/** Returns undefined if the process has exited. */
export function processUsage(pid: number): { cpuSeconds: number; peakRssMiB: number; rssMiB: number } | undefined {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const peak = /^VmHWM:\s+(\d+)/m.exec(status)?.[1];
    // A zombie process has no memory.
    if (peak === undefined) return undefined;
    const kib = (field: string): number => Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0) / 1024;
    return { cpuSeconds: readCpuTimes(pid).own, peakRssMiB: kib('VmHWM'), rssMiB: kib('VmRSS') };
  } catch {
    return undefined;
  }
}

/** Returns the CPU seconds of a process itself, and those of its descendants that have exited. */
export function readCpuTimes(pid: number): { readonly own: number; readonly reaped: number } {
  // Fields 14 to 17 of proc(5). Field 2, the name, may contain spaces and parentheses.
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').pop()!.split(' ').map(Number);
  return { own: (fields[11]! + fields[12]!) / TICKS_PER_SECOND, reaped: (fields[13]! + fields[14]!) / TICKS_PER_SECOND };
}

/** Returns the direct children of a process, or none if it has exited. */
export function listChildren(pid: number): number[] {
  try {
    return readdirSync(`/proc/${pid}/task`).flatMap((task) =>
      readFileSync(`/proc/${pid}/task/${task}/children`, 'utf8').split(' ').filter(Boolean).map(Number),
    );
  } catch {
    return [];
  }
}

/** Flushes all pending writes to disk, so that no run pays for the previous one. */
export async function syncDisks(): Promise<void> {
  await measure('sync', []);
}

export interface Summary {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

export function summarize(values: readonly number[]): Summary {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  const median = sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
  return { median, min: sorted[0]!, max: sorted.at(-1)! };
}

/** Formats a Markdown table that is also readable as plain text. */
export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = header.map((title, column) => Math.max(title.length, ...rows.map((row) => row[column]!.length)));
  const line = (cells: readonly string[]): string => `| ${cells.map((cell, column) => cell.padEnd(widths[column]!)).join(' | ')} |`;
  return [line(header), line(widths.map((width) => '-'.repeat(width))), ...rows.map(line)].join('\n');
}

export { MIB };
