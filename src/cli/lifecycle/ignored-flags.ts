/** Warns about flags that a command accepts, but does not act on. */
import type { CommandName } from '../../config/command-traits.ts';
import { type Flags, givenNames } from '../../config/load/given-values.ts';
import { plural } from '../../util/plural.ts';
import { actsOnFlag, SCOPED_OPTIONS } from '../../config/options/flag-scope.ts';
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

/**
 * @param flags without the command's own flags
 * @returns the given flags that the command does not act on, as they are typed
 */
function ignoredFlagsOf(command: CommandName, flags: Flags): string[] {
  return SCOPED_OPTIONS.flatMap((option) => {
    const [name] = givenNames([option], {}, flags).flags;
    if (name === undefined || actsOnFlag(command, name)) return [];
    return [option.format === 'boolean' && option.default === true ? `--no-${name}` : `--${name}`];
  });
}
