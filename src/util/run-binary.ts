import { execFile, type ExecFileException, type ExecFileOptions } from 'node:child_process';
import { isWritingToShare } from './runtime/share-files.ts';

interface RunOptions extends Pick<ExecFileOptions, 'signal' | 'env' | 'cwd' | 'killSignal' | 'maxBuffer'> {
  readonly timeoutMs: number;
}

export interface RunResult {
  /** The exit code, or why the binary did not run, such as `ENOENT`. Null if it was killed, as after the timeout. */
  readonly code: number | string | null;
  readonly stdout: string;
  readonly stderr: string;
  /** Undefined if the exit code is 0. */
  readonly error: Error | undefined;
}

/**
 * Runs a binary without a shell, and collects its output. While a file on a share is open for writing, the code is `EBUSY`.
 * @throws only the signal's reason
 */
export async function runBinary(binary: string, args: readonly string[], { timeoutMs, ...options }: RunOptions): Promise<RunResult> {
  const { promise, resolve } = Promise.withResolvers<RunResult>();
  const onEnd = (error: ExecFileException | null, stdout: string, stderr: string): void => {
    if (error === null) resolve({ code: 0, stdout, stderr, error: undefined });
    else resolve({ code: error.code ?? null, stdout, stderr, error });
  };
  try {
    if (isWritingToShare()) onEnd(busyError(binary), '', '');
    else execFile(binary, args, { ...options, timeout: timeoutMs }, onEnd);
  } catch (error) {
    // Some failures to execute a file are thrown at once.
    onEnd(error as ExecFileException, '', '');
  }
  const result = await promise;
  options.signal?.throwIfAborted();
  return result;
}

function busyError(binary: string): ExecFileException {
  const message = `cannot start ${binary} while a file on a network share is open for writing; if the share hangs, run this command again`;
  return Object.assign(new Error(message), { code: 'EBUSY' });
}
