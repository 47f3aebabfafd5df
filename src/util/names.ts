import { listText, plural } from './plural.ts';

/** Clusters and members are both called `default` unless they are named. In a sentence, that reads like a missing word. */
const UNNAMED = 'default';

/** Returns `prod`, or `cluster default`. */
export function clusterText(name: string): string {
  return name === UNNAMED ? `cluster ${name}` : name;
}

/** Returns `m1`, or `member default`. */
export function memberText(name: string): string {
  return name === UNNAMED ? `member ${name}` : nameText(name);
}

/** A member chooses its own name. A line break in it would start a line that looks like a command. */
export function nameText(name: string): string {
  return name.replaceAll(/\p{Cc}/gu, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`);
}

/** Matches a name that a command would read as an option or a member ID, would trim, or that has a control character. */
const MISREAD_NAME = /^[-\s]|[\s/]$|^(?:0x)?[0-9a-f]{13,}$|\p{Cc}|\\x[0-9a-f]{2}/iu;

/**
 * Returns the argument that selects a member in a printed command: its name, unless that would be misread.
 * @param id in hexadecimal. The default is a placeholder
 */
export function memberArgument(name: string, id = 'ID'): string {
  return name === '' || MISREAD_NAME.test(name) ? id : name;
}

/** Returns `the store disk` or `the stores disk and s3`. */
export function storesText(stores: readonly { readonly name: string }[]): string {
  return `the ${plural(stores.length, 'store')} ${listText(stores.map(({ name }) => name))}`;
}
