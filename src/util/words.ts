/** Makes words agree with a number and with their place in a sentence. */

/** Returns `key` for 1, and otherwise `keys`. Irregular nouns, verbs and phrases give both forms. */
export function plural(number: number | bigint, one: string, many = `${one}s`): string {
  return Number(number) === 1 ? one : many;
}

/** Returns `1 key` or `3 keys`. */
export function count(number: number | bigint, one: string, many?: string): string {
  return `${number} ${plural(number, one, many)}`;
}

/** Returns `once`, `twice` or `3 times`. */
export function times(number: number): string {
  return number === 2 ? 'twice' : plural(number, 'once', `${number} times`);
}

/** Returns `m1` or `m1, m2 and m3`. */
export function listText(words: readonly string[]): string {
  return words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`;
}

/** Returns `m1, m2 and 3 more`. */
export function shortList(words: readonly string[], max: number): string {
  const shown = words.slice(0, max).join(', ');
  return words.length > max ? `${shown} and ${words.length - max} more` : shown;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Converts a flag name to its key in commander's `opts()`. */
export function camelCase(flag: string): string {
  return flag.replaceAll(/-([a-z0-9])/g, (_, letter: string) => letter.toUpperCase());
}
