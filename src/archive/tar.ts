/**
 * Writes and reads tar archives in the POSIX.1-2001 pax format, which GNU tar and bsdtar can unpack. Owners are stored
 * as numeric IDs, because names may map to different IDs on a rebuilt host.
 */
import { buffer } from 'node:stream/consumers';
import { createTarDecoder, createTarPacker, type TarHeader, type TarPackController } from 'modern-tar';
import { asError, WardenError } from '../errors.ts';

export interface TarEntry {
  /** The name has no leading or trailing slash. */
  readonly name: string;
  readonly type: 'file' | 'folder' | 'link';
  /** The permission bits, including setuid, setgid and sticky. */
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly modifiedNs: bigint;
  /** The target of a symbolic link. */
  readonly target?: string;
  /** Empty unless the entry is a file. */
  readonly content: Buffer;
}

const TAR_TYPES = { file: 'file', folder: 'directory', link: 'symlink' } as const satisfies Record<TarEntry['type'], TarHeader['type']>;
const SECOND_NS = 1_000_000_000n;

export async function* writeTar(entries: AsyncIterable<TarEntry> | Iterable<TarEntry>): AsyncGenerator<Buffer> {
  const { readable, controller } = createTarPacker();
  addAll(entries, controller).catch((error: unknown) => controller.error(error));
  for await (const chunk of readable) yield Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
}

/**
 * @param maxSize the size limit for one file, because each file is read into memory
 * @throws WardenError `verification-failed` if the archive is damaged, or has an entry that {@link writeTar} does not write
 */
export async function* readTar(source: AsyncIterable<Buffer>, maxSize: number): AsyncGenerator<TarEntry> {
  let sourceError: unknown;
  async function* chunks(): AsyncGenerator<Buffer> {
    try {
      yield* source;
    } catch (error) {
      sourceError = error;
      throw error;
    }
  }
  try {
    for await (const { header, body } of ReadableStream.from(chunks()).pipeThrough(createTarDecoder({ strict: true }))) {
      if (header.size > maxSize) throw damaged(`an entry has ${header.size} bytes`);
      yield entryOf(header, await buffer(body));
    }
  } catch (error) {
    // An error of the source, such as an interruption, says nothing about the archive.
    if (error === sourceError || error instanceof WardenError) throw error;
    throw damaged(asError(error).message);
  }
}

async function addAll(entries: AsyncIterable<TarEntry> | Iterable<TarEntry>, packer: TarPackController): Promise<void> {
  for await (const entry of entries) {
    const body = packer.add(headerOf(entry)).getWriter();
    await body.write(entry.content);
    await body.close();
  }
  packer.finalize();
}

function headerOf({ name, type, mode, uid, gid, modifiedNs, target, content }: TarEntry): TarHeader {
  const path = type === 'folder' ? `${name}/` : name;
  // A time before 1970 is stored as 1970.
  const timeNs = modifiedNs < 0n ? 0n : modifiedNs;
  const seconds = timeNs / SECOND_NS;
  const fraction = String(timeNs % SECOND_NS).padStart(9, '0');
  return {
    name: path,
    type: TAR_TYPES[type],
    size: content.length,
    mode,
    uid,
    gid,
    mtime: new Date(Number(seconds) * 1000),
    ...(target !== undefined && { linkname: target }),
    // Without the path, a long name would be split into the prefix field, which etcd-warden 1.x ignores.
    pax: { path, mtime: `${seconds}.${fraction}` },
  };
}

function entryOf(header: TarHeader, content: Buffer): TarEntry {
  const type = (['file', 'folder', 'link'] as const).find((each) => TAR_TYPES[each] === header.type);
  if (type === undefined) throw damaged(`an entry has the type ${header.type}`);
  return {
    name: header.name.replace(/\/$/, ''),
    type,
    mode: header.mode!,
    uid: header.uid!,
    gid: header.gid!,
    modifiedNs: parseNanoseconds(header.pax?.['mtime']) ?? BigInt(header.mtime!.getTime()) * 1_000_000n,
    ...(type === 'link' && { target: header.linkname! }),
    content,
  };
}

function parseNanoseconds(time: string | undefined): bigint | undefined {
  const [, seconds, fraction = ''] = /^(\d{1,12})(?:\.(\d{1,9}))?$/.exec(time ?? '') ?? [];
  return seconds === undefined ? undefined : BigInt(seconds + fraction.padEnd(9, '0'));
}

function damaged(reason: string): WardenError {
  return new WardenError('verification-failed', `the stored files are not a valid etcd-warden archive: ${reason}`);
}
