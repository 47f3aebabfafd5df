/** Repeats the current command, for a refusal that names another source or a further flag. */
import { completeCommand } from '../suggest/complete.ts';
import { command } from '../util/quote.ts';
import { camelCase } from '../util/words.ts';
import type { Flag, Flags, Invocation } from './command.ts';

const SOURCE_FLAGS = ['--latest', '--at', '--revision'];
/** etcdutl's names for the member. They may contradict another --initial-cluster. */
const SINGLE_MEMBER_FLAGS = ['--name', '--initial-advertise-peer-urls'];

type CurrentCall = Pick<Invocation, 'arguments' | 'definition'> & {
  readonly options: object;
  readonly context: Pick<Invocation['context'], 'flagsFor'>;
};

/**
 * Returns a function that takes a backup ID with its selector flags, or only flags. These replace the flags of the same name.
 * The first argument of the command must be its source.
 * @param omitted further flags that are not repeated
 */
export function rerunWithSource(call: CurrentCall, omitted: readonly string[] = []): ((...source: string[]) => string) | undefined {
  if (call.definition === undefined) return undefined;
  return (...given) => {
    const [source = '', ...flags] = given;
    const replaced = [...omitted, ...given, ...(given.includes('--initial-cluster') ? SINGLE_MEMBER_FLAGS : [])];
    if (source.startsWith('--')) return repeatCommand(call, given, replaced);
    return repeatCommand({ ...call, arguments: call.arguments.toSpliced(0, 1, source) }, flags, [...SOURCE_FLAGS, ...replaced]);
  };
}

export function repeatCommand(call: CurrentCall, added: readonly string[] = [], dropped: readonly string[] = []): string {
  const { name = '', options: own = [] } = call.definition ?? {};
  const line = command('etcd-warden', name, ...call.arguments, ...added, ...repeatFlags(own, call.options, dropped));
  // A hint in JSON gets no flags at print time.
  return completeCommand(line, call.context.flagsFor ?? (() => []));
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
