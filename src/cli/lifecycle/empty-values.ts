/** An empty flag usually comes from an environment variable that is not set, so it never turns a protection off. */
import { traitsOf } from '../../config/command-traits.ts';
import { PROTECTION_OPTIONS } from '../../config/load/added-protection.ts';
import { isEmptyList } from '../../config/load/given-values.ts';
import { actsOnFlag } from '../../config/options/flag-scope.ts';
import { camelCase } from '../../config/options/flags.ts';
import { refused } from '../../errors.ts';
import { type CommandRequest, withoutOwnFlags } from './request.ts';

const ADVICE = 'check whether its environment variable is set';

/**
 * The loader refuses an empty value that is no list.
 * @returns the warnings
 * @throws WardenError `refused`
 */
export function checkEmptyValues({ definition, options }: Pick<CommandRequest, 'definition' | 'options'>): string[] {
  const flags = withoutOwnFlags(definition, options);
  const isEmpty = (flag: string): boolean => {
    const values = flags[camelCase(flag)];
    return Array.isArray(values) && values.some(isEmptyList) && actsOnFlag(definition.name, flag);
  };
  // The gate refuses plain data later, so that the failed backup is reported, and a recovery finishes.
  const isGated = (flag: string): boolean => flag === 'recipients' && traitsOf(definition.name).writesBackups === true;
  const empty = PROTECTION_OPTIONS.flatMap(({ flag }) => flag ?? []).find((flag) => isEmpty(flag) && !isGated(flag));
  if (empty !== undefined && options['acceptLessProtection'] !== true)
    throw refused(`a value of --${empty} is empty`, `${ADVICE}. To do without that key, omit the empty flag`);
  return isEmpty('backup-files') ? [`a value of --backup-files is empty, so it stores no host files: ${ADVICE}`] : [];
}
