/**
 * Shows whether the process that writes a staging directory still exists. Its PID means nothing after a reboot, or in
 * another container. But the socket on which it listens refuses connections as soon as it is gone.
 */
import { once } from 'node:events';
import { type FileHandle, open } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { LOCAL_TYPES } from '../../../store/local/identity.ts';
import { isErrno } from '../../../util/errno.ts';
import { mountOf, readMounts } from '../../../util/mounts.ts';

/** The path of a socket is limited to 108 bytes, which that of the directory can exceed. */
function socketPathOf(directory: FileHandle): string {
  return `/proc/self/fd/${directory.fd}/writer.sock`;
}

/** @returns the function that removes the socket */
export async function listenAsWriter(staging: string): Promise<() => Promise<void>> {
  const directory = await open(staging);
  const server = createServer((socket) => socket.destroy()).unref();
  // If the file system has no sockets, the state of the writer is unknown.
  await once(server.listen(socketPathOf(directory)), 'listening').catch(() => undefined);
  return async () => {
    server.close();
    await directory.close();
  };
}

export async function probeWriter(staging: string): Promise<'running' | 'gone' | 'unknown'> {
  // On a network share, the socket of another host also refuses connections.
  if (!LOCAL_TYPES.has(mountOf(staging, await readMounts())?.type ?? '')) return 'unknown';
  const directory = await open(staging).catch(() => undefined);
  if (directory === undefined) return 'unknown';
  const socket = connect(socketPathOf(directory));
  try {
    await once(socket, 'connect');
    return 'running';
  } catch (error) {
    return isErrno(error, 'ECONNREFUSED') ? 'gone' : 'unknown';
  } finally {
    socket.destroy();
    await directory.close();
  }
}
