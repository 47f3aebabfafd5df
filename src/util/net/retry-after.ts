/**
 * Parses a Retry-After header, which holds seconds or a date.
 * @returns the wait in milliseconds, or undefined if the header asks for none
 */
export function parseRetryAfter(header: string | undefined = ''): number | undefined {
  const ms = /^\d+(\.\d+)?$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now();
  return ms > 0 ? ms : undefined;
}
