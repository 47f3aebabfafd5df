/** Tests the permissions of a path, also for a service that passes closed directories with CAP_DAC_READ_SEARCH. */
import { access, constants, open } from 'node:fs/promises';
import { isErrno } from './errno.ts';
import { succeeds } from './waiting.ts';

/** @throws the error of access(2) */
export async function requireAccess(path: string, mode: number): Promise<void> {
  try {
    await access(path, mode);
  } catch (error) {
    if (!isErrno(error, 'EACCES')) throw error;
    // Unlike open(2), access(2) ignores capabilities. The descriptor leads it past the parents.
    const handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const isAllowed = await succeeds(access(`/proc/self/fd/${handle.fd}`, mode));
    await handle.close();
    if (!isAllowed) throw error;
  }
}
