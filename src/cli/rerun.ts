/** Repeats the current command, for a refusal that names another source or a further flag. */
import { completeCommand } from '../suggest/complete.ts';
import { camelCase } from '../config/options/flags.ts';
import { command } from '../util/quote.ts';
import type { Invocation } from './command.ts';
import type { Flag, Flags } from './options.ts';

const SOURCE_FLAGS = ['--latest', '--at', '--revision'];

type CurrentCall = Pick<Invocation, 'arguments' | 'definition'> & {
  readonly options: object;
  readonly context: Pick<Invocation['context'], 'flagsFor'>;
};

/**
 * Returns a function that takes a backup ID and its selector flags. The first argument of the command must be its source.
 * @param omitted further flags that are not repeated
 */
export function rerunWithSource(call: CurrentCall, omitted: readonly string[] = []): ((...source: string[]) => string) | undefined {
  const { definition, context } = call;
  if (definition === undefined) return undefined;
  const flags = repeatFlags(definition.options ?? [], call.options, [...SOURCE_FLAGS, ...omitted]);
  const rest = call.arguments.slice(1);
  return (...source) => {
    const line = command('etcd-warden', definition.name, ...source.slice(0, 1), ...rest, ...source.slice(1), ...flags);
    // A hint in JSON gets no flags at print time.
    return completeCommand(line, context.flagsFor ?? (() => []));
  };
}

/** Returns those of a command's own flags that were given, with their values. */
export function repeatFlags(flags: Flags, options: object, dropped: readonly string[] = []): string[] {
  return flags.flatMap((flag) => (typeof flag === 'string' ? [] : repeatFlag(flag, options, dropped)));
}

function repeatFlag([spelling]: Flag, options: object, dropped: readonly string[]): string[] {
  const [flag = '', negation, name = ''] = /--(no-)?([\w-]+)/.exec(spelling) ?? [];
  if (dropped.includes(flag)) return [];
  const value: unknown = Reflect.get(options, camelCase(name));
  if (typeof value === 'boolean') return value === (negation === undefined) ? [flag] : [];
  return [value].flat().flatMap((each) => (typeof each === 'string' ? [flag, each] : []));
}
