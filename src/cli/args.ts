/** Adapts the command line before it is parsed. Accepts etcdctl's `--flag=true` and flags before the command, and notices slips. */
import type { Command, Option } from 'commander';
import { goBoolean } from '../config/load/given-values.ts';
import { usageError } from '../errors.ts';
import { times } from '../util/words.ts';
import { quote } from '../util/quote.ts';
import { SHORT_FLAGS } from './flags.ts';
import { RENAMED_FLAGS } from './foreign-syntax.ts';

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

// Warns about a flag whose earlier value is dropped. That is no error, because scripts override their defaults this way.

interface GivenFlag {
  readonly option: Option;
  readonly value: string | boolean | undefined;
}

/** How to get what the repetition was probably meant to do. */
const ADVICE: Readonly<Record<string, string>> = {
  '--identity-file': 'to try several keys, put them into one file',
  '--cacert': 'to trust several CAs, put them into one file',
  '--cluster': 'run the command once for each cluster',
  '--s3-endpoint': 'for buckets at different endpoints, use a configuration file',
};

/** The values are left out, because they may be secrets. */
function repetitionWarningsOf(given: readonly GivenFlag[]): string[] {
  return [...Map.groupBy(given, ({ option }) => option)].flatMap(([option, uses]) => {
    const collectsValues = option.variadic || option.parseArg !== undefined;
    const values = new Set(uses.map(({ value }) => value));
    if (collectsValues || values.size === 1) return [];
    const flag = option.long!;
    if (values.has(true)) return [`${flag} is given as both true and false: remove one`];
    const warning = `${flag} is given ${times(uses.length)}, and only the last value is used`;
    return [flag in ADVICE ? `${warning}: ${ADVICE[flag]}` : warning];
  });
}

// Finds a time that the shell has split at its spaces. Its second part would become a key, a prefix or a file name.

const DATE = /^\d{4}-\d\d-\d\d$/;
const DATE_AND_CLOCK = /^\d{4}-\d\d-\d\d[T ]\d\d:[\d:.,]+$/i;
const CLOCK = /^T?(\d{1,2}:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?(?:Z|UTC|GMT|[AP]M|[+-]\d\d(?::?\d\d)?))?)$/i;
const ZONE = /^(?:UTC|GMT|[+-]\d\d:?\d\d)$/;

/**
 * @returns warnings about time zones that stand alone
 * @throws WardenError `usage` for a clock time directly after a date
 */
export function checkUnquotedTimes(args: readonly string[]): string[] {
  return args.flatMap((arg, index) => {
    const value = arg.replace(/^--[\w-]+=/, '');
    const [next = '', afterNext = ''] = args.slice(index + 1, index + 3);
    const clock = CLOCK.exec(next)?.[1]?.replace(/^\d:/, '0$&');
    if (DATE.test(value) && clock !== undefined) {
      const time = [value, clock, ...(ZONE.test(afterNext) ? [afterNext] : [])].join(' ');
      throw usageError(
        `${value} ${next} is a time in two arguments`,
        `quote it: ${quote(time)}. If ${next} is a key or a name, put -- before it`,
      );
    }
    const hasLostZone = DATE_AND_CLOCK.test(value) && ZONE.test(next);
    return hasLostZone ? [`${next} is an argument of its own, not the time zone of ${value}: write ${quote(`${value} ${next}`)}`] : [];
  });
}
