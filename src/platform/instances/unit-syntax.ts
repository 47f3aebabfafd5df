/** Parses unit files and environment files as systemd does: systemd.syntax(7), systemd.service(5), systemd.exec(5). */
import { unknown } from '../statefulset/unknown-values.ts';

/**
 * Returns the values of each directive in the `[Service]` sections of a unit and its drop-ins. An empty value discards
 * the earlier ones.
 */
export function serviceDirectives(texts: readonly string[]): ReadonlyMap<string, readonly string[]> {
  const found = new Map<string, string[]>();
  for (const { section, name, value } of texts.flatMap(directivesOf)) {
    if (section === 'Service') found.set(name, value === '' ? [] : [...(found.get(name) ?? []), value]);
  }
  return found;
}

interface Directive {
  readonly section: string;
  readonly name: string;
  readonly value: string;
}

/** Returns the directives of one file, in their order. */
export function directivesOf(text: string): Directive[] {
  const found: Directive[] = [];
  let section = '';
  for (const line of logicalLines(text)) {
    section = /^\[(.*)\]$/.exec(line)?.[1] ?? section;
    const [, name, value = ''] = /^(\w+)\s*=\s*(.*)$/s.exec(line) ?? [];
    if (name !== undefined) found.push({ section, name, value });
  }
  return found;
}

/** Returns the conditions and assertions of a unit, such as `ConditionPathExists=/x`. An empty one discards all earlier ones of its kind. */
export function conditionsIn(texts: readonly string[]): string[] {
  return texts.flatMap(logicalLines).reduce<string[]>((found, line) => {
    const [, name, kind = '', value] = /^((Condition|Assert)\w+)\s*=\s*(.*)$/s.exec(line) ?? [];
    return name === undefined ? found : value === '' ? found.filter((each) => !each.startsWith(kind)) : [...found, `${name}=${value}`];
  }, []);
}

/** A trailing backslash stands for a space, and comment lines after it are skipped. */
function logicalLines(text: string): string[] {
  const lines: string[] = [];
  let pending = '';
  for (const line of text.split(/\r\n|\n|\r/)) {
    if (/^\s*[#;]/.test(line)) continue;
    if (/(?<!\\)(?:\\\\)*\\$/.test(line)) pending += `${line.slice(0, -1)} `;
    else {
      lines.push(`${pending}${line}`.trim());
      pending = '';
    }
  }
  return [...lines, pending.trim()];
}

export function withoutComments(text: string): string {
  return text.replaceAll(/^[ \t]*[#;].*$/gmu, '');
}

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t', s: ' ', '\\': '\\', '"': '"', "'": "'" };

/** Splits at whitespace outside quotes, and resolves C-style escapes. */
export function splitWords(text: string): string[] {
  const unescaped = (part: string): string =>
    part.replaceAll(/\\(x[\da-f]{2}|.)/gis, (whole, code: string) =>
      code.length === 3 ? String.fromCharCode(Number.parseInt(code.slice(1), 16)) : (ESCAPES[code] ?? whole),
    );
  const part = /"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|((?:[^\s"'\\]|\\.)+)/gs;
  return Array.from(text.matchAll(/(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[^\s"'\\]|\\.)+/gs), ([word]) =>
    word.replaceAll(part, (_, double?: string, single?: string, plain?: string) => unescaped(double ?? single ?? plain ?? '')),
  );
}

/** Returns the argv of an `ExecStart=` value, whose first word can have prefixes such as `-`. */
export function argvOf(value: string): { readonly argv: readonly string[]; readonly expands: boolean } {
  const [, prefixes = '', rest = ''] = /^([-@:+!]*)(.*)$/s.exec(value)!;
  const argv = splitWords(rest);
  // After `@`, the second word is the process name.
  return { argv: prefixes.includes('@') ? argv.toSpliced(1, 1) : argv, expands: !prefixes.includes(':') };
}

/** `$NAME` as a whole word expands to several arguments, while `${NAME}` stays within its argument. */
export function expandVariables(argv: readonly string[], valueOf: (name: string) => string): string[] {
  return argv.flatMap((arg) => {
    const whole = /^\$(\w+)$/.exec(arg);
    if (whole === null) return arg.replaceAll(/\$(?:\$|\{(\w+)\})/g, (_, name?: string) => (name === undefined ? '$' : valueOf(name)));
    const value = valueOf(whole[1]!);
    return value.includes(unknown('')[0]!) ? value : splitWords(value);
  });
}

/** @param unit the full name, such as `etcd@a.service` */
export function withSpecifiers(
  text: string,
  unit: string,
  host: { readonly name: string; readonly machineId: string | undefined },
): string {
  const [, name = '', prefix = '', instance = ''] = /^(([^@]*)(?:@(.*))?)\.service$/.exec(unit) ?? [];
  const unescaped = (part: string): string => splitWords(part.replaceAll('-', '/')).join(' ');
  const values: Readonly<Record<string, string | undefined>> = {
    '%': '%',
    n: unit,
    N: name,
    p: prefix,
    P: unescaped(prefix),
    i: instance,
    I: unescaped(instance),
    j: prefix.split('-').at(-1),
    H: host.name,
    l: host.name.split('.')[0],
    m: host.machineId,
    u: 'root',
    h: '/root',
    d: `/run/credentials/${unit}`,
    S: '/var/lib',
    t: '/run',
    E: '/etc',
    L: '/var/log',
    C: '/var/cache',
  };
  return text.replaceAll(/%([%a-zA-Z])/g, (whole, letter: string) => values[letter] ?? unknown(`the specifier ${whole}`));
}

const QUOTED = String.raw`'[^']*'|"(?:[^"\\]|\\[^])*"`;
/** Quotes count only at the start of a value or after other quotes. A `#` in a value starts no comment. */
const ASSIGNMENT = new RegExp(String.raw`[#;][^\r\n]*|([^\s=][^=\r\n]*)(?:=[ \t]*((?:(?:${QUOTED})[ \t]*)*)((?:[^\\\r\n]|\\[^]?)*))?`, 'g');

/** Returns the variables of an `EnvironmentFile=`. systemd ignores lines with invalid names, such as `export NAME=value`. */
export function parseEnvironmentFile(text: string): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const [, key = '', quoted, plain = ''] of text.matchAll(ASSIGNMENT)) {
    if (quoted === undefined || !/^[A-Za-z_]\w*$/.test(key.trimEnd())) continue;
    const parts = Array.from(quoted.matchAll(new RegExp(QUOTED, 'g')), ([part]) =>
      part.startsWith("'") ? part.slice(1, -1) : part.slice(1, -1).replaceAll(/\\(?:\n|(["\\`$]))/g, '$1'),
    );
    found.set(key.trimEnd(), parts.join('') + plain.replace(/(?<![\\ \t])[ \t]+$/, '').replaceAll(/\\(?:[\r\n]|([^])|$)/g, '$1'));
  }
  return found;
}
