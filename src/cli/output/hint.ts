import { HINT_LABEL } from '../../errors.ts';

export function hintLine(hint: string): string {
  return `${HINT_LABEL}${hint}`;
}
