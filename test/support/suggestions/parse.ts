/** Parses a command line with the real parser, without running its command. */
import type { Command } from 'commander';
import { adaptArgs } from '../../../src/cli/args.ts';
import { type CommandRequest, requestOf } from '../../../src/cli/lifecycle/request.ts';
import { buildProgram, type Dispatch } from '../../../src/cli/run.ts';
import { recordedOutput } from '../recorded-output.ts';

const output = recordedOutput();
/** Building a parser takes longer than everything else. */
const programs = new Map<string, Promise<Command>>();
let parsed: CommandRequest | undefined;

const keepRequest: Dispatch = async (definition, args, options) => {
  parsed = requestOf(definition, [...args], { ...options }, { env: {}, output });
};

export async function parse(argv: readonly string[]): Promise<CommandRequest> {
  const [name = ''] = argv;
  if (!programs.has(name)) programs.set(name, buildProgram(output, keepRequest, [name]));
  const program = await programs.get(name)!;
  program.parse(adaptArgs(argv, program).args, { from: 'user' });
  return parsed!;
}
