/**
 * Builds the commands that etcd-warden prints for an operator to paste into a POSIX shell. Member, file and key names
 * are untrusted input, so every such command is built here.
 */

/** A line break would end the command, and other control characters can change what a terminal shows. */
// eslint-disable-next-line no-control-regex
const UNPRINTABLE = /[\u0000-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/gu;

/** Quotes one argument if needed, and keeps it on one line. Some shells treat a leading `=` as an assignment. */
export function quote(arg: string): string {
  if (/^[A-Za-z0-9_@%+=:,./-]+$/u.test(arg) && !arg.startsWith('=')) return arg;
  // A command substitution removes trailing line breaks, which would shorten a key or a prefix.
  if (arg.endsWith('\n')) return `${quote(arg.slice(0, -1))}$'\\n'`;
  const escaped = arg.replaceAll('\\', '\\\\').replaceAll(UNPRINTABLE, octal);
  // Only the `%b` argument can contain escape sequences.
  return escaped === arg.replaceAll('\\', '\\\\') ? inQuotes(arg) : `"$(printf %b ${inQuotes(escaped)})"`;
}

export function command(...args: readonly string[]): string {
  return args.map(quote).join(' ');
}

/** Puts `--` before the last arguments of a command if one of them would be read as an option. */
export function operands(...args: readonly string[]): readonly string[] {
  return args.some((arg) => arg.startsWith('-')) ? ['--', ...args] : args;
}

/** Formats an assignment for a systemd environment file or a shell. */
export function assignment(variable: string, value: string): string {
  return `${variable}=${/^[\w\s@%+=:,./[\]{}-]*$/u.test(value) && !/[\r\n]/u.test(value) ? `"${value}"` : quote(value)}`;
}

export function inQuotes(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}

function octal(character: string): string {
  return [...Buffer.from(character)].map((byte) => `\\0${byte.toString(8).padStart(3, '0')}`).join('');
}

export function optionalFlag(flag: string, value: string | undefined): string[] {
  return value === undefined ? [] : [flag, value];
}
