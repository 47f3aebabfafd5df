/** Runs a tool of the service manager. */
import { WardenError } from '../../errors.ts';
import { runBinary } from '../../util/run-binary.ts';

const COMMAND_TIMEOUT_MS = 120_000;

/** @param codes additional exit codes that count as success */
export async function runHostCommand(
  executable: string,
  args: readonly string[],
  signal: AbortSignal,
  codes: readonly number[] = [],
): Promise<string> {
  const options = { signal, timeoutMs: COMMAND_TIMEOUT_MS, maxBuffer: 16 * 1024 * 1024 };
  const { code, stdout, stderr, error } = await runBinary(executable, args, options);
  if (error === undefined || (typeof code === 'number' && codes.includes(code))) return stdout;
  const detail = stderr.trim().split('\n').slice(-3).join('; ') || error.message.split('\n')[0];
  throw new WardenError('failed', `${[executable, ...args].join(' ')}: ${detail}`, { cause: error });
}
