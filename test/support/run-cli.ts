import type { CliEnvironment } from '../../src/cli/lifecycle/request.ts';
import type { Output } from '../../src/cli/output/terminal.ts';
import { runCli as runUnchecked } from '../../src/cli/run.ts';
import { checkPrintedFlags } from './printed-flags.ts';
import { collectSuggestions } from './suggestions/printed.ts';
import { stateDirectory } from './watchdog.ts';

/** Runs a command line in this process, and checks the flags and the commands that it prints. */
export async function runCli(args: readonly string[], environment: CliEnvironment): Promise<number> {
  const stdout: string[] = [];
  const stderr: string[] = [];
  const output: Output = {
    ...environment.output,
    out(text) {
      stdout.push(text);
      environment.output.out(text);
    },
    err(text) {
      stderr.push(text);
      environment.output.err(text);
    },
  };
  const env = 'STATE_DIRECTORY' in environment.env ? environment.env : { STATE_DIRECTORY: stateDirectory(), ...environment.env };
  const code = await runUnchecked(args, { ...environment, env, output });
  collectSuggestions(args, stdout.join('\n'), stderr.join('\n'));
  await checkPrintedFlags(args, stdout.join('\n'), stderr.join('\n'));
  return code;
}
