/**
 * Joins the small segments of a store. The joined segment is written and read back before the small ones are deleted,
 * so that every change survives a crash.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { loadIdentities } from '../../archive/age/age.ts';
import { createArchiveWriter } from '../../archive/archive-writer.ts';
import { decodeStream, hashStored } from '../../archive/decode.ts';
import { finishSelfChecking } from '../../archive/self-checking.ts';
import { readGate } from '../../catalog/encryption-gate.ts';
import type { Clearance } from '../../catalog/removal/clearance.ts';
import { loadSignerIfReadable, trustOf } from '../../catalog/signing.ts';
import type { Trust } from '../../catalog/types.ts';
import type { ClusterConfig, StoreConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import type { Signer } from '../../format/signatures.ts';
import { withStores } from '../../store/stores.ts';
import type { Store, StoreNote } from '../../store/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { pushAll } from '../../util/values.ts';
import { makeOwnedDirectory } from '../../util/owner.ts';
import { toolName } from '../../version.ts';
import { changesDirectory, listOtherDirectories } from '../recorder-state.ts';
import { readEntries, type SegmentEntry } from '../segments/frames.ts';
import { chooseSegments, listSegments, type Segment, segmentKey } from '../segments/segments.ts';
import { readSignedDigest, verifyUnchanged } from '../segments/signature.ts';
import { writeEntries } from '../segments/write-entries.ts';
import { findFirstDifference } from './compare.ts';
import { hasPlainCopy, JOINING_DIRECTORY, readPlainCopy, trimPlainCopies } from './plaintext-copies.ts';
import { type JoinPlan, planJoins } from './plan.ts';

interface JoinOptions {
  /** The recorder's directory, which holds temporary files and the plaintext copies of encrypted segments. */
  readonly directory: string;
  /** The same recipients as for new segments. */
  readonly recipients: readonly string[];
  /** Without identities, encrypted segments are joined only if the directory has their plaintext copies. */
  readonly identities?: readonly string[] | undefined;
  /** Signs a joined segment if all its parts are signed. */
  readonly signer?: Signer | undefined;
  /** Keys whose signatures are trusted. Default: only the key of `signer`. */
  readonly trust?: Trust | undefined;
  /** A joined segment has the recipients and the signature of this process, which another cluster may not accept. */
  readonly askOwner: () => Promise<Pick<Clearance, 'coversChangeLog'>>;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly now: Date;
}

type SignedParts = ReadonlyMap<string, string | undefined> | undefined;

interface JoinResult {
  readonly store: string;
  /** Number of objects written, and of small objects that they replaced. */
  readonly written: number;
  readonly removed: number;
  /** Number of encrypted segments that were skipped because no private key is configured. */
  readonly unreadable: number;
}

export interface JoinedStore extends JoinResult {
  readonly remark?: StoreNote;
}

/**
 * @param deletedObjects reports whether a store retains deleted objects. Nothing is joined in such a store, because
 *   everything would be stored twice
 */
export async function joinChanges(
  cluster: ClusterConfig,
  deletedObjects: (store: StoreConfig, context: JobContext) => Promise<{ readonly stay: boolean; readonly note?: StoreNote }>,
  askOwner: JoinOptions['askOwner'],
  context: JobContext,
): Promise<JoinedStore[]> {
  const { config, logger, signal, progress, now } = context;
  const { name, backup, changes } = cluster;
  if (changes.keepMs === undefined) return [];
  const directory = changesDirectory(config, cluster);
  const identities = await loadIdentities(cluster);
  const signing = { signer: loadSignerIfReadable(cluster, logger), trust: trustOf(cluster) };
  const gate = await withStores(config, backup.stores, logger, (stores) => readGate(name, cluster, stores, context));
  const { recipients } = gate;
  const options = { directory, identities, recipients, ...signing, askOwner, logger, signal, now: now() };
  const results = await withStores(config, changes.stores, logger, async (stores) => {
    const done: JoinedStore[] = [];
    for (const store of stores.filter(({ isAppendOnly }) => isAppendOnly !== true)) {
      try {
        const { stay, note } = await deletedObjects(config.stores[store.name]!, context);
        if (stay) continue;
        if (recipients.length === 0) await gate.admitPlainData(store, signal);
        progress({ step: 'join', message: 'joining change log segments', subject: store.name });
        done.push({ ...(await joinSegments(store, name, options)), ...(note === undefined ? {} : { remark: note }) });
      } catch (error) {
        signal.throwIfAborted();
        logger.warn({ store: store.name, error: asError(error) }, 'cannot join change log segments');
      }
    }
    return done;
  });
  // The plaintext of an earlier configuration must expire too.
  for (const each of [directory, ...(await listOtherDirectories(config, cluster))]) await trimPlainCopies(each, now().getTime());
  return results;
}

/**
 * Do not call this for a bucket that locks or retains deleted objects: everything would be stored twice.
 * @throws WardenError from the store or the disk
 */
export async function joinSegments(store: Store, cluster: string, options: JoinOptions): Promise<JoinResult> {
  const { signal, logger } = options;
  const listed = await listSegments(store, cluster, { signal });
  const segments = listed.filter(({ damaged }) => damaged !== true);
  const { groups, covered } = await planOwnJoins(segments, options);
  let [written, removed, unreadable] = [0, 0, 0];
  for (const group of groups) {
    signal.throwIfAborted();
    if (!(await isReadable(group, options))) {
      unreadable += group.length;
      continue;
    }
    const parts = await readSignedParts(store, group, options);
    // The joined segment would either vouch for unsigned changes or drop the signature of the signed ones.
    const isMixed = parts !== undefined && parts.size > 0 && (parts.size < group.length || options.signer === undefined);
    if (isMixed) {
      logger.debug(
        { store: store.name, first: String(group[0]!.first) },
        'not joining change log segments because only some of them are signed',
      );
      continue;
    }
    const key = await writeJoined(store, cluster, group, parts, options).catch((error: unknown) => {
      if (!(error instanceof WardenError && error.code === 'changes-damaged')) throw error;
      logger.error({ store: store.name, first: group[0]!.key, error }, 'cannot join some change log segments');
      return undefined;
    });
    if (key === undefined) continue;
    written += 1;
    removed += await removeAll(store, group, options);
    logger.info({ store: store.name, key, segments: group.length }, 'joined change log segments');
  }
  for (const [by, some] of Map.groupBy(covered, (each) => each.by)) {
    if (!(await isIntact(store, by, options))) continue;
    const candidates = some.map(({ segment }) => segment);
    const duplicates = await findDuplicates(store, by, candidates, options);
    removed += await removeAll(store, duplicates, options);
  }
  return { store: store.name, written, removed, unreadable };
}

/** Asks for the owner only if there is something to join. */
async function planOwnJoins(segments: readonly Segment[], { recipients, now, askOwner }: JoinOptions): Promise<JoinPlan<Segment>> {
  const planFor = (some: readonly Segment[]): JoinPlan<Segment> => planJoins(some, recipients.length > 0, now.getTime());
  const plan = planFor(segments);
  if (plan.groups.length === 0 && plan.covered.length === 0) return plan;
  const clearance = await askOwner();
  return planFor(segments.filter(({ generationId }) => clearance.coversChangeLog(generationId)));
}

/**
 * Finds the segments that a trusted key has signed, with the SHA-256 of their bytes. Plaintext copies in the local
 * directory need no signature. Returns undefined if no keys are configured.
 */
async function readSignedParts(store: Store, group: readonly Segment[], options: JoinOptions): Promise<SignedParts> {
  const keys = keysOf(options);
  if (keys === undefined) return undefined;
  const parts = new Map<string, string | undefined>();
  for (const segment of group) {
    if (await hasPlainCopy(options.directory, segment.key)) parts.set(segment.key, undefined);
    else {
      const digest = await readSignedDigest(store, segment, keys, options);
      if (digest !== undefined) parts.set(segment.key, digest);
    }
  }
  return parts;
}

function keysOf({ signer, trust }: JoinOptions): ReadonlySet<string> | undefined {
  return trust?.keys ?? (signer && new Set([signer.publicKey]));
}

async function isReadable(group: readonly Segment[], { directory, identities = [] }: JoinOptions): Promise<boolean> {
  if (identities.length > 0) return true;
  for (const { key, encrypted } of group) if (encrypted && !(await hasPlainCopy(directory, key))) return false;
  return true;
}

/**
 * @returns the object key; undefined if another daemon wrote the same segment, in which case the next run removes the
 *   segments it covers
 */
async function writeJoined(
  store: Store,
  cluster: string,
  group: readonly Segment[],
  parts: SignedParts,
  options: JoinOptions,
): Promise<string | undefined> {
  const { signal, recipients } = options;
  const { generationId, first } = group[0]!;
  const { last } = group.at(-1)!;
  // The same segments get the same name in every store, so that the results are copies of each other.
  const digest = createHash('sha256')
    .update(group.map(({ key }) => key).join('\n'))
    .digest();
  const encrypted = recipients.length > 0;
  const key = segmentKey(cluster, { generationId, first, last, encrypted }, (length) => digest.subarray(0, length));
  const directory = join(options.directory, JOINING_DIRECTORY);
  await makeOwnedDirectory(directory);
  const spoolPath = join(directory, `${store.name}-${process.pid}.tmp`);
  const maxPlainBytes = group.reduce((sum, { bytes }) => sum + bytes, 0) * 20;
  const archiveWriter = await createArchiveWriter({ spoolPath, maxPlainBytes, recipients, signal, selfChecking: true });
  try {
    const signer = parts?.size === group.length ? options.signer : undefined;
    const entries = readSegmentEntries(store, chooseSegments(group, first - 1n, last)!, parts, options);
    await writeEntries(archiveWriter, entries, { cluster, generationId, first, last, tool: toolName }, signer);
    const file = await finishSelfChecking(archiveWriter);
    const { sha256: storedSha256 } = await file.finished;
    await store.upload(key, file, { signal, alwaysReadable: true });
    const read = await hashStored(store, key, { signal });
    if (read.storedSha256 !== storedSha256)
      throw new WardenError(
        'verification-failed',
        `${key} on ${store.name} does not match its checksum, so the original segments are kept`,
      );
    return key;
  } catch (thrown) {
    const error = asError(thrown);
    if (error instanceof WardenError && error.code === 'object-exists') return undefined;
    throw error;
  } finally {
    await archiveWriter.abort();
  }
}

async function* readSegmentEntries(
  store: Store,
  segments: readonly Segment[],
  parts: SignedParts,
  options: JoinOptions,
): AsyncGenerator<SegmentEntry> {
  for (const { key } of segments)
    yield* (
      (await readPlainCopy(options.directory, key)) ??
      readEntries(verifyUnchanged(decodeStream(store, key, options), parts?.get(key), key), key)
    );
}

async function isIntact(store: Store, segment: Segment, options: JoinOptions): Promise<boolean> {
  const { key, encrypted } = segment;
  if (encrypted && (options.identities ?? []).length === 0) return false;
  const keys = keysOf(options);
  try {
    // An unsigned segment must not replace signed ones.
    if (keys !== undefined) return (await readSignedDigest(store, segment, keys, options)) !== undefined;
    for await (const entry of readEntries(decodeStream(store, key, options), key)) if (entry.kind === 'end') return true;
  } catch (error) {
    options.signal.throwIfAborted();
    options.logger.error({ store: store.name, key, error: asError(error) }, 'cannot read a change log segment');
  }
  return false;
}

/**
 * Finds the segments whose changes are also in the covering segment. After a rollback, a cluster has different changes
 * at the same revisions.
 */
async function findDuplicates(store: Store, by: Segment, segments: readonly Segment[], options: JoinOptions): Promise<Segment[]> {
  const same: Segment[] = [];
  for (const group of contiguousGroups(segments)) {
    const read = (some: readonly Segment[]): AsyncGenerator<SegmentEntry> => readSegmentEntries(store, some, undefined, options);
    const common = { first: group[0]!.first, last: group.at(-1)!.last };
    const revision = await findFirstDifference(read([by]), read(group), common).catch((error: unknown) => {
      options.signal.throwIfAborted();
      options.logger.error({ store: store.name, first: group[0]!.key, error: asError(error) }, 'cannot read a change log segment');
      return common.first;
    });
    if (revision === undefined) pushAll(same, group);
    else
      options.logger.warn(
        { store: store.name, key: by.key, other: group[0]!.key, revision: String(revision) },
        'keeping both change log segments because their contents differ',
      );
  }
  return same;
}

/** Groups segments into contiguous ranges without overlaps, so that each range is compared in one pass. */
function contiguousGroups(segments: readonly Segment[]): Segment[][] {
  const groups: Segment[][] = [];
  for (const segment of segments.toSorted((a, b) => (a.first < b.first ? -1 : 1))) {
    const group = groups.find((each) => each.at(-1)!.last + 1n === segment.first);
    if (group === undefined) groups.push([segment]);
    else group.push(segment);
  }
  return groups;
}

async function removeAll(store: Store, segments: readonly Segment[], { signal }: JoinOptions): Promise<number> {
  let removed = 0;
  for (const { key } of segments) {
    const { outcome } = await store.delete(key, { signal });
    // The following segments are locked too. Retention removes them later.
    if (outcome === 'kept') break;
    if (outcome === 'deleted') removed += 1;
  }
  return removed;
}
