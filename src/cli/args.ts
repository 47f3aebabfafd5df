/** Accepts etcdctl-style command lines: `--flag=true`, and flags before the command. */
import type { Command, Option } from 'commander';
import { goBoolean } from '../config/load/given-values.ts';
import { usageError } from '../errors.ts';
import { SHORT_FLAGS } from './flags.ts';
import { RENAMED_FLAGS } from './foreign-syntax.ts';
import { type GivenFlag, repetitionWarningsOf } from './repeated-flags.ts';
import { checkUnquotedTimes } from './unquoted-time.ts';

export interface AdaptedArgs {
  readonly args: readonly string[];
  /** Flags that were explicitly set to their default. They override environment variables, but commander ignores them. */
  readonly switched: Readonly<Record<string, boolean | string>>;
  /** About flags that take one value, but were given several, and about times without quotes. */
  readonly warnings?: readonly string[];
}

/** Rewrites the arguments for commander. */
export function adaptArgs(args: readonly string[], program: Command): AdaptedArgs {
  const at = commandIndex(args, program);
  const command = program.commands.find((one) => one.name() === args[at]);
  if (command === undefined) return { args, switched: {} };
  const adapted = [command.name()];
  const switched: Record<string, boolean | string> = {};
  const givenFlags: GivenFlag[] = [];
  const rest = args.toSpliced(at, 1);
  const timeWarnings = checkUnquotedTimes(rest);
  const warnings = (): string[] => [...repetitionWarningsOf(givenFlags), ...timeWarnings];
  for (let index = 0; index < rest.length; index += 1) {
    const arg = rest[index]!;
    if (arg === '--') return { args: [...adapted, ...rest.slice(index)], switched, warnings: warnings() };
    const { name, value } = parseFlag(arg);
    const option = name === undefined ? undefined : optionOf(command, name);
    if (option === undefined) adapted.push(arg);
    else if (option.required || option.optional) {
      adapted.push(`--${name}${value === undefined ? '' : `=${value}`}`);
      givenFlags.push({ option, value: value ?? rest[index + 1] });
      // The next argument is the value even if it looks like a flag, unless it is a flag of this command.
      if (value === undefined && option.required && index + 1 < rest.length) {
        const next = rest[++index]!;
        const { name: follows, value: given } = parseFlag(next);
        if (next.startsWith('--') && follows !== undefined && given === undefined && optionOf(command, follows) !== undefined)
          throw usageError(`--${name} needs a value, but is followed by ${next}`, `usage: ${option.flags}`);
        adapted.push(next);
      }
    } else {
      const on = value === undefined ? true : goBoolean(value);
      if (typeof on === 'string') throw usageError(`--${name} accepts only true or false`);
      const wanted = on !== (option.negate && option.long === `--${name}`);
      givenFlags.push({ option, value: wanted });
      if (wanted !== option.negate) adapted.push(option.long!);
      // Commander reports `true` for `discover` even without a flag. The string shows that the flag was given.
      else switched[option.attributeName()] = wanted ? 'true' : false;
    }
  }
  return { args: adapted, switched, warnings: warnings() };
}

/** Returns the index of the command: the first argument, or the first one after flags and their values. */
function commandIndex(args: readonly string[], program: Command): number {
  const commands = program.commands.filter((command) => args.includes(command.name()));
  let at = 0;
  while (args[at]?.startsWith('-') === true) {
    const { name, value } = parseFlag(args[at]!);
    const option = name === undefined ? undefined : commands.map((command) => optionOf(command, name)).find((one) => one !== undefined);
    // Commander handles flags without a command, such as --help, and reports unknown flags.
    if (option === undefined) return 0;
    at += value === undefined && option.required ? 2 : 1;
  }
  return at;
}

function parseFlag(arg: string): { name?: string; value?: string } {
  const [, long, short, value] = /^(?:--([a-z][a-z0-9-]*)|(-[a-z]))(?:=(.*))?$/s.exec(arg) ?? [];
  const name = long ?? [...SHORT_FLAGS].find(([, each]) => each === short)?.[0];
  return name === undefined ? {} : { name: RENAMED_FLAGS[name] ?? name, ...(value === undefined ? {} : { value }) };
}

/** Also finds `--discover`, which exists only as `--no-discover`. */
function optionOf(command: Command, name: string): Option | undefined {
  return command.options.find(({ long }) => long === `--${name}`) ?? command.options.find(({ long }) => long === `--no-${name}`);
}
