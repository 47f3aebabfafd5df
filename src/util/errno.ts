/** Tests for the error codes of system calls. */

export function isErrno(error: unknown, ...codes: readonly string[]): boolean {
  const code = (error as NodeJS.ErrnoException | undefined)?.code;
  return code !== undefined && codes.includes(code);
}

/** Returns a handler for `catch`, which turns these errors into undefined and throws all others. */
export function ignoreErrno(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!isErrno(error, ...codes)) throw error;
  };
}
