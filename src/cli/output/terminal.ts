/** Writes to standard output and standard error. */
import { fstatSync, statSync } from 'node:fs';
import { styleText } from 'node:util';
import { orUndefined } from '../../util/values.ts';
import { type Paint, printable, wrapAroundCommands } from './text.ts';
import { exitProcess } from '../../util/runtime/exit.ts';

export type NoteLabel = 'note' | 'warning';

/** Tests substitute their own implementation. */
export interface Output {
  /** Prints a result to standard output. */
  out(text: string): void;
  /**
   * Prints a chunk of a long result, without a line break. Resolves when the next chunk can be written, so that a slow
   * reader applies backpressure.
   */
  write(chunk: string | Buffer): Promise<void>;
  /** Prints progress, warnings and errors to standard error. */
  err(text: string): void;
  /** Takes the notes of {@link printNote} in place of `err`. */
  readonly note?: (message: string, label: NoteLabel) => void;
  /** Replaces the last line of a live standard error. */
  rewrite(text: string): void;
  /** True if standard output is a terminal, which must not receive binary data. */
  readonly terminal: boolean;
  /** True if standard error is a terminal, so that an operator reads the notes. */
  readonly errTerminal?: boolean;
  /** Whether standard output is /dev/null. */
  readonly isDiscarded?: () => boolean;
  /** The width of standard output in columns, or Infinity if it is not a terminal. */
  readonly width: number;
  /** The width of standard error in columns. */
  readonly errWidth: number;
  /** True if standard error is a terminal whose last line can be replaced. */
  readonly live: boolean;
  /** Colors text for standard error. */
  readonly style: Paint;
  /** Colors text for standard output. */
  readonly paint?: Paint;
}

/** The fallback for terminals that do not report their width, such as a serial console or `docker run -t`. */
const DEFAULT_WIDTH = 80;

/** `COLUMNS` also sets the width for a pipe into a pager. */
export function terminalOutput(
  env: NodeJS.ProcessEnv = process.env,
  { stdout, stderr }: { stdout: NodeJS.WriteStream; stderr: NodeJS.WriteStream } = process,
): Output {
  const wanted = Number(env['COLUMNS']);
  const widthOf = (stream: NodeJS.WriteStream): number => {
    if (Number.isInteger(wanted) && wanted > 0) return wanted;
    return stream.isTTY ? stream.columns || DEFAULT_WIDTH : Infinity;
  };
  const live = stderr.isTTY && env['TERM'] !== 'dumb';
  const paintFor = ({ isTTY }: NodeJS.WriteStream): Paint => {
    const hasColor = isTTY && env['TERM'] !== 'dumb' && !env['NO_COLOR'];
    return (color, text) => (hasColor ? styleText(color, text, { validateStream: false }) : text);
  };
  return {
    out: (text) => void stdout.write(`${text}\n`),
    // A failed write also emits an error event, which exitQuietlyOnClosedPipe handles.
    write: (chunk) => new Promise((resolve) => void stdout.write(chunk, () => resolve())),
    err: (text) => void stderr.write(`${text}\n`),
    rewrite: (text) => void stderr.write(`\r\u001b[K${text}`),
    terminal: stdout.isTTY,
    errTerminal: stderr.isTTY,
    isDiscarded: () => isNullDevice(stdout),
    width: widthOf(stdout),
    errWidth: widthOf(stderr),
    live,
    style: paintFor(stderr),
    paint: paintFor(stdout),
  };
}

function isNullDevice({ fd }: NodeJS.WriteStream & { readonly fd?: number }): boolean {
  const file = fd === undefined ? undefined : orUndefined(() => fstatSync(fd));
  return file?.isCharacterDevice() === true && file.rdev === orUndefined(() => statSync('/dev/null').rdev);
}

/** Prints a note that is not part of the result. */
export function printNote(output: Output, message: string, label: NoteLabel = 'note'): void {
  if (output.note === undefined) output.err(noteOf(output, message, label));
  else output.note(message, label);
}

export function noteOf(output: Output, message: string, label: NoteLabel = 'note'): string {
  return wrappedForErr(output, `${output.style('yellow', `${label}:`)} ${printable(message)}`);
}

/** Wraps only in a terminal. In a log, a message stays on one line, where `grep` finds it. */
export function wrappedForErr({ errTerminal, errWidth }: Output, sentence: string): string {
  return errTerminal === true ? wrapAroundCommands(sentence, errWidth).join('\n') : sentence;
}

/** The exit code that a shell reports for a process killed by SIGPIPE: 128 + 13. */
const SIGPIPE_EXIT = 141;

/**
 * Node ignores SIGPIPE. Without this function, `etcd-warden list | head -1` would crash with a stack trace. Other write
 * failures, such as a full disk behind a redirection, terminate the command with a message.
 */
export function exitQuietlyOnClosedPipe(
  exit: (code: number) => void = exitProcess,
  { stdout, stderr }: { stdout: NodeJS.WritableStream; stderr: NodeJS.WritableStream } = process,
): void {
  stderr.on('error', () => undefined);
  stdout.on('error', (error: NodeJS.ErrnoException) => {
    const closed = error.code === 'EPIPE' || error.code === 'ERR_STREAM_DESTROYED';
    if (!closed) stderr.write(`error: standard output: ${error.message}\n`);
    if (!keepRunning) exit(closed ? SIGPIPE_EXIT : 1);
  });
}

let keepRunning = false;

/** A command that makes changes must not exit because its output pipe was closed. */
export function keepRunningOnClosedPipe(): void {
  keepRunning = true;
}
