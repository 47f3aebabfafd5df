/** Describes the commands and their visible flags, for the man page and the shell completions. */
import { terminalOutput } from '../../src/cli/output/terminal.ts';
import { buildProgram } from '../../src/cli/program.ts';
import { COMMANDS } from '../../src/cli/commands.ts';
import type { CommandDefinition } from '../../src/cli/command.ts';

export interface Flag {
  /** The flag without its value, such as `--store`. */
  readonly name: string;
  /** The placeholder for the value, such as `name` or `path`. */
  readonly value: string | undefined;
  readonly description: string;
}

export interface CommandDescription extends Pick<CommandDefinition, 'description' | 'examples'> {
  readonly name: string;
  readonly usage: string;
  readonly summary: string;
  readonly exitCodes: NonNullable<CommandDefinition['exitCodes']>;
  readonly choices: readonly string[];
  readonly flags: readonly Flag[];
}

export async function describeCommands(): Promise<readonly CommandDescription[]> {
  const visible = COMMANDS.filter(({ hidden }) => hidden !== true);
  const names = visible.map(({ name }) => name);
  const program = await buildProgram(terminalOutput(), async () => undefined, names);
  return Promise.all(
    visible.map(async ({ name, arguments: args = '', summary, load }) => {
      const { definition } = await load();
      const command = program.commands.find((each) => each.name() === name)!;
      const flags = command.options
        .filter(({ hidden }) => !hidden)
        .map(({ long, flags: spelling, description }) => ({
          name: long!,
          value: /[<[]([^>\]]+)/.exec(spelling)?.[1],
          description,
        }));
      const { description, examples, exitCodes = {}, choices = [] } = definition;
      return { name, usage: `${name} ${args}`.trim(), summary, description, examples, exitCodes, choices, flags };
    }),
  );
}
