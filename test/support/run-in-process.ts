import { runCli } from './run-cli.ts';
import { recordedOutput } from './recorded-output.ts';
import { stateDirectory } from './watchdog.ts';

export function withOwnState(env: Readonly<Record<string, string>> = {}): Readonly<Record<string, string>> {
  return { STATE_DIRECTORY: stateDirectory(), ...env };
}

export interface CliResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  /** Parses standard output as one JSON document. */
  json<T = Record<string, unknown>>(): T;
}

interface RunOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly ask?: (question: string) => Promise<boolean>;
  readonly errTerminal?: boolean;
}

/**
 * Runs a command line in this process, which saves a second of startup on a busy host. Tests of signal handling need a
 * separate process.
 */
export async function runInProcess(args: readonly string[], { env = {}, ask, errTerminal = false }: RunOptions = {}): Promise<CliResult> {
  const output = recordedOutput();
  const code = await runCli(args, {
    env,
    output: { ...output, errTerminal },
    ...(ask === undefined ? {} : { prompt: ask }),
  });
  const [stdout, stderr] = [output.printed.join('\n'), output.errLines.join('\n')];
  return {
    code,
    stdout,
    stderr,
    json<T>() {
      try {
        return JSON.parse(stdout) as T;
      } catch (error) {
        throw new Error(`no JSON (exit code ${code}):\n${stdout}\n${stderr}`, { cause: error });
      }
    },
  };
}
