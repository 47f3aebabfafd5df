/** Warns about an empty value that turns a protection off. It usually comes from an environment variable that is not set. */
import { camelCase } from '../../config/options/flags.ts';
import { actsOnFlag } from '../../config/options/flag-scope.ts';
import type { CommandRequest } from './request.ts';

const MEANINGS: Readonly<Record<string, string>> = {
  recipients: 'that no key is given',
  'signing-trusted': "that signatures are not checked, unless this host's file has trusted keys for the store",
  'backup-files': 'that no host files are stored',
};

/** These refuse to store anything without a key, unless --accept-less-protection says that this is meant. */
const GATED_COMMANDS: ReadonlySet<string> = new Set(['backup', 'import']);

export function emptyValueWarningsOf({ definition, options }: Pick<CommandRequest, 'definition' | 'options'>): string[] {
  return Object.entries(MEANINGS).flatMap(([flag, meaning]) => {
    const values = options[camelCase(flag)];
    if (!Array.isArray(values) || !actsOnFlag(definition.name, flag)) return [];
    const empty = values.filter((value) => /^[\s,]*$/.test(String(value)));
    if (empty.length === 0) return [];
    const isRefused = flag === 'recipients' && empty.length === values.length && GATED_COMMANDS.has(definition.name);
    if (isRefused) return [];
    // `init` has other ways to get a key, and says itself if the backups are not encrypted.
    const mayGetKey = flag === 'recipients' && definition.loadsOwnConfig === true;
    const turnsOff = empty.length === values.length && !mayGetKey;
    const effect = turnsOff ? `is empty, which means ${meaning}` : 'has an empty value, which is ignored';
    return [`--${flag} ${effect}: check whether its environment variable is set`];
  });
}
