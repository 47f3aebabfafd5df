/** Starts the line of a hint. suggested.ts completes a command that directly follows it. */
export const HINT_LABEL = 'hint: ';

export function hintLine(hint: string): string {
  return `${HINT_LABEL}${hint}`;
}
