/** Runs a tool of the service manager. */
import { execFile } from 'node:child_process';
import { asError, WardenError } from '../../errors.ts';

const COMMAND_TIMEOUT_MS = 120_000;

/** @param codes additional exit codes that count as success */
export async function runCommand(
  executable: string,
  args: readonly string[],
  signal: AbortSignal,
  codes: readonly number[] = [],
): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  execFile(executable, [...args], { signal, timeout: COMMAND_TIMEOUT_MS, maxBuffer: 16 * 1024 * 1024 }, (error, stdout, stderr) => {
    if (error === null || (!signal.aborted && typeof error.code === 'number' && codes.includes(error.code))) return resolve(stdout);
    if (signal.aborted) return reject(asError(signal.reason));
    const detail = stderr.trim().split('\n').slice(-3).join('; ') || error.message.split('\n')[0];
    reject(new WardenError('failed', `${[executable, ...args].join(' ')}: ${detail}`, { cause: error }));
  });
  return promise;
}
