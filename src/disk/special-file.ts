/** Writes to an output path that is a device, a FIFO or an open descriptor. Renaming a file to such a path would replace it. */
import { constants } from 'node:fs';
import { type FileHandle, open, readlink, realpath, stat } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { isatty } from 'node:tty';
import { asError, refused, WardenError } from '../errors.ts';
import { backoffMs } from '../util/backoff.ts';
import { ignoreErrno, isErrno } from '../util/errno.ts';
import { withTimeout } from '../util/timeouts.ts';
import { orAbort, wait } from '../util/waiting.ts';
import { formatDuration } from '../util/units.ts';

const STANDARD_STREAMS = ['standard input', 'standard output', 'standard error'] as const;

/** Each kind completes "PATH is". */
export type SpecialKind =
  | (typeof STANDARD_STREAMS)[number]
  | 'a character device'
  | 'a block device'
  | 'a FIFO'
  | 'a socket'
  | 'a file descriptor';

const UNWRITABLE: ReadonlySet<SpecialKind> = new Set(['a block device', 'a socket', 'standard input']);
/** The limit of Linux. */
const MAX_LINKS = 40;
/** A reader that keeps up empties a pipe sooner than the shortest timer fires. */
const IMMEDIATE_RETRIES = 8;

export interface SpecialFile {
  readonly isTerminal: boolean;
  write(block: Buffer): Promise<void>;
  close(): Promise<void>;
}

interface WriteLimits {
  readonly signal?: AbortSignal | undefined;
  /** How long the reader may take for one block. */
  readonly timeoutMs: number;
}

/**
 * Follows links, and opens nothing. `-` is standard output.
 * @returns undefined for a regular file, a directory, and a path that does not exist
 */
export async function readSpecialKind(path: string): Promise<SpecialKind | undefined> {
  if (path === '-') return 'standard output';
  const descriptor = await findDescriptor(path);
  if (descriptor !== undefined && descriptor < STANDARD_STREAMS.length) return STANDARD_STREAMS[descriptor];
  const found = await stat(path).catch(() => undefined);
  if (found === undefined) return descriptor === undefined ? undefined : 'a file descriptor';
  if (found.isCharacterDevice()) return 'a character device';
  if (found.isBlockDevice()) return 'a block device';
  if (found.isFIFO()) return 'a FIFO';
  if (found.isSocket()) return 'a socket';
  return descriptor !== undefined && !found.isDirectory() ? 'a file descriptor' : undefined;
}

/** Follows one link at a time. After `> FILE`, the last target of /dev/stdout is a regular file. */
async function findDescriptor(path: string): Promise<number | undefined> {
  const ownDescriptors = await realpath('/proc/self/fd').catch(() => '/proc/self/fd');
  let current = path;
  for (let links = 0; links < MAX_LINKS; links += 1) {
    const parent = dirname(current);
    const directory = await realpath(parent).catch(() => parent);
    if (directory === ownDescriptors) return Number(basename(current));
    const target = await readlink(current).catch(() => undefined);
    if (target === undefined) return undefined;
    current = resolve(directory, target);
  }
  return undefined;
}

/** @throws WardenError `refused` unless the path is missing, a regular file or a directory */
export async function refuseSpecialFile(path: string, hint: string): Promise<void> {
  const kind = await readSpecialKind(path);
  if (kind !== undefined) throw refused(`${path} is ${kind}, not a regular file`, hint);
}

/**
 * @returns undefined if the path is not special
 * @throws WardenError `refused` for a block device, a socket, and a FIFO without a reader; `disk-failed`
 */
export async function openSpecialFile(path: string, { signal, timeoutMs }: WriteLimits): Promise<SpecialFile | undefined> {
  const kind = await readSpecialKind(path);
  if (kind === undefined) return undefined;
  if (UNWRITABLE.has(kind)) throw refused(`${path} is ${kind}`, 'nothing was written to it; specify a regular file');
  const target = await openTarget(path, kind);
  const stalled = (): Error => new Error(`its reader has stalled for ${formatDuration(timeoutMs)}`);
  return {
    ...target,
    write: (block) =>
      withTimeout(timeoutMs, signal, (limited) => target.write(block, limited), stalled).catch((error: unknown) => {
        signal?.throwIfAborted();
        throw writeError(path, kind, error);
      }),
  };
}

interface Target extends Omit<SpecialFile, 'write'> {
  write(block: Buffer, signal: AbortSignal): Promise<void>;
}

async function openTarget(path: string, kind: SpecialKind): Promise<Target> {
  // Under systemd these two are sockets, which cannot be opened by their path.
  if (kind === 'standard output') return streamTarget(process.stdout);
  if (kind === 'standard error') return streamTarget(process.stderr);
  // A blocking call would wait for a reader in Node's thread pool, where no signal ends it.
  const flags = constants.O_WRONLY | constants.O_APPEND | constants.O_NONBLOCK | constants.O_NOCTTY;
  const handle = await open(path, flags).catch((error: unknown) => {
    const lacksReader = kind === 'a FIFO' && isErrno(error, 'ENXIO');
    if (lacksReader) throw refused(`${path} is a FIFO without a reader`, 'start its reader first, or specify a regular file');
    throw writeError(path, kind, error);
  });
  return { isTerminal: isatty(handle.fd), write: (block, signal) => writeAll(handle, block, signal), close: () => handle.close() };
}

function streamTarget(stream: NodeJS.WriteStream): Target {
  const write = (block: Buffer): Promise<void> =>
    new Promise((done, fail) => void stream.write(block, (error) => (error ? fail(error) : done())));
  return { isTerminal: stream.isTTY, write: (block, signal) => orAbort(write(block), signal), close: () => Promise.resolve() };
}

async function writeAll(handle: FileHandle, block: Buffer, signal: AbortSignal): Promise<void> {
  let retries = 0;
  for (let at = 0; at < block.length;) {
    const result = await handle.write(block, at).catch(ignoreErrno('EAGAIN'));
    const written = result?.bytesWritten ?? 0;
    at += written;
    retries = written > 0 ? 0 : retries + 1;
    if (retries > IMMEDIATE_RETRIES) await wait(backoffMs(retries - IMMEDIATE_RETRIES, { firstMs: 1, maxMs: 100 }), signal);
  }
}

function writeError(path: string, kind: SpecialKind, error: unknown): WardenError {
  const reason = isErrno(error, 'EPIPE') ? 'its reader has exited' : asError(error).message;
  return new WardenError('disk-failed', `cannot write to ${path}, which is ${kind}: ${reason}`);
}
