/** Warns about an empty value that turns a protection off. It usually comes from an environment variable that is not set. */
import { camelCase } from '../../config/options/flags.ts';
import { actsOnFlag } from '../../config/options/flag-scope.ts';
import type { CommandRequest } from './request.ts';

const MEANINGS: Readonly<Record<string, string>> = {
  recipients: 'that no key is given',
  'signing-trusted': "that signatures are not checked, unless this host's file has trusted keys for the store",
  'backup-files': 'that no host files are stored',
};

/** These refuse an empty --recipients themselves. */
const GATED_COMMANDS: ReadonlySet<string> = new Set(['backup', 'import', 'init']);

export function emptyValueWarningsOf({ definition, options }: Pick<CommandRequest, 'definition' | 'options'>): string[] {
  return Object.entries(MEANINGS).flatMap(([flag, meaning]) => {
    const values = options[camelCase(flag)];
    if (!Array.isArray(values) || !actsOnFlag(definition.name, flag)) return [];
    const empty = values.filter((value) => /^[\s,]*$/.test(String(value)));
    if (empty.length === 0) return [];
    if (flag === 'recipients' && GATED_COMMANDS.has(definition.name)) return [];
    const effect = empty.length === values.length ? `is empty, which means ${meaning}` : 'has an empty value';
    return [`--${flag} ${effect}: check whether its environment variable is set`];
  });
}
