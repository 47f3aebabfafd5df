/** Marks the parts of a string that a manifest does not reveal, such as the value of a Secret. Each marker carries its reason. */

const BEGIN = '\u0001';
const END = '\u0002';

export function unknown(what: string): string {
  return `${BEGIN}${what}${END}`;
}

/** @returns the reason of the first unknown part */
export function unknownIn(text: string): string | undefined {
  const begin = text.indexOf(BEGIN);
  return begin < 0 ? undefined : text.slice(begin + 1, text.indexOf(END, begin));
}
