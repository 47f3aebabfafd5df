/** Measures the memory of a process together with its descendants. Shared pages, such as those of the binary, count once. */
import { readFileSync } from 'node:fs';
import { orUndefined } from '../src/util/values.ts';
import { listChildren } from './measure.ts';

export interface Memory {
  readonly totalMiB: number;
  /** Excludes mapped files, whose pages the kernel can drop at a memory limit. */
  readonly anonymousMiB: number;
}

const SAMPLE_INTERVAL_MS = 250;

export function readMemory(pid: number): Memory {
  const rollups = listProcessTree(pid).map((one) => orUndefined(() => readFileSync(`/proc/${one}/smaps_rollup`, 'utf8')) ?? '');
  const sumMiB = (field: RegExp): number => rollups.reduce((sum, text) => sum + Number(field.exec(text)?.[1] ?? 0), 0) / 1024;
  return { totalMiB: sumMiB(/^Pss:\s+(\d+)/m), anonymousMiB: sumMiB(/^Pss_Anon:\s+(\d+)/m) };
}

export async function measurePeakMemory(pid: number, until: Promise<unknown>): Promise<Memory> {
  let peak = readMemory(pid);
  const sampler = setInterval(() => {
    const now = readMemory(pid);
    peak = { totalMiB: Math.max(peak.totalMiB, now.totalMiB), anonymousMiB: Math.max(peak.anonymousMiB, now.anonymousMiB) };
  }, SAMPLE_INTERVAL_MS);
  await until.finally(() => clearInterval(sampler));
  return peak;
}

function listProcessTree(pid: number): number[] {
  return [pid, ...listChildren(pid).flatMap(listProcessTree)];
}
