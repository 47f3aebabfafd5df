/** Opens databases for a comparison: the data that a restore would bring back, and the database of a stopped member. */
import { collectGarbage } from '../../archive/free-memory.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { compareFingerprints, takeFingerprints } from '../../catalog/history/fingerprints.ts';
import type { Backup } from '../../catalog/types.ts';
import { readSegmentBlocks } from '../../changes/segments/read-segments.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { openCopies } from '../../inspect/copies.ts';
import { openKeyIndex } from '../../inspect/index/reader.ts';
import { openKeyDirectory, streamSnapshot } from '../../inspect/key-directory.ts';
import { openSnapshotFile } from '../../inspect/snapshot-file.ts';
import { readRevisionRange } from '../../inspect/revisions.ts';
import type { KeyDirectory, OpenedSnapshot } from '../../inspect/types.ts';
import { readHead } from '../../mvcc/head.ts';
import type { RecoveryPointInputs } from '../changes/database.ts';
import type { RecoveryPoint } from '../changes/recovery-point.ts';
import { openRecoveryPoint, type OpenedRecoveryPoint } from '../changes/open.ts';
import { prefixBefore } from '../../mvcc/patroni.ts';
import { readAhead } from '../build/database/build.ts';
import type { SourceContext } from '../build/snapshot-source.ts';

export interface OpenedData extends OpenedRecoveryPoint {
  /** If true, a lookup reads only a few blocks instead of the entire file. */
  readonly indexed: boolean;
  readonly revision: bigint;
}

type Snapshot = Backup | { readonly path: string };
export type DataLocation = RecoveryPoint | Snapshot;

/** @throws WardenError if the data cannot be read */
export async function openData(source: DataLocation, inputs: RecoveryPointInputs, context: SourceContext): Promise<OpenedData> {
  if ('segments' in source) {
    const opened = await openRecoveryPoint(source, inputs, context);
    await scanAllKeys(opened.directory, context.signal);
    return { ...opened, indexed: false, revision: source.revision };
  }
  const { signal } = context;
  const common = optionsOf(inputs, context);
  const snapshot = await openSnapshot(source, common);
  try {
    const { last: revision } = await readRevisionRange(snapshot, signal);
    const { directory, indexed } = await openKeyDirectory(snapshot, common);
    if (!indexed) await scanAllKeys(directory, signal);
    return {
      snapshot,
      directory,
      indexed,
      revision,
      async close() {
        await directory.close();
        await snapshot.close();
      },
    };
  } catch (error) {
    await snapshot.close();
    throw error;
  }
}

function optionsOf(inputs: RecoveryPointInputs, { signal, progress, config }: SourceContext) {
  return { ...inputs, signal, progress, scratchDirectory: scratchDirectory(config) };
}

async function openSnapshot(source: Snapshot, options: ReturnType<typeof optionsOf>): Promise<OpenedSnapshot> {
  return 'path' in source ? withReadAhead(await openSnapshotFile(source.path, options)) : openCopies(source, options);
}

/** In the record of a put, the protobuf tag of the create revision follows the key. */
const AFTER_KEY = Buffer.of(0x10);

/**
 * Unlike {@link openData}, it builds no database and no index. Old revisions and similar bytes count too.
 * @returns false only if no key of the data ends with the suffix
 */
export async function mayHaveKeySuffix(
  suffix: Buffer,
  source: DataLocation,
  inputs: RecoveryPointInputs,
  context: SourceContext,
): Promise<boolean> {
  const options = optionsOf(inputs, context);
  const recordBytes = Buffer.concat([suffix, AFTER_KEY]);
  if ('segments' in source) {
    const { backup, segments, others = [], trust } = source;
    const blocks = readSegmentBlocks([...segments, ...others], { ...options, stores: inputs.changeStores, trust });
    return (await mayHaveKeySuffix(suffix, backup, inputs, context)) || (await containsBytes(blocks, recordBytes));
  }
  const snapshot = await openSnapshot(source, options);
  let index: KeyDirectory | undefined;
  try {
    index = await openKeyIndex(snapshot, options);
    if (index === undefined) return await containsBytes(streamSnapshot(snapshot, options), recordBytes);
    for await (const { key } of index.entries({}, context.signal)) if (prefixBefore(suffix, key) !== undefined) return true;
    return false;
  } finally {
    await index?.close();
    await snapshot.close();
  }
}

export async function containsBytes(blocks: AsyncIterable<Buffer>, wanted: Buffer): Promise<boolean> {
  let tail = Buffer.alloc(0);
  for await (const block of blocks) {
    const seam = Buffer.concat([tail, block.subarray(0, wanted.length)]);
    if (seam.includes(wanted) || block.includes(wanted)) return true;
    tail = Buffer.concat([tail, block.subarray(-wanted.length)]).subarray(-wanted.length);
  }
  return false;
}

/** The full scan reads blocks larger than this. It frees them itself, including the remainder at the end of the file. */
const READ_AHEAD_THRESHOLD_BYTES = 2 ** 19;

/**
 * Adds read-ahead. Values are read in file order, and one system call per value would dominate the run time. Compressed
 * files already have a cache.
 */
function withReadAhead(snapshot: OpenedSnapshot): OpenedSnapshot {
  const { file } = snapshot;
  if (file.compressed) return snapshot;
  const ahead = readAhead(file);
  const read: typeof file.read = (offset, length, signal) =>
    (length < READ_AHEAD_THRESHOLD_BYTES && offset + length < file.size ? ahead : file).read(offset, length, signal);
  return { ...snapshot, file: { ...file, read } };
}

/**
 * One full scan finds all keys for all later lookups. Its garbage is collected immediately, because it would add to the
 * memory use of the comparison.
 */
async function scanAllKeys(directory: KeyDirectory, signal: AbortSignal): Promise<void> {
  for await (const _first of directory.entries({}, signal)) break;
  collectGarbage();
}

/**
 * Checks whether a database continues the history of a backup, so that equal revisions imply equal values. Reads only a
 * few pages of each.
 */
export async function continuesHistory(
  database: OpenedSnapshot,
  { snapshot, revision }: Pick<OpenedData, 'snapshot' | 'revision'>,
  signal: AbortSignal,
): Promise<boolean> {
  const salt = '';
  const [own, other] = [await openBolt(snapshot.file, signal), await openBolt(database.file, signal)];
  const [records, others] = [await own.bucket('key', signal), await other.bucket('key', signal)];
  if (records === undefined || others === undefined) return false;
  const fingerprints = await takeFingerprints(records, { revision }, { salt, signal });
  return (await compareFingerprints(fingerprints, others, await readHead(other, signal), { salt, signal })).kind === 'same';
}
