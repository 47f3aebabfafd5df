/**
 * Excludes a second `recover` for the same member. The lock is a directory that holds a listening socket, so it ends
 * with its process. A contender renames its own directory into place, which the kernel allows only while the lock is
 * absent or empty. Every socket has a unique name, so removing a dead one can never remove its successor.
 */
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readdir, rename, rm, symlink } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { WardenError } from '../../errors.ts';
import { JOURNAL_DIRECTORY } from '../../platform/attempts/journals.ts';
import { isErrno } from '../../util/errno.ts';
import type { LocalMember } from './types.ts';

/** @throws WardenError `locked` */
export async function withHostLock<T>(
  { platform, unit }: Pick<LocalMember, 'platform' | 'unit'>,
  work: () => Promise<T>,
  directory = JOURNAL_DIRECTORY,
): Promise<T> {
  // The path of a socket is limited to 108 bytes, which the name of a unit can exceed.
  const member = createHash('sha256').update(`${platform} ${unit}`).digest('hex').slice(0, 12);
  const lock = join(directory, `.${member}.lock`);
  const name = randomBytes(6).toString('hex');
  const candidate = join(directory, `.${name}.tmp`);
  await mkdir(candidate, { recursive: true, mode: 0o700 });
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen(join(candidate, name)), 'listening');
    await removeDeadHolders(lock);
    await moveIntoPlace(candidate, lock);
    await announceHolder(join(lock, name), join(directory, `${platform}-${encodeURIComponent(unit)}.lock`));
    return await work();
  } finally {
    server.close();
    // What cannot be removed holds no lock, and must not hide the result of the work.
    await Promise.allSettled([rm(candidate, { recursive: true }), rm(join(lock, name))]);
  }
}

async function removeDeadHolders(lock: string): Promise<void> {
  await mkdir(lock, { recursive: true, mode: 0o700 });
  for (const name of await readdir(lock)) {
    const path = join(lock, name);
    if (await refusesConnections(path)) await rm(path, { force: true });
  }
}

/** Other errors prove nothing: a suspended holder, for example, can have a full backlog. */
async function refusesConnections(path: string): Promise<boolean> {
  const socket = connect(path);
  try {
    await once(socket, 'connect');
    return false;
  } catch (error) {
    return isErrno(error, 'ECONNREFUSED');
  } finally {
    socket.destroy();
  }
}

async function moveIntoPlace(candidate: string, lock: string): Promise<void> {
  try {
    await rename(candidate, lock);
  } catch (error) {
    const isHeld = isErrno(error, 'ENOTEMPTY', 'EEXIST');
    throw isHeld ? lockedError() : error;
  }
}

/** Links the socket next to the journal. `doctor` looks for a running recovery there. */
async function announceHolder(socket: string, path: string): Promise<void> {
  await rm(path, { force: true });
  await symlink(socket, path);
}

function lockedError(): WardenError {
  return new WardenError('locked', 'another `recover` is running on this host', { hint: 'wait for it, or stop it with Ctrl-C' });
}
