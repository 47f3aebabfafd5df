/** Reports the failure of a command. */
import { asError, type ErrorCode, ERRORS, WardenError } from '../../errors.ts';
import { hintLine, printable } from './text.ts';
import { jsonText } from './json.ts';
import { type Output, wrappedForErr } from './terminal.ts';
import { errnoMessageOf } from '../../util/errno.ts';
import { withoutNodeAdvice } from '../../util/net/tls-faults.ts';

export interface CommandFailure {
  readonly exitCode: number;
  /** The error document described in docs/reference/json.md. */
  readonly json: unknown;
  readonly text: string;
  /** This many lines at the end of the text are commands, which must not be wrapped. */
  readonly commandLineCount: number;
}

export function describeFailure(thrown: unknown): CommandFailure {
  const error = asError(thrown);
  const { code, hint } =
    error instanceof WardenError ? error : ({ code: error.name === 'AbortError' ? 'interrupted' : 'failed', hint: undefined } as const);
  const { problems } = error as { problems?: unknown };
  const message = messageWithCause(error);
  // Only a list of configuration problems spans several lines. In other messages, a line break comes from a name.
  const lines = problems === undefined ? [message] : message.split('\n');
  const [sentence, ...commandLines] = (error instanceof WardenError ? error.hintLines : undefined) ?? (hint === undefined ? [] : [hint]);
  return {
    exitCode: ERRORS[code].exit,
    json: { error: { code, message, hint, problems } },
    text: [...lines, ...(sentence === undefined ? [] : [hintLine(sentence)]), ...commandLines].map(printable).join('\n'),
    commandLineCount: commandLines.length,
  };
}

/** Appends the cause if it adds information: `fetch failed` alone explains nothing. */
function messageWithCause(error: Error): string {
  const own = messageOf(error);
  if (!(error.cause instanceof Error)) return own;
  const cause = messageOf(error.cause);
  // After "no such directory (ENOENT)", the system's own ENOENT message adds nothing.
  const [code] = /\bE[A-Z]{4,}\b/.exec(cause) ?? [];
  return own.includes(cause) || (code !== undefined && own.includes(code)) ? own : `${own} (${cause})`;
}

/** When a connection fails on every address, Node's error has a code but no message. */
function messageOf(error: Error): string {
  return withoutNodeAdvice(errnoMessageOf(error)) || ((error as NodeJS.ErrnoException).code ?? error.name);
}

export function printFailure(failure: CommandFailure, output: Output, json: boolean): void {
  if (json) return output.out(jsonText(failure.json));
  const lines = `${output.style('red', 'error:')} ${failure.text}`.split('\n');
  const sentences = lines.splice(0, lines.length - failure.commandLineCount);
  output.err([...sentences.map((sentence) => wrappedForErr(output, sentence)), ...lines].join('\n'));
}

/** Returns the exit code for work on several objects: 3 if only some failed. Each entry is an error code, or undefined for success. */
export function commonExitCode(codes: readonly (ErrorCode | undefined)[]): number {
  const failed = codes.filter((code) => code !== undefined);
  const [reason, ...others] = new Set(failed);
  if (reason === undefined) return 0;
  if (failed.length < codes.length) return 3;
  return others.length === 0 ? ERRORS[reason].exit : ERRORS.failed.exit;
}
