/** The single type for the next step of an operator, or of a script that reads the JSON, and the commands in it. */

export interface Step {
  /** What to do, in the imperative and without a period. */
  readonly title: string;
  readonly why?: string | undefined;
  /** The host, such as `m2 (10.0.0.2)`, or one of {@link WHERE_PHRASES}. Undefined means any host with etcd-warden. */
  readonly where?: string | undefined;
  /** The commands to paste verbatim, in this order. Settings for a file are also listed here. */
  readonly commands: readonly Command[];
  /** The expected output of the last command. The name is that of the JSON field. */
  readonly answer?: string | undefined;
  readonly notes?: readonly Note[] | undefined;
  /** The reason only explains the step, so a brief screen leaves it out. */
  readonly isRoutine?: boolean | undefined;
  /**
   * Marks a last resort, or a part of a long procedure, which a first screen only names. It continues "the steps":
   * `if the members cannot be started`.
   */
  readonly furtherWay?: string | undefined;
  /** Only an operator can do or decide this. Any commands help with the step but do not perform it. */
  readonly decision?: boolean | undefined;
}

/** Returns the fields described in docs/reference/json.md. Unknown values are `null`. */
export function stepJson({ title, why, where, commands, answer, notes = [], decision = false }: Step): Record<string, unknown> {
  return {
    title,
    why: why ?? null,
    where: where ?? null,
    commands: commands.map(lineOf),
    answer: answer ?? null,
    notes: notes.map(lineOf),
    decision,
  };
}

export function asFurtherWay(furtherWay: string, steps: readonly Step[]): Step[] {
  return steps.map((step) => ({ ...step, furtherWay }));
}

/** Formats a step as one line for a message, without the reason. */
export function stepLine(step: Step): string {
  const [only, ...others] = step.commands;
  return `${step.title}${locationSuffix(step)}${only === undefined || others.length > 0 ? '' : `: ${lineOf(only)}`}`;
}

/** Values of `where` that are complete phrases. Every other value names a host, and is printed after a preposition. */
export const WHERE_PHRASES = { clients: 'wherever its clients run', sameClients: 'wherever they run' } as const;

/** Returns the text that is printed before `where`. */
export function wherePrefix(where: string): string {
  return Object.values<string>(WHERE_PHRASES).includes(where) ? '' : 'on ';
}

/** Returns a suffix for the title, such as `, on m2 (10.0.0.2)`. */
export function locationSuffix({ where }: Step): string {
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

/**
 * A long command in two forms, which behave the same in a shell. A screen shows `pasted`; JSON and messages have `line`.
 * `util/script.ts` builds it.
 */
export class Block {
  readonly line: string;
  readonly lines: readonly string[];
  /** `lines` as one whole that also works after `sudo`. Only a block inside another one goes without that. */
  readonly pasted: readonly string[];
  /** A sentence that says what the command does. */
  readonly purpose: string | undefined;

  constructor(line: string, lines: readonly string[], pasted = lines, purpose?: string) {
    this.line = line;
    this.lines = lines;
    this.pasted = pasted;
    this.purpose = purpose;
  }

  toString(): string {
    return this.line;
  }

  toJSON(): string {
    return this.line;
  }
}

/** A string is printed as it is. */
export type Command = string | Block;

/** The first line of a note is a sentence. Further lines are commands or settings to copy. */
export type Note = string | Block;

export function lineOf(command: Command): string {
  return typeof command === 'string' ? command : command.line;
}

export function screenLinesOf(command: Command): readonly string[] {
  return typeof command === 'string' ? command.split('\n') : command.pasted;
}

/** Returns the prose that precedes these commands. A comment among them would take a typed `sudo`, and zsh rejects it. */
export function purposeOf(commands: readonly Command[]): string | undefined {
  const sentences = commands.flatMap((command) => (typeof command === 'string' ? [] : (command.purpose ?? [])));
  return sentences.length === 0 ? undefined : [...new Set(sentences)].join(' ');
}

export function noteWith(sentence: string, ...commands: readonly Command[]): Note {
  const line = [sentence, ...commands.map(lineOf)].join('\n');
  const hasBlock = commands.some((command) => command instanceof Block);
  return hasBlock ? new Block(line, [sentence, ...commands.flatMap(screenLinesOf)]) : line;
}
