import type { ArchiveWriter } from '../../archive/archive-writer.ts';
import { saltOf } from '../../catalog/history/fingerprints.ts';
import type { WardenError } from '../../errors.ts';
import type { Signer } from '../../format/signatures.ts';
import { mainOf, subOf } from '../../mvcc/revision.ts';
import {
  damaged,
  encodeAbsence,
  encodeEarlier,
  encodeHash,
  encodeHeader,
  encodeLease,
  encodeRecordStart,
  encodeTime,
  SEGMENT_SCHEMA,
  type SegmentEntry,
  Tail,
} from './frames.ts';
import { SegmentWriter } from './signature.ts';

interface Target {
  readonly tool: string;
  readonly cluster: string;
  readonly generationId: string;
  readonly first: bigint;
  readonly last: bigint;
}

/** @throws WardenError `changes-damaged` if a revision is missing, or if the entries belong to two histories */
export async function writeEntries(
  archiveWriter: Pick<ArchiveWriter, 'write'>,
  entries: AsyncIterable<SegmentEntry>,
  { first, last, generationId, ...target }: Target,
  signer?: Signer,
): Promise<void> {
  const writer = new SegmentWriter(archiveWriter, signer);
  let records = 0;
  let before: Buffer = Buffer.alloc(0);
  let revision = first - 1n;
  let hasHeader = false;
  let tail = new Tail('');
  for await (const entry of entries) {
    if (entry.kind === 'header' && !hasHeader) {
      hasHeader = true;
      tail = new Tail(saltOf(entry.header));
      const { clusterId } = entry.header;
      await writer.write(encodeHeader({ ...target, lineage: generationId, schema: SEGMENT_SCHEMA, clusterId, first: String(first) }));
    } else if (entry.kind === 'record') {
      const main = mainOf(entry.key);
      // Segments can overlap.
      if (Buffer.compare(entry.key, before) <= 0) {
        if (subOf(entry.key) === 0n && tail.contradicts({ main, key: entry.key, value: entry.value })) throw divergenceError(target, main);
        continue;
      }
      if (main > revision + 1n) throw damaged(target.cluster, `revisions ${revision + 1n} to ${main - 1n} are missing`);
      revision = main;
      before = Buffer.from(entry.key);
      records += 1;
      if (subOf(before) === 0n) tail.add([{ main, key: before, value: Buffer.from(entry.value) }]);
      await write(writer, encodeRecordStart(before, entry.value.length), entry.value);
    } else if (entry.kind === 'earlier' && tail.contradictsAny(entry.records)) {
      throw divergenceError(target, revision);
    } else if (entry.kind !== 'header' && entry.kind !== 'signature' && entry.kind !== 'end') await write(writer, encoded(entry));
  }
  if (revision !== last) throw damaged(target.cluster, `revisions ${revision + 1n} to ${last} are missing`);
  await writer.end(last, records);
}

function divergenceError({ cluster }: Pick<Target, 'cluster'>, revision: bigint): WardenError {
  return damaged(cluster, `near revision ${revision}, segments have different changes for the same revision`);
}

/** Awaits only under backpressure from the disk, because there are millions of entries. */
async function write(writer: SegmentWriter, ...parts: readonly Buffer[]): Promise<void> {
  for (const part of parts) {
    const full = writer.write(part);
    if (full !== undefined) await full;
  }
}

function encoded(entry: Exclude<SegmentEntry, { readonly kind: 'header' | 'record' | 'signature' | 'end' }>): Buffer {
  if (entry.kind === 'absence') return encodeAbsence(entry.sinceMs);
  if (entry.kind === 'earlier') return encodeEarlier(entry.records);
  if (entry.kind === 'time') return encodeTime(entry.timeMs, entry.revision);
  return entry.kind === 'lease' ? encodeLease(entry.id, entry.ttl) : encodeHash(entry.revision, entry.compactRevision, entry.hash);
}
