import { listText, plural } from './words.ts';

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

/** A command would read such a name as an option, or trim it. */
const HAS_UNSAFE_ENDS = /^[-\s]|[\s/]$/u;
/** Shorter member IDs are rare. A longer name, such as the machine ID of a host, cannot be one. */
const LIKE_MEMBER_ID = /^(?:0x)?0*[1-9a-f][0-9a-f]{12,15}$/iu;
/** The name may have passed through {@link nameText} already. */
const HAS_CONTROL_CHARACTER = /\p{Cc}|\\x[0-9a-f]{2}/iu;

/**
 * Returns the argument that selects a member in a printed command: its name, unless that would be misread.
 * @param id in hexadecimal. The default is a placeholder
 */
export function memberArgument(name: string, id = 'ID'): string {
  const isMisread = [HAS_UNSAFE_ENDS, LIKE_MEMBER_ID, HAS_CONTROL_CHARACTER].some((pattern) => pattern.test(name));
  return name === '' || isMisread ? id : name;
}

/** Returns `the store disk` or `the stores disk and s3`. */
export function storesText(stores: readonly { readonly name: string }[]): string {
  return `the ${plural(stores.length, 'store')} ${listText(stores.map(({ name }) => name))}`;
}
