/** The prefix of a hint line. `withFlags` completes a command that directly follows it. */
export const HINT_LABEL = 'hint: ';

export function hintLine(hint: string): string {
  return `${HINT_LABEL}${hint}`;
}
