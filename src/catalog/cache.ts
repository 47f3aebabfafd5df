/**
 * A local cache of manifests and checks. It never replaces a listing: an entry counts only while the store lists its
 * object unchanged. Whatever is missing or damaged is read from the store again.
 *
 * After a header, each line of a file has a checksum and a batch of entries. Lines are valid on their own, so processes
 * append without a lock, and a file needs no fsync.
 */
import { createHash } from 'node:crypto';
import { constants, open, type FileHandle } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { inItsDirectory, removeSmallFile, withIoSlot } from '../disk/small-file.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import { makeOwnedDirectory } from '../util/owner.ts';
import { bundleHash, toolName } from '../version.ts';

export interface CachedObject {
  readonly info: ObjectInfo;
  /** The SHA-256 of the stored bytes, in hex. */
  readonly digest: string;
  readonly value: object;
  /** The stored bytes in base64, if serializing `value` does not yield them. Such an object is decoded on every read. */
  readonly body: string | undefined;
  /** The public key of a valid signature. Empty if there is none, and undefined if that was not checked. */
  readonly signer: string | undefined;
}

export type CachedObjects = ReadonlyMap<string, CachedObject>;

/** The cache of one cluster in one store. No method rejects. */
export interface CacheFile {
  /** Passes each entry whose object is listed unchanged to `found`. A later entry replaces an earlier one. */
  load(listed: (key: string) => ObjectInfo | undefined, found: (object: CachedObject) => void): Promise<void>;
  /**
   * @param added the objects that `load` did not yield
   * @param isWrong `load` yielded an object that the store no longer confirms
   */
  save(all: CachedObjects, added: readonly CachedObject[], isWrong: boolean): Promise<void>;
}

export interface CatalogCache {
  /** Returns undefined if so few objects are not worth a file. */
  open(store: Pick<Store, 'name' | 'location'>, cluster: string, objects: number): CacheFile | undefined;
}

/** If `isDelta` is set, `fields` has only the fields that differ from the value in the previous row. */
type Row = readonly [
  key: string,
  size: number,
  modifiedMs: number,
  etag: NonNullable<ObjectInfo['etag']> | null,
  digest: string,
  signer: string | null,
  body: string | null,
  isDelta: boolean,
  fields: object,
];

/** Increment the number when the layout changes. */
const MAGIC = 'etcd-warden catalog cache 2';
const ROWS_PER_LINE = 50;
const READ_BYTES = 256 * 1024;
const MAX_LINE_BYTES = 16 * 1024 * 1024;
const CHECKSUM_LENGTH = 8;
/** A file is rewritten once it has this many rows for each object in the store. */
const MAX_ROWS_PER_OBJECT = 1.25;
/** Appended lines are short, and their values share no memory. */
const MAX_APPENDED_LINES = 1_000;
/** The directory may belong to another user, who could put a link or a pipe there. */
const SAFE_OPEN = constants.O_NOFOLLOW | constants.O_NONBLOCK;

export function fileCache(directory: string, minObjects = 0): CatalogCache {
  return {
    open({ name, location }, cluster, objects) {
      if (objects < minObjects) return undefined;
      // Without a configuration file, different stores have the same name.
      const identity = JSON.stringify([process.geteuid?.(), location, cluster]);
      const suffix = createHash('sha256').update(identity).digest('hex').slice(0, 16);
      // Another build may validate differently, or know other fields.
      const build = `${toolName} ${bundleHash ?? 'checkout'}`;
      return cacheFile(join(directory, `catalog.${name}.${cluster}.${suffix}`), `${MAGIC} ${build} ${identity}`);
    },
  };
}

function cacheFile(path: string, header: string): CacheFile {
  const io = <T>(call: () => Promise<T>): Promise<T> => withIoSlot(path, call);
  /** Undefined unless the whole file was valid. */
  let loaded: { readonly ino: number; readonly rows: number; readonly lines: number } | undefined;

  async function withFile(flags: number, work: (file: FileHandle) => Promise<void>): Promise<void> {
    const file = await io(() => inItsDirectory(path, (held) => open(held, flags | SAFE_OPEN, 0o600)));
    try {
      await work(file);
    } finally {
      await io(() => file.close());
    }
  }

  async function* readLines(file: FileHandle): AsyncGenerator<Buffer> {
    let buffer = Buffer.allocUnsafe(READ_BYTES);
    for (let filled = 0; ;) {
      if (filled >= MAX_LINE_BYTES) throw new Error('a line is too long');
      if (filled === buffer.length) buffer = Buffer.concat([buffer], 2 * filled);
      const { bytesRead } = await io(() => file.read(buffer, filled, buffer.length - filled, null));
      if (bytesRead === 0 && filled > 0) throw new Error('the last line is incomplete');
      if (bytesRead === 0) return;
      let rest = buffer.subarray(0, filled + bytesRead);
      for (let end = rest.indexOf('\n'); end !== -1; end = rest.indexOf('\n')) {
        yield rest.subarray(0, end);
        rest = rest.subarray(end + 1);
      }
      filled = rest.copy(buffer);
    }
  }

  async function append(file: FileHandle, objects: readonly CachedObject[]): Promise<void> {
    for (let at = 0; at < objects.length; at += ROWS_PER_LINE) {
      const json = JSON.stringify(rowsOf(objects.slice(at, at + ROWS_PER_LINE)));
      await io(() => file.write(`${checksumOf(json)}${json}\n`));
    }
  }

  return {
    load: (listed, found) =>
      withFile(constants.O_RDONLY, async (file) => {
        const stat = await io(() => file.stat());
        // Write access to this file allows marking any backup as signed. So each user has a file, including root.
        if (!stat.isFile() || stat.uid !== process.geteuid?.() || (stat.mode & constants.S_IWOTH) !== 0) return;
        const signers = new Map<string, string>();
        let [rows, lines] = [0, 0];
        for await (const line of readLines(file)) {
          if (lines++ === 0) {
            if (line.toString() === header) continue;
            return;
          }
          const json = line.subarray(CHECKSUM_LENGTH);
          if (line.toString('latin1', 0, CHECKSUM_LENGTH) !== checksumOf(json)) return;
          let value = {};
          for (const [key, size, modifiedMs, etag, digest, signer, body, isDelta, fields] of JSON.parse(json.toString()) as Row[]) {
            rows += 1;
            value = isDelta ? Object.assign({ ...value }, fields) : fields;
            const info = listed(key);
            if (info?.size !== size || info.modified.getTime() !== modifiedMs || (info.etag ?? null) !== etag) continue;
            if (signer !== null && !signers.has(signer)) signers.set(signer, signer);
            found({ info, digest, value, body: body ?? undefined, signer: signer === null ? undefined : signers.get(signer) });
          }
        }
        if (lines > 0) loaded = { ino: stat.ino, rows, lines };
      }).catch(() => undefined), // The file is missing, unreadable or invalid.

    async save(all, added, isWrong) {
      const before = isWrong ? undefined : loaded;
      const isCompact =
        before !== undefined &&
        before.rows + added.length <= all.size * MAX_ROWS_PER_OBJECT &&
        before.lines <= all.size / ROWS_PER_LINE + MAX_APPENDED_LINES;
      const appending = constants.O_WRONLY | constants.O_APPEND;
      try {
        if (!isCompact) {
          await io(() => makeOwnedDirectory(dirname(path)));
          await removeSmallFile(path);
          await withFile(appending | constants.O_CREAT | constants.O_EXCL, async (file) => {
            await io(() => file.write(`${header}\n`));
            await append(file, [...all.values()]);
          });
        } else if (added.length > 0)
          await withFile(appending, async (file) => {
            if ((await io(() => file.stat())).ino === before.ino) await append(file, added);
          });
      } catch {
        // Without the cache, the next run is merely slower.
      }
    },
  };
}

/** Successive manifests have many equal fields. These are stored once, and share their memory when they are loaded. */
function rowsOf(objects: readonly CachedObject[]): Row[] {
  let previous: readonly (readonly [string, unknown])[] = [];
  return objects.map(({ info: { key, size, modified, etag }, digest, signer, body, value }) => {
    const [before, fields] = [previous, body === undefined ? Object.entries(value) : []];
    previous = fields;
    const isDelta = fields.length === before.length && fields.every(([name], index) => name === before[index]![0]);
    const differing = isDelta ? fields.filter(([, field], index) => !isSame(field, before[index]![1])) : fields;
    return [key, size, modified.getTime(), etag ?? null, digest, signer ?? null, body ?? null, isDelta, Object.fromEntries(differing)];
  });
}

function isSame(one: unknown, other: unknown): boolean {
  return one === other || (typeof one === 'object' && JSON.stringify(one) === JSON.stringify(other));
}

function checksumOf(json: string | Buffer): string {
  return crc32(json).toString(16).padStart(CHECKSUM_LENGTH, '0');
}
