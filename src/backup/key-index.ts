/**
 * Builds, copies and repairs the key indexes of backups (src/inspect/index). An index speeds up queries about keys, but
 * a backup is complete without it. So a failure here never fails a backup, and the daemon builds missing indexes later.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { decodeStream } from '../archive/decode.ts';
import { collectGarbage, createSweeper } from '../archive/free-memory.ts';
import { openObject } from '../archive/open.ts';
import { createScratch } from '../archive/scratch.ts';
import { createArchiveWriter } from '../archive/archive-writer.ts';
import { createSpool } from '../archive/spool.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { backupsFor } from '../catalog/choice.ts';
import { hasCompleteCopy, sourcesOf, verifyHint } from '../catalog/copies.ts';
import { catalogCache, readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from '../catalog/load.ts';
import { copySignatures, signObjects } from '../catalog/sign-existing.ts';
import { factContext, settingsOf } from '../catalog/signing.ts';
import type { Backup } from '../catalog/types.ts';
import { scratchDirectory } from '../config/scratch-directory.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError, errorDetails, type ErrorDetails, refused, WardenError } from '../errors.ts';
import { dataKey, indexKey } from '../format/object-keys.ts';
import type { Manifest } from '../format/types.ts';
import { buildKeyIndex } from '../inspect/index/build.ts';
import type { CollectedRecords } from '../inspect/index/collect.ts';
import { subjectOf } from '../inspect/index/reader.ts';
import { temporaryName } from '../disk/temporary-files.ts';
import type { GrowingFile, Store } from '../store/types.ts';
import { LOG_MESSAGES } from '../telemetry/logger.ts';
import { pushAll } from '../util/values.ts';
import { confirmStored } from './take/confirm.ts';
import { storedFields } from './take/manifest.ts';
import { prepareSpoolDirectory } from './take/spool-directory.ts';
import { openGate, readGate } from '../catalog/encryption-gate.ts';
import { isEncrypted } from '../catalog/safeguards.ts';

export interface IndexLine {
  readonly id: string;
  readonly store: string;
  readonly outcome: 'built' | 'copied' | 'present' | 'failed';
  readonly bytes: number;
  readonly error?: ErrorDetails;
}

/** Missing indexes are added only for the newest backups, which users query most. */
const NEWEST_INDEXED_BACKUPS = 3;

/** The size of one frame. */
const READ_BLOCK_BYTES = 2 ** 20;

/** A garbage collection takes about 15 ms. */
const GC_INTERVAL_BLOCKS = 32;

interface PlainSource {
  readonly file: RandomAccess;
  stream(): AsyncIterable<Buffer>;
  readonly records?: CollectedRecords | undefined;
}

/**
 * Indexes a new backup, and uploads the index to each store. Without an identity, this is the only chance to index an
 * encrypted backup.
 * @param file the spool, which is read only without `records`
 * @returns one line for each store. Never throws.
 */
export async function indexPublished(
  manifest: Manifest,
  file: RandomAccess,
  stores: readonly Store[],
  recipients: readonly string[],
  context: JobContext,
  records?: CollectedRecords,
): Promise<IndexLine[]> {
  try {
    const source = { file, records, stream: () => readInOrder(file, context.signal) };
    return await withIndex(manifest, source, { stores, recipients }, context, (index) => sendAll(manifest, index, stores, context));
  } catch (error) {
    context.logger.warn({ id: manifest.id, error: asError(error) }, 'failed to build the key index');
    return stores.map((store) => failed(manifest.id, store.name, error));
  }
}

/**
 * Adds missing indexes for the newest backups, by copying them from another store or building them from the backup.
 * @returns one line for each missing index, including failures
 */
export async function indexNewest(
  stores: readonly Store[],
  cluster: ClusterConfig,
  identities: readonly string[] | undefined,
  context: JobContext,
): Promise<IndexLine[]> {
  const { signal } = context;
  context.progress({ step: 'index', message: 'looking for key indexes' });
  const catalog = await readTrustedCatalog(stores, cluster.name, context, {
    cache: catalogCache(context.config),
    timeoutMs: SLOW_STORE_TIMEOUT_MS,
  });
  const gate = await openGate({ settings: cluster, catalog, stores }, context);
  const recent = backupsFor('readable', catalog.backups).slice(-NEWEST_INDEXED_BACKUPS);
  // The index of a plain backup is plain too.
  const newest = recent.filter((backup) => isEncrypted(backup) || gate.refusal === undefined);
  const lines: IndexLine[] = [];
  const unreachable = new Set<string>();
  for (const backup of newest.toReversed()) {
    const isPresent = new Map<Store, boolean>();
    const heads = stores.map(async (store) => {
      if (unreachable.has(store.name) || !hasCompleteCopy(backup, store.name)) return;
      try {
        const hasIndex = (await store.head(keyOf(backup.manifest), { signal })) !== undefined;
        if (!hasIndex && !isEncrypted(backup)) await gate.admitPlainData(store, signal);
        isPresent.set(store, hasIndex);
      } catch (error) {
        signal.throwIfAborted();
        unreachable.add(store.name);
        lines.push(failed(backup.id, store.name, error));
      }
    });
    await Promise.all(heads);
    // Keep the configuration order, whichever store responded first.
    const [holding, lacking] = [true, false].map((wanted) => stores.filter((store) => isPresent.get(store) === wanted)) as [
      Store[],
      Store[],
    ];
    if (lacking.length > 0)
      pushAll(lines, await addMissing(backup, holding, lacking, { recipients: gate.recipients, identities }, context));
  }
  return lines;
}

/**
 * Rebuilds the index from the copy on the same store, and replaces the old index.
 * @returns undefined if the old index was only removed, because the new one would be plain, and the cluster encrypts
 * @throws WardenError `key-missing` without an identity, `verification-failed` when the copy is
 *   damaged, or the error of the store
 */
export async function repairIndex(
  backup: Backup,
  store: Store,
  identities: readonly string[] | undefined,
  context: JobContext,
): Promise<IndexLine | undefined> {
  const { manifest } = backup;
  const gate = await readGate(manifest.cluster, settingsOf(context.config, manifest.cluster), [store], context);
  const { recipients } = gate;
  if (!isEncrypted(backup) && gate.refusal !== undefined) {
    await removeIndex(manifest, store, context);
    return undefined;
  }
  if (!isEncrypted(backup)) await gate.admitPlainData(store, context.signal);
  return withStoredBackup(manifest, store, identities, context, (source) =>
    withIndex(manifest, source, { stores: [store], recipients }, context, async (index) => {
      // Stores never overwrite objects. Until the upload completes, readers find no index and read the backup itself.
      await removeIndex(manifest, store, context);
      await send(manifest, index, store, context);
      await signIndex(manifest, index, [store], context);
      return { id: manifest.id, store: store.name, outcome: 'built', bytes: index.stored.bytes };
    }),
  );
}

async function removeIndex(manifest: Manifest, store: Store, { signal }: JobContext): Promise<void> {
  const removal = await store.delete(keyOf(manifest), { signal });
  if (removal.outcome !== 'kept') return;
  const until = removal.until === undefined ? '' : ` until ${removal.until.toISOString()}`;
  throw new WardenError('refused', `${store.name} keeps the key index of ${manifest.id}${until}: ${removal.reason}`);
}

/** @returns undefined if `from` has no index of this backup */
export async function copyIndex(manifest: Manifest, from: Store, to: Store, context: JobContext): Promise<IndexLine | undefined> {
  const { signal } = context;
  const key = keyOf(manifest);
  const [source, present] = await Promise.all([from.head(key, { signal }), to.head(key, { signal })]);
  if (source === undefined) return undefined;
  const line = { id: manifest.id, store: to.name, bytes: source.size };
  if (present !== undefined) return { ...line, outcome: 'present' };
  const directory = await prepareSpoolDirectory([to], context);
  const spool = await createSpool(join(directory, temporaryName()), source.size);
  try {
    for await (const block of from.stream(key, { signal })) await spool.append([block]);
    const { length, sha256, crc32 } = spool.end();
    await spool.sync();
    await send(manifest, { spool, stored: { ...manifest.stored, bytes: length, sha256, crc32 } }, to, context);
    return { ...line, outcome: 'copied' };
  } finally {
    await spool.remove();
  }
}

async function addMissing(
  backup: Backup,
  holding: readonly Store[],
  lacking: readonly Store[],
  { recipients, identities }: { readonly recipients: readonly string[]; readonly identities: readonly string[] | undefined },
  context: JobContext,
): Promise<IndexLine[]> {
  const { manifest } = backup;
  const lines: IndexLine[] = [];
  let missing = lacking;
  for (const from of holding) {
    for (const to of missing) {
      const line = await copyIndex(manifest, from, to, context).catch((error: unknown) => {
        context.signal.throwIfAborted();
        context.logger.warn({ id: manifest.id, from: from.name, to: to.name, error: asError(error) }, 'failed to copy the key index');
        return undefined;
      });
      if (line !== undefined) lines.push(line);
      if (line?.outcome === 'copied') await copySignatures(from, to, manifest, context.signal).catch(() => context.signal.throwIfAborted());
    }
    missing = missing.filter(({ name }) => !lines.some((line) => line.store === name));
  }
  if (missing.length === 0) return lines;
  const source = bestSourceOf(backup, [...lacking, ...holding]);
  const build = { stores: missing, recipients };
  try {
    const built = await withStoredBackup(manifest, source, identities, context, (plain) =>
      withIndex(manifest, plain, build, context, (index) => sendAll(manifest, index, missing, context)),
    );
    return [...lines, ...built];
  } catch (error) {
    context.signal.throwIfAborted();
    context.logger.warn({ id: manifest.id, store: source.name, error: asError(error) }, 'failed to build the key index');
    return [...lines, ...missing.map((store) => failed(manifest.id, store.name, error))];
  }
}

/** Prefers an intact copy on a local store. */
function bestSourceOf(backup: Backup, stores: readonly Store[]): Store {
  const sources = sourcesOf(backup);
  const known = stores.filter(({ name }) => sources.includes(name));
  return known.find(({ kind }) => kind === 'local') ?? known[0] ?? stores[0]!;
}

/** Checks the hash, because an index built from corrupt data would return wrong results forever. */
async function withStoredBackup<Result>(
  manifest: Manifest,
  store: Store,
  identities: readonly string[] | undefined,
  { signal }: JobContext,
  use: (source: PlainSource) => Promise<Result>,
): Promise<Result> {
  const { encryption } = manifest.stored;
  if (encryption === 'age' && identities === undefined) {
    const message = `cannot build the key index of ${manifest.id}: the backup is encrypted, and no identity is configured`;
    throw new WardenError('key-missing', message, {
      hint: 'the backup is complete without it; set encryption.identity, or run this on a host that has the identity',
    });
  }
  const key = dataKey(manifest.cluster, manifest.id, encryption);
  const file = await openObject(store, key, { signal, identities });
  try {
    return await use({
      file,
      async *stream() {
        const sha256 = createHash('sha256');
        const sweep = createSweeper();
        for await (const block of decodeStream(store, key, { signal, identities })) {
          sha256.update(block);
          yield block;
          sweep(block.length);
        }
        const found = sha256.digest('hex');
        if (found === manifest.plain.sha256) return;
        throw new WardenError('verification-failed', `content of ${key}: SHA-256 ${found}, but ${manifest.plain.sha256} was written`, {
          hint: verifyHint(manifest.id),
        });
      },
    });
  } finally {
    await file.close();
  }
}

async function* readInOrder(file: RandomAccess, signal: AbortSignal): AsyncGenerator<Buffer, void, undefined> {
  for (let at = 0; at < file.size; at += READ_BLOCK_BYTES) {
    yield await file.read(at, Math.min(READ_BLOCK_BYTES, file.size - at), signal);
    // Frames stay in the file's cache for so long that V8's minor garbage collections miss them.
    if ((at / READ_BLOCK_BYTES) % GC_INTERVAL_BLOCKS === GC_INTERVAL_BLOCKS - 1) collectGarbage();
  }
}

interface EncodedIndex {
  readonly spool: GrowingFile;
  readonly stored: Manifest['stored'];
}

async function withIndex<Result>(
  manifest: Manifest,
  source: PlainSource,
  to: { readonly stores: readonly Store[]; readonly recipients: readonly string[] },
  context: JobContext,
  use: (index: EncodedIndex) => Promise<Result>,
): Promise<Result> {
  const { id, plain } = manifest;
  const encrypted = manifest.stored.encryption === 'age';
  if (encrypted && to.recipients.length === 0) {
    const message = `cannot build the key index of ${id}: the backup is encrypted, and no recipients are configured`;
    throw refused(message, 'set encryption.recipients: an unencrypted index would expose every key');
  }
  const writer = await createArchiveWriter({
    spoolPath: join(await prepareSpoolDirectory(to.stores, context), temporaryName()),
    // Each record is smaller in the index than in the database.
    maxPlainBytes: plain.bytes,
    recipients: encrypted ? to.recipients : [],
    signal: context.signal,
  });
  try {
    const message = `building the key index of ${id}`;
    const { keys, revisions } = await buildKeyIndex({
      subject: subjectOf(manifest),
      ...source,
      sink: writer,
      scratch: createScratch(scratchDirectory(context.config), { encrypted }),
      signal: context.signal,
      onProgress: (bytes) => context.progress({ step: 'index', message, bytes, totalBytes: plain.bytes }),
    });
    const stored = storedFields(await writer.finish());
    context.logger.info({ id, keys, revisions, bytes: stored.bytes }, LOG_MESSAGES.keyIndexBuilt);
    return await use({ spool: writer.spool, stored });
  } finally {
    await writer.abort();
  }
}

async function sendAll(manifest: Manifest, index: EncodedIndex, stores: readonly Store[], context: JobContext): Promise<IndexLine[]> {
  const { id } = manifest;
  const lines: IndexLine[] = [];
  // The store whose directory holds the spool comes last, because it renames the spool.
  const hasSpool = ({ spoolDirectory: directory }: Store): boolean =>
    directory !== undefined && index.spool.path.startsWith(`${directory}/`);
  const sendTo = async (store: Store): Promise<void> => {
    try {
      const outcome = await send(manifest, index, store, context);
      lines.push({ id, store: store.name, outcome, bytes: index.stored.bytes });
    } catch (error) {
      if (context.signal.aborted) return;
      context.logger.warn({ id, store: store.name, error: asError(error) }, 'failed to upload the key index to the store');
      lines.push(failed(id, store.name, error));
    }
  };
  for (const group of [stores.filter((store) => !hasSpool(store)), stores.filter(hasSpool)]) {
    await Promise.all(group.map(sendTo));
    context.signal.throwIfAborted();
  }
  await signIndex(
    manifest,
    index,
    stores.filter(({ name }) => lines.some((line) => line.store === name && line.outcome === 'built')),
    context,
  );
  return stores.flatMap(({ name }) => lines.filter((line) => line.store === name));
}

/** The index needs its own signature, because it is built after the manifest. */
async function signIndex(manifest: Manifest, { stored }: EncodedIndex, stores: readonly Store[], context: JobContext): Promise<void> {
  const facts = factContext(context, manifest.cluster);
  if (facts.signer === undefined || stores.length === 0) return;
  await signObjects(stores, manifest, [stored.sha256], facts).catch((error: unknown) => {
    context.signal.throwIfAborted();
    context.logger.warn({ id: manifest.id, error: asError(error) }, 'failed to store the signature of the key index');
  });
}

async function send(manifest: Manifest, { spool, stored }: EncodedIndex, store: Store, context: JobContext): Promise<'built' | 'present'> {
  const { signal, progress } = context;
  const key = keyOf(manifest);
  try {
    const object = await store.upload(key, spool, { signal });
    await confirmStored(object, key, stored, store, { signal, progress });
    return 'built';
  } catch (error) {
    // Another process was faster.
    if (error instanceof WardenError && error.code === 'object-exists') return 'present';
    if (error instanceof WardenError && error.code === 'verification-failed') await store.delete(key, { signal }).catch(() => undefined);
    throw error;
  }
}

function keyOf({ cluster, id, stored }: Manifest): string {
  return indexKey(cluster, id, stored.encryption);
}

function failed(id: string, store: string, error: unknown): IndexLine {
  return { id, store, outcome: 'failed', bytes: 0, error: errorDetails(error) };
}
