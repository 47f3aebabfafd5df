/** The one type for what a person, or a script that reads the JSON, does next. */

export interface Step {
  /** What to do, as a command to the reader, without a period. */
  readonly title: string;
  readonly why?: string | undefined;
  /** The machine, such as `m2 (10.0.0.2)` or one of {@link WHERE_PHRASES}. Undefined = any machine with etcd-warden. */
  readonly where?: string | undefined;
  /** To paste as they are, in this order. Settings for a file are lines too. */
  readonly commands: readonly string[];
  /** What the last command prints if it worked. */
  readonly answer?: string | undefined;
  /** The first line of a note is a sentence. Further lines are commands or settings to copy. */
  readonly notes?: readonly string[] | undefined;
  /** Only a person can do or decide this. The commands, if there are any, help with it and do not do it. */
  readonly decision?: boolean | undefined;
}

/** Fields of docs/json.md. Unknown values are `null`. */
export function stepJson({ title, why, where, commands, answer, notes = [], decision = false }: Step): Record<string, unknown> {
  return { title, why: why ?? null, where: where ?? null, commands, answer: answer ?? null, notes, decision };
}

/** For a message: one line, without the reason. */
export function stepLine(step: Step): string {
  const [only, ...others] = step.commands;
  return `${step.title}${placeText(step)}${only === undefined || others.length > 0 ? '' : `: ${only}`}`;
}

/** Values of `where` that are complete phrases. Every other value names a host, and is printed after a preposition. */
export const WHERE_PHRASES = { clients: 'wherever its clients run', sameClients: 'wherever they run' } as const;

/** What is printed before `where`. */
export function wherePrefix(where: string): string {
  return Object.values<string>(WHERE_PHRASES).includes(where) ? '' : 'on ';
}

/** `, on m2 (10.0.0.2)`, to follow the title. */
export function placeText({ where }: Step): string {
  return where === undefined ? '' : `, ${wherePrefix(where)}${where}`;
}

/** The `where` of a step on one member: `m2 (10.0.0.2)`, or `m2` if the host is unknown. */
export function memberLocation(name: string, host: string): string {
  return host === '' ? name : `${name} (${host})`;
}

/** The inverse of {@link memberLocation}. */
export function memberNameOf(location: string): string {
  return location.split(' (')[0] ?? location;
}
