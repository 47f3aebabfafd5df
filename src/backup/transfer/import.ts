/**
 * Imports a snapshot file from another tool as a backup. No upload completes before the whole file is checked. Only a member
 * could identify its cluster or prove it, so the cluster stays unknown and the backup unproved.
 */
import { createHash, randomBytes, randomInt } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { basename, join } from 'node:path';
import { isAge, MAX_HEADER_LENGTH } from '../../archive/age/age.ts';
import { createArchiveWriter } from '../../archive/archive-writer.ts';
import { diskError } from '../../archive/disk-errors.ts';
import { withFile } from '../../archive/file-access.ts';
import { collectGarbage, createSweeper } from '../../archive/free-memory.ts';
import { type OpenArchive, openFinishedSpool } from '../../archive/open.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { deriveRecipients, findIdentitiesOfHeader, openGate } from '../../catalog/encryption-gate.ts';
import { loadSigner, settingsOf } from '../../catalog/signing.ts';
import type { Catalog } from '../../catalog/types.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import type { JobContext } from '../../context.ts';
import { withoutHeadroom } from '../../disk/free-space.ts';
import { temporaryName } from '../../disk/temporary-files.ts';
import { refused } from '../../errors.ts';
import { IMPORTED_GENERATION, newId } from '../../format/ids.ts';
import { sanitizeText } from '../../format/manifest.ts';
import { dataKey } from '../../format/object-keys.ts';
import type { Signer } from '../../format/signatures.ts';
import { type Manifest, MANIFEST_SCHEMA } from '../../format/types.ts';
import { RecordCollector } from '../../inspect/index/collect.ts';
import { inspectScratch } from '../../inspect/scratch.ts';
import { openSnapshotFile, requireFile } from '../../inspect/snapshot-file.ts';
import { readHead, releaseOf } from '../../mvcc/head.ts';
import type { IntegrityScan, IntegrityScanResult } from '../../mvcc/integrity-scan/types.ts';
import { readStoredMembers } from '../../mvcc/members.ts';
import { requireKnownSchema } from '../../mvcc/schema.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import { withNextBackupHeadroom } from '../../platform/headroom/rule.ts';
import type { Store } from '../../store/types.ts';
import { type PlainFile, readSnapshot } from '../../verify/read-snapshot.ts';
import { toolName } from '../../version.ts';
import { Destinations, gatedStores, retryAfterSpoolFailure } from '../take/destinations.ts';
import { contentFields } from '../take/manifest.ts';
import type { EncodedSnapshot } from '../take/snapshot.ts';
import { checkSpool, neededBytes } from '../take/spool-directory.ts';
import { publishEach, SpoolUploads, type StoreResult, type UploadResult } from '../take/uploads.ts';
import type { ImportBatch } from './import-batch.ts';

export interface ImportRequest {
  readonly cluster: string;
  /** Defaults to the time in the file or directory name, or to the file's modification time. */
  readonly time?: Date | undefined;
  /** The same for all files of a command. */
  readonly batch: ImportBatch;
  readonly label?: string | undefined;
  readonly recipients: readonly string[];
  readonly identities: readonly string[] | undefined;
  /** Store the snapshot plain, although the backups of the cluster are encrypted. */
  readonly acceptLessProtection?: boolean | undefined;
}

export interface ImportLine {
  readonly file: string;
  /** `present`: all stores have this snapshot already. */
  readonly outcome: 'imported' | 'partial' | 'present';
  readonly id: string;
  readonly time: string;
  /** `time` only shows when the file was copied. */
  readonly undated?: true;
  readonly revision: string;
  readonly keyCount: number;
  readonly plainBytes: number;
  readonly storedBytes: number;
  readonly stores: readonly StoreResult[];
  /** Set if the backup is not encrypted as the user may expect. */
  readonly warning?: string;
}

/**
 * @throws WardenError `nothing-found` for a missing file; `disk-failed` for an unreadable one;
 *   `not-bolt`, `not-etcd`, `bolt-damaged`,
 *   `snapshot-wrong-length`, `snapshot-hash-mismatch` or `verification-failed` for a damaged file; `usage` for a time
 *   in the future; or the reason why no store accepted the backup
 */
export function importSnapshot(path: string, stores: readonly Store[], request: ImportRequest, context: JobContext): Promise<ImportLine> {
  return withNextBackupHeadroom(context.config, request.cluster, { expectedBytes: 0 }, () => checkAndStore(path, stores, request, context));
}

interface OpenedSnapshot {
  readonly path: string;
  readonly file: PlainFile;
  readonly revision: string;
  /** The size on disk, which differs for a compressed or encrypted file. */
  readonly size: number;
  readonly mtime: Date;
  readonly dated: { readonly time: Date; readonly undated: boolean };
  readonly hasGivenTime: boolean;
}

interface ImportJob {
  readonly request: ImportRequest;
  readonly stores: readonly Store[];
  readonly destinations: Destinations;
  readonly catalog: Catalog;
  readonly signer: Signer | undefined;
  readonly recipients: readonly string[];
  /** Those of the recipients that were derived from the file. */
  readonly inherited: readonly string[];
  readonly scratch: Scratch;
  /** As `performance.now()`. */
  readonly started: number;
}

async function checkAndStore(path: string, stores: readonly Store[], request: ImportRequest, context: JobContext): Promise<ImportLine> {
  const { signal, logger, config, progress } = context;
  const { identities, batch } = request;
  const signer = loadSigner(settingsOf(config, request.cluster));
  const started = performance.now();
  const { mtime, size } = await requireFile(path);
  const given = request.time === undefined ? undefined : { time: request.time, undated: false };
  const destinations = new Destinations(stores, logger);
  const inherited = request.recipients.length === 0 ? await findRecipientsOfFile(path, identities) : [];
  const catalog = await batch.listBackups(stores, request.cluster, inherited.length > 0, context);
  destinations.dropUnreachable(catalog);
  const { recipients, admitted } = await passGate({ request, stores, catalog, inherited }, context);
  destinations.replaceStores(admitted);
  const dated = given ?? (await batch.readDater(catalog))({ path, modified: mtime }, context.now());
  const scratch = inspectScratch(scratchDirectory(config), { encrypted: recipients.length > 0 });
  const { file } = await openSnapshotFile(path, { identities, signal, progress, scratchDirectory: scratchDirectory(config), scratch });
  try {
    const head = await readHead(await openBolt(file, signal), signal);
    requireKnownSchema(head, `importing ${path}`);
    const opened = { path, file, revision: String(head.revision), size, mtime, dated, hasGivenTime: given !== undefined };
    const job = { request, stores, destinations, catalog, signer, recipients, inherited, scratch, started };
    return await retryAfterSpoolFailure({ destinations, signal }, () => spoolAndPublish(opened, job, context));
  } finally {
    await file.close();
  }
}

/** @throws WardenError `refused` if there is no key, and no store may get plain data */
async function passGate(
  { request, stores, catalog, inherited }: Pick<ImportJob, 'request' | 'stores' | 'catalog' | 'inherited'>,
  context: JobContext,
): Promise<Pick<ImportJob, 'recipients'> & { readonly admitted: readonly Store[] }> {
  const configured = settingsOf(context.config, request.cluster);
  const encryption = { identity: undefined, ...configured?.encryption, recipients: [...request.recipients, ...inherited] };
  const settings = { backup: configured?.backup ?? {}, encryption };
  const gate = await openGate({ settings, catalog, stores, acceptsPlainData: request.acceptLessProtection }, context);
  if (gate.recipients.length === 0 && gate.refusal !== undefined)
    throw refused(gate.refusal.message, 'give --recipients a key. To store the snapshot unencrypted, add --accept-less-protection');
  return { recipients: gate.recipients, admitted: gatedStores(stores, gate) };
}

async function spoolAndPublish(snapshot: OpenedSnapshot, job: ImportJob, context: JobContext): Promise<ImportLine> {
  const { path, file, revision, size, mtime, dated, hasGivenTime } = snapshot;
  const { request, stores, destinations, catalog, signer, recipients, inherited, scratch, started } = job;
  const { signal, logger, config, progress } = context;
  const requiredBytes = neededBytes(file.size, undefined);
  // The estimate assumes no compression, so the real size decides whether the headroom stays free.
  await withoutHeadroom(() => destinations.check(requiredBytes, signal));
  const directory = await destinations.prepareSpool(context);
  const spareBytes = await checkSpool(directory, requiredBytes);
  const { createIntegrityScan } = await import('../../mvcc/integrity-scan/integrity-scan.ts');
  const collector = config.clusters[request.cluster]?.index.enabled === true ? new RecordCollector(scratch, spareBytes) : undefined;
  let scan: IntegrityScan | undefined = await createIntegrityScan({ scratch, seed: randomInt(2 ** 32), onLeaf: collector?.addLeaf });
  const writer = await createArchiveWriter({
    spoolPath: join(directory, temporaryName()),
    maxPlainBytes: file.size,
    recipients,
    signal,
    onPlain: (block) => scan?.write(block),
  });
  const id = newId(dated.time, randomBytes);
  const key = dataKey(request.cluster, id, recipients.length > 0 ? 'age' : 'none');
  const stopUploads = new AbortController();
  const uploads = new SpoolUploads(writer.spool, { key, logger, progress, signal: AbortSignal.any([signal, stopUploads.signal]) });
  const startUploads = (): Promise<UploadResult>[] => destinations.ready.map((store) => uploads.start(store));
  // Users import the same directory again, and a file that is already stored must not use the link.
  const mayBeStored = request.batch.hasRevision(catalog, revision);
  const earlyUploads = mayBeStored ? undefined : startUploads();
  let opened: OpenArchive | undefined;
  try {
    const plain = await readSnapshot(file, path, (block) => writer.write(block), context);
    // The backup always gets a trailer, as etcdctl writes it.
    await writer.write(plain.databaseSha256);
    const encoded = await writer.finish();
    uploads.setFinalSize(encoded.storedBytes);
    progress({ step: 'check', message: `checking ${path}` });
    // A local store renames the spool, so it must stay open for the key index.
    opened = await openFinishedSpool(writer.finishedSpool());
    let scanResult: IntegrityScanResult | undefined = await scan.finish(opened, signal);
    const { keyCount } = scanResult;
    const databaseSha256 = plain.databaseSha256.toString('hex');
    const earlier = request.batch.importedBefore(catalog, databaseSha256, destinations.ready, hasGivenTime);
    if (earlier !== undefined) {
      const isExposed = recipients.length > 0 && earlier.stored.encryption === 'none';
      return { ...lineOf(path, earlier), keyCount, outcome: 'present', stores: [], ...(isExposed && { warning: STORED_IN_PLAIN_TEXT }) };
    }
    const { members } = await readStoredMembers(await openBolt(opened, signal), signal);
    // An unwrapped file with a trailer has the same bytes as the backup.
    const sha256 = plain.trailer && file.size === size ? encoded.plainSha256 : await hashFile(path, signal);
    const origin = { name: sanitizeText(basename(path)), sha256, modified: mtime.toISOString(), members: members.length };
    const imported = dated.undated ? { ...origin, undated: true as const } : origin;
    const run = { id, stores: stores.map(({ name }) => name), imported, totalMs: performance.now() - started };
    const manifest = composeImportManifest(request, dated.time, scanResult, { ...encoded, databaseSha256 }, run);
    uploads.accept();
    const publishing = { manifest, signer, key, stores: destinations.ready, logger, signal, progress };
    const results = destinations.results(await publishEach(earlyUploads ?? startUploads(), publishing));
    const storesWithBackup = stores.filter(({ name }) => results.some(({ store, outcome }) => store === name && outcome === 'stored'));
    request.batch.add(manifest, storesWithBackup);
    const records = await collector?.finish(scanResult);
    // Sorting the key index needs this memory.
    await scan.close();
    scan = scanResult = undefined;
    collectGarbage();
    if (collector !== undefined) {
      const { indexPublished } = await import('../key-index.ts');
      await indexPublished(manifest, opened, storesWithBackup, recipients, context, records);
    }
    const outcome = results.every((result) => result.outcome === 'stored') ? 'imported' : 'partial';
    logger.info({ id: manifest.id, file: path, revision: manifest.revision, outcome }, 'snapshot imported');
    return { ...lineOf(path, manifest), keyCount, outcome, stores: results, ...(inherited.length > 0 && { warning: ONLY_FOR_IDENTITY }) };
  } finally {
    // The uploads read the spool, so they must end before it is removed.
    stopUploads.abort();
    await uploads.settled();
    await scan?.close();
    await collector?.close();
    await opened?.close();
    await writer.abort();
  }
}

const STORED_IN_PLAIN_TEXT = 'that backup is not encrypted: delete it, and import the file again';
const ONLY_FOR_IDENTITY = 'no recipients are set, so the backup is encrypted only for the identity that decrypted the file';

function composeImportManifest(
  { cluster, label }: ImportRequest,
  time: Date,
  { head, keyCount }: IntegrityScanResult,
  encoded: EncodedSnapshot,
  { id, totalMs, stores, imported }: Pick<Manifest, 'id' | 'stores' | 'imported'> & { readonly totalMs: number },
): Manifest {
  const ms = Math.round(totalMs);
  return {
    schema: MANIFEST_SCHEMA,
    tool: toolName,
    id,
    cluster,
    time: time.toISOString(),
    ...(label === undefined ? {} : { label }),
    clusterId: '0',
    clusterIdAtEnd: '0',
    lineage: IMPORTED_GENERATION,
    // The file does not contain the server version, only the storage version and the cluster version.
    etcdVersion: releaseOf(head),
    ...(head.storageVersion === undefined ? {} : { storageVersion: head.storageVersion }),
    raftTerm: String(head.term ?? 0n),
    marks: [],
    ...contentFields(head, encoded),
    keyCount,
    unproved: { code: 'imported', reason: 'the backup was imported, so no member could be queried' },
    timings: { streamMs: ms, totalMs: ms },
    stores,
    warnings: [],
    ...(imported === undefined ? {} : { imported }),
  };
}

function lineOf(file: string, manifest: Manifest): Omit<ImportLine, 'outcome' | 'stores' | 'keyCount'> {
  const { id, time, revision, plain, stored, imported } = manifest;
  return {
    file,
    id,
    time,
    ...(imported?.undated === true ? { undated: true } : {}),
    revision,
    plainBytes: plain.bytes,
    storedBytes: stored.bytes,
  };
}

/** Hashes the file as it is on disk. */
async function hashFile(path: string, signal: AbortSignal): Promise<string> {
  const sha256 = createHash('sha256');
  try {
    const sweep = createSweeper();
    for await (const chunk of createReadStream(path, { highWaterMark: 2 ** 18, signal }) as AsyncIterable<Buffer>) {
      sha256.update(chunk);
      sweep(chunk.length);
    }
  } catch (error) {
    signal.throwIfAborted();
    throw await diskError(error, 'read', path, 0);
  }
  return sha256.digest('hex');
}

// Keeps an encrypted snapshot encrypted when it is imported without recipients.

/**
 * Returns the recipients of the identities that decrypt the file, so that no other identity gains access. An age header
 * does not name its recipients. The result is empty for a file that is not encrypted.
 */
async function findRecipientsOfFile(path: string, identities: readonly string[] = []): Promise<string[]> {
  const start = await withFile(path, (file) => file.read(0, Math.min(MAX_HEADER_LENGTH, file.size)));
  if (!isAge(start)) return [];
  return deriveRecipients(await findIdentitiesOfHeader(start, identities));
}
