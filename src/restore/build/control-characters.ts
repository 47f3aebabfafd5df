import { usageError } from '../../errors.ts';

/** A plan prints the text in command lines that operators run, so the text must not be able to add a line. */
export function refuseControlCharacters(text: string, what: string): void {
  if (!/[\p{Cc}\u2028\u2029]/u.test(text)) return;
  throw usageError(
    `${what} ${JSON.stringify(text)} contains control characters, which could inject a line into a plan`,
    'use a name without them; --initial-cluster sets the member names of the new cluster',
  );
}
