/** Warns about flags that a command accepts, but does not act on. */
import { plural } from '../../util/plural.ts';
import { ignoredFlagsOf } from '../../config/options/flag-scope.ts';
import { flagOf } from '../options.ts';
import { type CommandRequest, withoutOwnFlags } from './request.ts';

export function ignoredFlagWarningsOf({ definition, args, options }: Pick<CommandRequest, 'definition' | 'args' | 'options'>): string[] {
  const warningOf = (flags: readonly string[], when: string): string[] =>
    flags.length === 0 ? [] : [`${flags.join(', ')} ${plural(flags.length, 'has', 'have')} no effect ${when}`];

  const ignored = ignoredFlagsOf(definition.name, withoutOwnFlags(definition, options));
  const inMode = definition.ignoresFlags?.(args, options);
  const typed = new Set(Object.entries(options).map(([key, value]) => `${value === false ? 'no-' : ''}${flagOf(key)}`));
  const ignoredInMode = (inMode?.flags ?? []).filter((name) => typed.has(name)).map((name) => `--${name}`);
  return [...warningOf(ignored, `on the command ${definition.name}`), ...warningOf(ignoredInMode, inMode?.when ?? '')];
}
