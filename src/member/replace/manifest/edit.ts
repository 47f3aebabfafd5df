/** Changes exactly one line of a file's text. */
import { WardenError } from '../../../errors.ts';

export interface Edit {
  readonly text: string;
  /** The 1-based line number, or undefined if nothing was changed. */
  readonly line: number | undefined;
  /** Undefined if a line was added. */
  readonly before: string | undefined;
  readonly after: string | undefined;
}

export const UNCHANGED = { line: undefined, before: undefined, after: undefined } as const;

/** A file is never edited based on a guess. */
export function cannotEditError(where: string, why: string): WardenError {
  return new WardenError('refused', `cannot change ${where}: ${why}`, {
    hint: 'set initial-cluster-state to existing there manually, and run the same command again',
  });
}

/** @throws WardenError `refused` when more than one line would change */
export function replaceRange(where: string, text: string, start: number, end: number, replacement: string): Edit {
  const edited = text.slice(0, start) + replacement + text.slice(end);
  const [before, after] = [text.split('\n'), edited.split('\n')];
  const at = before.findIndex((line, index) => line !== after[index]);
  const same = before.every((line, index) => index === at || line === after[index]);
  if (at === -1 || before.length !== after.length || !same) throw cannotEditError(where, 'more than one line would change');
  return { text: edited, line: at + 1, before: before[at], after: after[at] };
}

export function insertLineAfter(text: string, offset: number, line: string): Edit {
  const end = text.indexOf('\n', offset);
  const cr = end > 0 && text[end - 1] === '\r' ? '\r' : '';
  const edited = end === -1 ? `${text}\n${line}` : `${text.slice(0, end + 1)}${line}${cr}\n${text.slice(end + 1)}`;
  const number = text.slice(0, offset).split('\n').length + 1;
  return { text: edited, line: number, before: undefined, after: line };
}
