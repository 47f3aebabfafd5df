/** Measures the background load of the host. A member's pause takes twice as long next to a running compiler. */
import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { processUsage } from './measure.ts';

/** USER_HZ, as in measure.ts. */
const TICKS_PER_SECOND = 100;
/** A share of all cores. The measured processes idle at a few percent. */
const IDLE_SHARE = 0.2;
const POLL_INTERVAL_MS = 2_000;

/** Waits until the host has been nearly idle for two seconds. After the timeout, the benchmark proceeds regardless. */
export async function untilHostIdle(timeoutMs: number): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  while (performance.now() < deadline) {
    const before = readBusySeconds();
    await delay(POLL_INTERVAL_MS);
    if ((readBusySeconds() - before) / (POLL_INTERVAL_MS / 1000) / availableParallelism() < IDLE_SHARE) return;
  }
}

/**
 * Starts to measure the CPU usage of other processes.
 * @param pids the processes under measurement, besides this one
 * @returns a function that returns the background load since the start, as a share of all cores from 0 to 1. Its
 *   argument is any further CPU seconds that belong to the measurement.
 */
export function measureBackgroundLoad(pids: readonly number[]): (extraOwnSeconds: number) => number {
  const ours = (): number => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6 + pids.reduce((sum, pid) => sum + (processUsage(pid)?.cpuSeconds ?? 0), 0);
  };
  const start = { at: performance.now(), busy: readBusySeconds(), ours: ours() };
  return (extraOwnSeconds) => {
    const seconds = (performance.now() - start.at) / 1000;
    const foreign = readBusySeconds() - start.busy - (ours() - start.ours) - extraOwnSeconds;
    return Math.max(0, foreign / seconds / availableParallelism());
  };
}

/** Returns the busy time of all cores since boot. On a VM, steal time counts as background load. */
function readBusySeconds(): number {
  // The fields are user, nice, system, idle, iowait, irq, softirq and steal; see proc(5).
  const [user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0, steal = 0] = /^cpu +(.*)$/m
    .exec(readFileSync('/proc/stat', 'utf8'))![1]!
    .split(' ')
    .map(Number);
  return (user + nice + system + irq + softirq + steal) / TICKS_PER_SECOND;
}
