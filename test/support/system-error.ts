import { constants } from 'node:os';
import { getSystemErrorMessage, getSystemErrorName } from 'node:util';

export type ErrnoName = keyof typeof constants.errno;

/** Creates the error that the running Node throws for an errno. Its `code` is not always the name of that errno. */
export function systemError(name: ErrnoName, syscall = 'write'): NodeJS.ErrnoException {
  const errno = -constants.errno[name];
  const code = getSystemErrorName(errno);
  return Object.assign(new Error(`${code}: ${getSystemErrorMessage(errno)}, ${syscall}`), { errno, code, syscall });
}
