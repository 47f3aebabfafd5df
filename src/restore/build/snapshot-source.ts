/** Reads the database of a backup or a snapshot file: all of it against the recorded hashes, or a few pages for a summary. */
import { type ContentOptions, hashPlain, hashStoredAndDecode } from '../../archive/decode.ts';
import { TRAILER_LENGTH } from '../../archive/snapshot-receiver.ts';
import { type Bolt, openBolt } from '../../boltdb/bolt.ts';
import { CONTENT_ERROR_CODES } from '../../boltdb/errors.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { type Backup, hadVerifiedContent } from '../../catalog/types.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { dataKey } from '../../format/object-keys.ts';
import { provesFile } from '../../format/proof.ts';
import { storesInOrder } from '../../inspect/copies.ts';
import { openSnapshotFile } from '../../inspect/snapshot-file.ts';
import { isAuthEnabled, readRootUsers, type RootUser } from '../../mvcc/auth.ts';
import { type Head, readHead } from '../../mvcc/head.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import { isKubernetesKey } from '../../mvcc/kubernetes.ts';
import type { Logins } from '../../mvcc/login-types.ts';
import { readLogins } from '../../mvcc/logins.ts';
import { readStoredMembers, type StoredMember } from '../../mvcc/members.ts';
import { openRecords } from '../../mvcc/records.ts';
import { mainOf } from '../../mvcc/revision.ts';
import type { Store } from '../../store/types.ts';
import { command } from '../../util/quote.ts';
import { databaseOf, hasTrailer, readSnapshot } from '../../verify/read-snapshot.ts';
import { compareDecoded, comparePlain } from '../../verify/reread.ts';
import type { DatabaseRead, DatabaseSink, RestoreSource } from './types.ts';

export type SourceContext = Pick<JobContext, 'config' | 'signal' | 'logger' | 'progress'>;

export interface FileSource extends RestoreSource {
  readonly summary: SnapshotSummary;
  /** The file ends with the SHA-256 of its database. */
  readonly trailer: boolean;
}

/** @param options.store read only from this store */
export function sourceOfBackup(
  backup: Backup,
  stores: readonly Store[],
  identities: readonly string[] | undefined,
  context: SourceContext,
  options: { readonly store?: string | undefined; readonly kubernetes?: boolean | undefined } = {},
): RestoreSource {
  const { id, manifest, proof } = backup;
  return {
    name: id,
    backup,
    identity: manifest.plain.databaseSha256,
    databaseBytes: manifest.plain.bytes - TRAILER_LENGTH,
    proof,
    encrypted: manifest.stored.encryption !== 'none',
    kubernetes: options.kubernetes,
    readInto: (sink, signal) =>
      readBackup(backup, storesInOrder(backup, { stores, store: options.store }), { sink, identities, signal, context }),
    close: () => Promise.resolve(),
  };
}

interface ReadOptions {
  readonly sink: DatabaseSink;
  readonly identities: readonly string[] | undefined;
  readonly signal: AbortSignal;
  readonly context: SourceContext;
}

async function readBackup(backup: Backup, stores: readonly Store[], options: ReadOptions): Promise<DatabaseRead> {
  const { id } = backup;
  const { sink, signal, context } = options;
  const failures: { readonly store: Store; readonly error: WardenError }[] = [];
  for (const store of stores) {
    const failure = failures.at(-1);
    if (failure !== undefined) {
      const message = `${failure.store.name}: ${failure.error.message}; reading ${id} from ${store.name} instead`;
      context.progress({ step: 'read', message, subject: store.name, finished: true });
      context.logger.warn({ id, store: failure.store.name, error: failure.error }, 'cannot restore from this copy');
      await sink.restart();
    }
    try {
      const read = await readCopy(backup, store, options);
      if (failures.length === 0) return read;
      return { ...read, skipped: failures.map((each) => `the copy on ${each.store.name} could not be used: ${each.error.message}`) };
    } catch (thrown) {
      signal.throwIfAborted();
      if (thrown instanceof SinkError) throw thrown.cause;
      const error = asError(thrown);
      // All copies are encrypted for the same recipients, so another copy needs the same key.
      if (!(error instanceof WardenError) || error.code === 'key-missing') throw error;
      failures.push({ store, error });
    }
  }
  const last = failures.at(-1)?.error;
  if (last === undefined)
    throw new WardenError('nothing-found', `no readable store has a complete copy of ${id}`, {
      hint: `\`${command('etcd-warden', 'show', id)}\` lists its copies`,
    });
  const reasons = failures.map(({ store, error }) => `${store.name}: ${error.message}`).join('; ');
  throw new WardenError(last.code, `no copy of ${id} can be read: ${reasons}`, { hint: last.hint, cause: last });
}

/** Wraps an error from the sink, for which trying another copy would not help. */
class SinkError extends Error {}

async function readCopy(backup: Backup, store: Store, { sink, identities, signal, context }: ReadOptions): Promise<DatabaseRead> {
  const { id, cluster, manifest } = backup;
  const key = dataKey(cluster, id, manifest.stored.encryption);
  const databaseBytes = manifest.plain.bytes - TRAILER_LENGTH;
  const message = `reading ${id} from ${store.name}`;
  const throwSinkError = (cause: unknown): never => {
    throw new SinkError('the sink failed', { cause });
  };
  let offset = 0;
  const options: ContentOptions = {
    signal,
    identities,
    expectedBytes: manifest.plain.bytes,
    ahead: sink.ahead,
    onProgress: (bytes) => context.progress({ step: 'read', message, bytes, totalBytes: manifest.stored.bytes, subject: store.name }),
    onPlain(block) {
      const rest = databaseBytes - offset;
      offset += block.length;
      // Omits the trailer. The final comparison detects a copy that is too long.
      if (rest <= 0) return;
      try {
        return sink.write(block.length > rest ? block.subarray(0, rest) : block)?.catch(throwSinkError);
      } catch (error) {
        throwSinkError(error);
      }
    },
  };
  // The members' HashKV or an earlier verification proves the content, so only the stored bytes are hashed
  // (docs/contributing/decisions/restore-and-members.md).
  if (provesFile(backup.proof, manifest) || hadVerifiedContent(backup))
    compareDecoded(key, manifest, await hashStoredAndDecode(store, key, options));
  else comparePlain(key, manifest, await hashPlain(store, key, options));
  return { databaseBytes, databaseSha256: manifest.plain.databaseSha256, compared: true, store: store.name };
}

/** Reads only a few pages. Without a valid trailer it reads the entire file, because the token of the new cluster needs the hash. */
export async function openFileSource(
  path: string,
  identities: readonly string[] | undefined,
  context: SourceContext,
  options: { readonly skipHashCheck?: boolean } = {},
): Promise<FileSource> {
  const { signal, progress, config } = context;
  const snapshot = await openSnapshotFile(path, { identities, signal, progress, scratchDirectory: scratchDirectory(config) });
  try {
    const { file } = snapshot;
    const { length } = await openBolt(file, signal);
    const fullRead =
      options.skipHashCheck === true || !hasTrailer(file.size, length, path)
        ? await readSnapshot(file, path, () => undefined, context, options)
        : undefined;
    const trailer = fullRead?.trailer ?? true;
    const summary = await summarizeSnapshot(databaseOf(file, { databaseBytes: length }), signal);
    const hash = fullRead?.databaseSha256 ?? (await file.read(length, TRAILER_LENGTH, signal));
    const identity = hash.toString('hex');
    return {
      name: path,
      backup: undefined,
      identity,
      databaseBytes: length,
      proof: undefined,
      encrypted: file.encrypted,
      kubernetes: summary.kubernetes,
      summary,
      trailer,
      close: () => snapshot.close(),
      async readInto(sink, readSignal) {
        const plain = await readSnapshot(file, path, (block) => sink.write(block), { ...context, signal: readSignal }, options);
        const databaseSha256 = plain.databaseSha256.toString('hex');
        if (databaseSha256 !== identity)
          throw new WardenError('changed-meanwhile', `${path} changed while it was being read`, {
            hint: 'if etcd is using the file, stop etcd and copy the file first',
          });
        return { databaseBytes: plain.databaseBytes, databaseSha256, compared: plain.trailer, store: undefined };
      },
    };
  } catch (error) {
    await snapshot.close();
    throw error;
  }
}

// Reads a few pages of a snapshot, for the plan and for early refusals. Only a full read proves that the snapshot is intact.

export interface SnapshotSummary {
  readonly head: Head;
  readonly kubernetes: boolean;
  readonly auth: boolean;
  /** Empty while authentication is disabled. */
  readonly rootUsers: readonly RootUser[];
  /** Undefined if their records are damaged, which only a full read may report. */
  readonly logins?: Logins | undefined;
  readonly members: readonly StoredMember[];
  readonly hasRemovedMembers: boolean;
}

/**
 * The number of samples after the first. Each may cost a request to a store. In a Kubernetes cluster nearly every
 * record belongs to Kubernetes, so the first sample is enough.
 */
const SAMPLES = 6n;
const PAGE_CACHE_BYTES = 2 << 20;

/**
 * Independent lookups run concurrently, because each page may cost a round trip. Their errors keep a fixed order.
 * @param file must allow concurrent reads
 * @param options.lacksKubernetes a scan has shown that already, so no records are sampled
 */
export async function summarizeSnapshot(
  file: RandomAccess,
  signal: AbortSignal,
  { lacksKubernetes = false } = {},
): Promise<SnapshotSummary> {
  const db = await openBolt(withPageCache(file), signal);
  const [head, auth, first, { members, removed }] = await allInOrder([
    readHead(db, signal),
    isAuthEnabled(db, signal),
    lacksKubernetes ? Promise.resolve(undefined) : readSample(db, 0n, signal),
    readStoredMembers(db, signal),
  ]);
  const kubernetes = first?.hasKubernetes === true || (await laterSampleHasKubernetes(db, first, head.revision, signal));
  const rootUsers = auth ? await readRootUsers(db, signal) : [];
  const logins = await readLogins(db, signal).catch(unlessDamaged);
  return { head, auth, logins, members, hasRemovedMembers: removed.length > 0, kubernetes, rootUsers };
}

function unlessDamaged(error: unknown): undefined {
  if (error instanceof WardenError && CONTENT_ERROR_CODES.has(error.code)) return undefined;
  throw error;
}

/** Like `Promise.all`, but leaves no work running, and throws the error that is first in the list. */
async function allInOrder<const Work extends readonly Promise<unknown>[]>(
  work: Work,
): Promise<{ -readonly [At in keyof Work]: Awaited<Work[At]> }> {
  await Promise.allSettled(work);
  return Promise.all(work);
}

/** All lookups start at the same upper pages, and the frames that they load would evict those from the cache of an archive. */
function withPageCache(file: RandomAccess): RandomAccess {
  const pages = new Map<string, Promise<Buffer>>();
  let cachedBytes = 0;
  return {
    size: file.size,
    read(offset, length, signal) {
      const name = `${offset}+${length}`;
      const known = pages.get(name);
      if (known !== undefined) return known;
      const page = file.read(offset, length, signal).then((bytes) => Buffer.from(bytes));
      cachedBytes += length;
      if (cachedBytes <= PAGE_CACHE_BYTES) pages.set(name, page);
      return page;
    },
  };
}

/** Records are sorted by revision, so samples at equal revision intervals are spread over the file. */
async function laterSampleHasKubernetes(db: Bolt, first: Sample | undefined, end: bigint, signal: AbortSignal): Promise<boolean> {
  if (first === undefined) return false;
  const starts: bigint[] = [];
  for (let sample = 1n; sample <= SAMPLES; sample += 1n) starts.push(first.revision + ((end - first.revision) * sample) / SAMPLES);
  for (const sample of await Promise.allSettled(starts.map((from) => readSample(db, from, signal)))) {
    if (sample.status === 'rejected') throw sample.reason;
    if (sample.value?.hasKubernetes === true) return true;
  }
  return false;
}

interface Sample {
  readonly revision: bigint;
  readonly hasKubernetes: boolean;
}

/** Reads the first leaf that has records from this revision on. */
async function readSample(db: Bolt, from: bigint, signal: AbortSignal): Promise<Sample | undefined> {
  const records = await openRecords(db, signal);
  for await (const batch of records.records({ from, signal }))
    return { revision: mainOf(batch[0]!.key), hasKubernetes: batch.some(({ value }) => hasKubernetesKey(value)) };
  return undefined;
}

function hasKubernetesKey(value: Buffer): boolean {
  const key = keyOf(value);
  return isKubernetesKey(key, 0, key.length);
}
