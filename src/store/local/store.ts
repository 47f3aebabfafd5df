/**
 * A store in a directory. An object gets its name once its bytes are synced, and the call returns once the directory
 * entry is synced too.
 */
import { constants, lstat, unlink } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { LocalStoreConfig } from '../../config/types.ts';
import { parseKey } from '../../format/object-keys.ts';
import { validKey, validPrefix, TEMPORARY_DIRECTORY } from '../keys.ts';
import { missing, tooLong } from '../object-errors.ts';
import { withSpool } from '../spool-reader.ts';
import { type SweepReport, sweepTemporaryFiles } from '../../disk/temporary-files.ts';
import type { DeleteResult, Range, Store, StoredObject } from '../types.ts';
import { pushAll } from '../../util/values.ts';
import { requireAccess } from '../../util/permission.ts';
import { isErrno } from '../../util/errno.ts';
import { succeeds } from '../../util/waiting.ts';
import { diskFull, localError } from './errors.ts';
import { readDiskSpace, readNearestFreeBytes, requireHeadroom } from '../../disk/free-space.ts';
import { resolveObjectPath, removeEmptyDirectories } from './directories.ts';
import { syncDirectory } from '../../disk/directories.ts';
import { requireNoStuckProcess } from '../../disk/stuck-processes.ts';
import { identifyDirectory } from './file-system-identity.ts';
import { statObject, walkInBatches } from './list.ts';
import { createNameReader } from './name-reader.ts';
import { openStoreState } from './store-state.ts';
import { type DiskReaders, startPresence } from './presence.ts';
import { readBlocks } from './read.ts';
import { type Root, startRoot } from './root.ts';
import { probeIsExposed, probeLimitations } from './network-share.ts';
import { withTemporaryDirectory, listTemporaryDirectories } from './temporary-directory.ts';
import { withDiskTimeout, registerDisk } from '../../disk/disk-timeout.ts';
import { writeSmall, writeSpool } from './write.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { BackupWarning } from '../../format/backup-warnings.ts';

export interface LocalStoreTools extends DiskReaders {
  /** Holds the record of the store's backups: see store-state.ts. */
  readonly stateDir: string;
  readonly logger?: Logger;
}

export function openLocalStore(config: LocalStoreConfig, tools?: LocalStoreTools): Store {
  const path = resolve(config.path);
  const stateFile = tools === undefined ? undefined : openStoreState(tools.stateDir, path);
  const presence = stateFile === undefined ? undefined : startPresence(path, stateFile, tools);
  const logCreation = (): void => tools?.logger?.info({ createdStore: path }, 'created the directory of a new store');
  const root = startRoot(path, async (at) => presence?.confirm(at), logCreation);
  const readNames = createNameReader();
  let notes: readonly BackupWarning[] = [];
  // The state directory may be inside the store, and must not wait for the store's calls.
  if (tools !== undefined) registerDisk(resolve(tools.stateDir));
  registerDisk(path, config.name);

  async function guarded<T>(run: () => Promise<T>, signal: AbortSignal, needed?: number): Promise<T> {
    try {
      return await withDiskTimeout(path, run, { signal, queued: true });
    } catch (error) {
      throw await localError(error, path, needed);
    }
  }

  async function* guardedStream<T>(stream: () => AsyncIterable<T>, signal: AbortSignal): AsyncGenerator<T> {
    const blocks = stream()[Symbol.asyncIterator]();
    let isOver = false;
    try {
      for (;;) {
        const next = await withDiskTimeout(path, () => blocks.next(), { signal, queued: true });
        isOver = next.done === true;
        if (next.done === true) return;
        yield next.value;
      }
    } catch (error) {
      isOver = true;
      // If the disk hangs, this closes the file once the disk responds.
      void blocks.return?.().catch(() => undefined);
      throw await localError(error, path);
    } finally {
      // This waits for a read ahead and closes the file, so it may hang too.
      if (!isOver) await succeeds(withDiskTimeout(path, async () => blocks.return?.(), { signal }));
    }
  }

  async function requireModifiable(signal?: AbortSignal): Promise<void> {
    if (tools !== undefined) await requireNoStuckProcess(tools.stateDir, path, signal);
  }

  /** Without the record of the store, this could write below the mount point of an unmounted disk. */
  async function prepareRoot(): Promise<string> {
    await stateFile?.requireReachable();
    return root.forWriting();
  }

  /** @returns the root directory */
  async function prepareToWrite(key: string): Promise<string> {
    // A restore must be able to record its new cluster in the store that it has read.
    const at = (await isRecordBesideBackups(root, key)) ? await root.forWriting() : await prepareRoot();
    await presence?.confirmDisk(at, key);
    return at;
  }

  async function* read(key: string, range: Range | undefined, signal: AbortSignal, maxLength?: number): AsyncGenerator<Buffer> {
    const at = await root.forReading();
    if (at === undefined) throw missing(path, key);
    if (maxLength !== undefined) {
      const length = range?.length ?? (await statObject(await resolveObjectPath(at, validKey(key)), key))?.size ?? 0;
      if (length > maxLength) throw tooLong(at, key, length, maxLength);
    }
    yield* readBlocks(at, validKey(key), range, signal);
  }

  async function check(neededBytes: number): Promise<void> {
    const at = await prepareRoot();
    const directory = join(at, TEMPORARY_DIRECTORY);
    // Only the kernel knows about read-only mounts, ACLs and security modules.
    await requireAccess(directory, constants.W_OK | constants.X_OK);
    const limits = await probeLimitations(directory, path);
    const isFirstReport = limits !== undefined && (await stateFile?.isNew(limits.message)) !== false;
    // With `expireAfter`, another job removes the backups by design.
    const lost = config.expireAfterMs === undefined ? await presence?.lost(at) : undefined;
    notes = [...(lost ?? []), ...((await presence?.covered(at)) ?? []), ...(isFirstReport ? [limits] : [])];
    await requireHeadroom(path, 'store', neededBytes);
    const free = await readNearestFreeBytes(directory);
    if (free !== undefined && free < neededBytes) throw diskFull(path, free, neededBytes);
  }

  async function put(key: string, body: Buffer, signal: AbortSignal): Promise<StoredObject> {
    signal.throwIfAborted();
    // A stuck process could delete the backup after the hold has succeeded.
    if (isHold(key)) await requireModifiable(signal);
    const at = await prepareToWrite(key);
    // Manifests, holds and results are tiny, and must be possible on a disk that is short of space.
    if (isInChangeLog(key)) await requireHeadroom(path, 'store', body.length);
    const stored = await withTemporaryDirectory(at, validKey(key), (directory) => writeSmall(at, directory, key, body, signal));
    await presence?.added(at, key);
    return stored;
  }

  return {
    name: config.name,
    kind: 'local',
    location: path,
    spoolDirectory: join(path, TEMPORARY_DIRECTORY),

    get remarks() {
      return notes;
    },

    prepareSpoolDirectory: ({ signal }) => guarded(async () => void (await prepareRoot()), signal),

    requireModifiable,

    check: (neededBytes, { signal }) => guarded(() => check(neededBytes), signal, neededBytes),

    probeIsExposed: async ({ signal }) =>
      config.readable !== true && guarded(async () => probeIsExposed(join(await prepareRoot(), TEMPORARY_DIRECTORY)), signal),

    readSpace: ({ signal }) =>
      guarded(async () => {
        const at = await root.forReading();
        return at === undefined ? undefined : readDiskSpace(at);
      }, signal),

    identifyDirectory: (below, { signal }) => guarded(() => identifyDirectory(join(path, below)), signal),

    put: (key, body, { signal }) => guarded(() => put(key, body, signal), signal, body.length),

    async upload(key, source, options) {
      const work = (): Promise<StoredObject> =>
        // The file may be removed as soon as another store has it.
        withSpool(source, options, async (spool) => {
          const at = await withDiskTimeout(path, () => prepareToWrite(key), { signal: options.signal, queued: true });
          const stored = await withTemporaryDirectory(at, validKey(key), (directory) =>
            writeSpool(at, directory, key, spool.fromStart(), options),
          );
          await withDiskTimeout(path, async () => presence?.added(at, key));
          return stored;
        });
      try {
        // An upload may wait for the member, so it has no timeout here. Its disk calls have their own timeouts.
        return await withDiskTimeout(path, work, { signal: options.signal, timeoutMs: Infinity });
      } catch (error) {
        throw await localError(error, path, source.maxLength);
      }
    },

    get: (key, { range, signal, maxLength }) =>
      guarded(async () => {
        const blocks = await Array.fromAsync(read(key, range, signal, maxLength));
        return blocks.length === 1 ? blocks[0]! : Buffer.concat(blocks);
      }, signal),

    stream: (key, { range, signal }) => guardedStream(() => read(key, range, signal), signal),

    head: (key, { signal }) =>
      guarded(async () => {
        signal.throwIfAborted();
        const at = await root.forReading();
        return at === undefined ? undefined : statObject(await resolveObjectPath(at, validKey(key)), key);
      }, signal),

    async *list(prefix, { startAfter = '', signal }) {
      const batches = guardedStream(async function* () {
        const at = await root.forListing();
        if (at === undefined) return;
        await presence?.confirmDisk(at, prefix);
        const keys: string[] = [];
        for await (const batch of walkInBatches(at, { prefix: validPrefix(prefix), startAfter, readNames, signal })) {
          for (const { key } of batch) keys.push(key);
          yield batch;
        }
        if (prefix.endsWith('/') && startAfter === '') await presence?.listed(at, prefix, keys);
      }, signal);
      for await (const batch of batches) for (const info of batch) yield info;
    },

    delete: (key, { signal }) =>
      guarded(async () => {
        signal.throwIfAborted();
        await requireModifiable(signal);
        const at = await root.forReading();
        if (at === undefined) return { outcome: 'absent' };
        const result = await deleteObject(at, validKey(key));
        if (result.outcome === 'deleted') await presence?.removed(key);
        return result;
      }, signal),

    sweep: (options) =>
      guarded(async () => {
        await requireModifiable(options.signal);
        const at = await root.forReading();
        const directories = at === undefined ? [] : await listTemporaryDirectories(at);
        const swept: SweepReport['removed'][number][] = [];
        for (const directory of directories) pushAll(swept, (await sweepTemporaryFiles(directory, options)).removed);
        return { removed: swept };
      }, options.signal),

    close: () => Promise.resolve(),
  };
}

export async function deleteObject(root: string, key: string): Promise<DeleteResult> {
  const path = await resolveObjectPath(root, key);
  try {
    await unlink(path);
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return { outcome: 'absent' };
    // This is not an error, because every retry would fail too (chattr +i, +a).
    if (isErrno(error, 'EPERM'))
      return { outcome: 'kept', until: undefined, reason: 'the file system refuses to delete the file: it is immutable or append-only' };
    throw error;
  }
  await syncDirectory(dirname(path));
  await removeEmptyDirectories(root, dirname(path));
  return { outcome: 'deleted' };
}

/** Whether the key is that of a check, a claim or an acceptance, and the store already has the directory of its cluster. */
async function isRecordBesideBackups(root: Root, key: string): Promise<boolean> {
  const parsed = parseKey(key);
  if (parsed === undefined || !['check', 'claim', 'acceptance'].includes(parsed.type)) return false;
  const at = await root.forReading();
  return at !== undefined && succeeds(lstat(join(at, parsed.cluster)));
}

function isInChangeLog(key: string): boolean {
  return key.split('/')[1] === 'changes' && !key.endsWith('.damaged');
}

function isHold(key: string): boolean {
  const parsed = parseKey(key);
  return parsed?.type === 'check' && parsed.kind === 'hold';
}
