import { measure, readCpuTimes } from '../measure.ts';
import type { Installation } from './installation.ts';
import type { Cost } from './report.ts';
import type { Row } from './rows.ts';

/**
 * Measures one run of a command, including its child processes.
 * @param maxCpuSeconds the kernel then kills the command, so that a quadratic one cannot hold up the benchmark
 */
export async function measureCommand(installation: Installation, row: Row, maxCpuSeconds: number): Promise<Cost> {
  const { executable, proxy } = installation.services;
  const config = installation.writeConfig(await installation.reset(row));
  const args = row.call.split(' ').flatMap((word) => installation.values[word] ?? word);
  if (!args.includes('--config')) args.push('--config', config);
  const limited = [`--cpu=${Math.ceil(maxCpuSeconds)}`, executable, ...args];
  const before = { cpuSeconds: readCpuTimes(process.pid).reaped, requests: proxy.requests.length };
  const { peakRssMiB } = await measure('prlimit', limited, installation.environment, row.exitCodes);
  return {
    cpuSeconds: readCpuTimes(process.pid).reaped - before.cpuSeconds,
    peakRssMiB,
    requests: proxy.requests.length - before.requests,
  };
}
