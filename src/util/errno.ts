/** Tests for the error codes of system calls. */
import { constants } from 'node:os';

/**
 * Node 22 to 26 take the names of errors from libuv, which lacks some, such as EDQUOT and ESTALE. Their code is then
 * `Unknown system error -122`, or `UNKNOWN`.
 */
const UNNAMED_CODE = /^(?:Unknown system error -\d+|UNKNOWN)$/;
const UNNAMED_MESSAGE = /^(?:Unknown system error -\d+: Unknown system error -\d+|UNKNOWN: unknown error)/;

/** Returns the code of an error. For a system call, that is the name of its errno, even if Node has reported none. */
export function errnoOf(error: unknown): string | undefined {
  const { code, errno } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  if (typeof code !== 'string') return undefined;
  if (errno === undefined || !UNNAMED_CODE.test(code)) return code;
  const [name] = Object.entries(constants.errno).find(([, number]) => number === -errno) ?? [];
  return name ?? `errno ${-errno}`;
}

/** Returns the message of an error, with the name of its errno instead of `Unknown system error`. */
export function errnoMessageOf(error: Error): string {
  return error.message.replace(UNNAMED_MESSAGE, (unnamed) => errnoOf(error) ?? unnamed);
}

/** Whether the error comes from the operating system. Node's own codes, such as ERR_INVALID_ARG_TYPE, do not. */
export function isSystemError(error: unknown): boolean {
  return /^(?:E[A-Z0-9]+|errno \d+)$/.test(errnoOf(error) ?? '');
}

export function isErrno(error: unknown, ...codes: readonly string[]): boolean {
  const code = errnoOf(error);
  return code !== undefined && codes.includes(code);
}

/** Returns a handler for `catch`, which turns these errors into undefined and throws all others. */
export function ignoreErrno(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!isErrno(error, ...codes)) throw error;
  };
}
