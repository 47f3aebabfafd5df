/** A small etcd snapshot as it is stored: a random history in a bbolt file with its trailer, compressed and optionally encrypted. */
import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createArchiveWriter, type ArchiveSummary } from '../../../src/archive/archive-writer.ts';
import type { Manifest } from '../../../src/format/types.ts';
import { encodeRevision } from '../../../src/mvcc/revision.ts';
import { keyOfData, seedBackup } from '../backups/backups.ts';
import { boltFile } from './bolt-file.ts';
import { naiveHashKv, randomHistory, stateAt, type ModelHistory } from './history.ts';
import type { ManifestFields } from '../backups/manifests.ts';
import type { MemoryStore } from '../stores/memory-store.ts';
import { seeded } from '../random.ts';

export interface EncodedSnapshot {
  readonly history: ModelHistory;
  /** The database and its trailer. */
  readonly plain: Buffer;
  readonly stored: Buffer;
  /** The manifest fields, with a proof from member m2. */
  readonly fields: ManifestFields;
}

export interface SnapshotOptions {
  readonly seed?: number;
  /** Replaces the history of the seed. */
  readonly history?: ModelHistory;
  /** age recipients. */
  readonly recipients?: readonly string[];
  /** Modifies the database before its trailer is computed, like a member with a faulty disk. */
  readonly damage?: (database: Buffer) => void;
  /** The storage version that 3.6 and later write. */
  readonly storageVersion?: string;
}

export async function encodedSnapshot({
  seed = 3,
  history = randomHistory({ random: seeded(seed), steps: 60, compaction: 'finished' }),
  recipients = [],
  damage,
  storageVersion,
}: SnapshotOptions = {}): Promise<EncodedSnapshot> {
  const database = databaseOf(history, storageVersion);
  damage?.(database);
  const plain = Buffer.concat([database, createHash('sha256').update(database).digest()]);
  const { stored, stats } = await encodeArchive(plain, recipients);
  return { history, plain, stored, fields: fieldsOf(history, plain, stats) };
}

/** Writes the snapshot and its manifest to each store. */
export function seedSnapshot(stores: readonly MemoryStore[], { stored, fields }: EncodedSnapshot, more: ManifestFields = {}): Manifest {
  const manifest = seedBackup(stores, { ...fields, ...more });
  for (const store of stores) store.objects.set(keyOfData(manifest), { body: Buffer.from(stored), modified: new Date(manifest.time) });
  return manifest;
}

function databaseOf(history: ModelHistory, storageVersion: string | undefined): Buffer {
  const mark = (main: bigint): Buffer => encodeRevision({ main, sub: 0n, tombstone: false });
  const compactions = { finishedCompactRev: history.compactionFinished, scheduledCompactRev: history.compactRevision };
  const marks = Object.entries(compactions).flatMap(([name, main]) => (main > 0n ? [[name, mark(main)] as const] : []));
  const meta = storageVersion === undefined ? marks : [...marks, ['storageVersion', storageVersion] as const];
  const key = history.records.map((record) => [record.key, record.value] as const);
  return boltFile({ key, meta, alarm: [] }, { fanout: 4, inlineBytes: 0 }).bytes;
}

async function encodeArchive(plain: Buffer, recipients: readonly string[]): Promise<{ stored: Buffer; stats: ArchiveSummary }> {
  const directory = mkdtempSync(join(tmpdir(), 'sealed-'));
  try {
    const { signal } = new AbortController();
    const writer = await createArchiveWriter({ spoolPath: join(directory, 'spool'), maxPlainBytes: plain.length, recipients, signal });
    await writer.write(plain);
    const stats = await writer.finish();
    const stored = readFileSync(writer.spool.path);
    await writer.abort();
    return { stored, stats };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

function fieldsOf({ records, changes, revision, compactRevision }: ModelHistory, plain: Buffer, stats: ArchiveSummary): ManifestFields {
  const compact = compactRevision === 0n ? -1n : compactRevision;
  return {
    revision: String(revision),
    compactRevision: String(compactRevision),
    plain: { bytes: plain.length, sha256: stats.plainSha256, databaseSha256: plain.subarray(-32).toString('hex') },
    stored: {
      bytes: stats.storedBytes,
      sha256: stats.storedSha256,
      crc32: stats.storedCrc32,
      compression: 'zstd-seekable',
      encryption: stats.encryption,
    },
    keyCount: stateAt(changes, revision).size,
    proof: {
      revision: String(revision),
      compactRevision: String(compact),
      hash: naiveHashKv(records, revision, compact),
      members: ['m2'],
    },
  };
}
