/**
 * Takes the stats of a new database from the manifest of a proved backup, instead of scanning its records again. The stored
 * SHA-256 and the checksum of each frame show that the bytes are those that the backup has scanned.
 */
import { type Bolt, openBolt } from '../../../boltdb/bolt.ts';
import { type Head, readHead } from '../../../mvcc/head.ts';
import type { Content, DatabaseRead, RestoreSource } from '../types.ts';
import type { DatabaseStats } from './measure.ts';
import { bumpedRevision } from './revision-bump.ts';
import { compareWithManifest, type PlainFile, sinkOf } from './verified.ts';

/** @returns the stats of an unfiltered copy; undefined if only a scan can find them */
export function recordedStatsOf({ backup, proof, recordedScan }: RestoreSource, content: Content): DatabaseStats | undefined {
  const manifest = backup?.manifest;
  if (recordedScan === undefined || proof === undefined || manifest?.keyCount === undefined) return undefined;
  const { kubernetes, bumpedHash } = recordedScan;
  const { keyCount } = manifest;
  const revision = BigInt(manifest.revision);
  const bumped = bumpedRevision(revision, content, kubernetes);
  if (bumped !== undefined)
    return bumpedHash === undefined ? undefined : { revision: bumped, compactRevision: bumped, hash: bumpedHash, keyCount, kubernetes };

  // The members may have compacted before they computed their hash.
  const compactRevision = manifest.compactRevision === '0' ? -1n : BigInt(manifest.compactRevision);
  if (BigInt(proof.compactRevision) !== compactRevision) return undefined;
  return { revision, compactRevision, hash: proof.hash, keyCount, kubernetes };
}

export interface CopiedSource {
  readonly read: DatabaseRead;
  readonly db: Bolt;
  readonly head: Head;
}

/** @throws WardenError the errors of the source; `verification-failed` if the manifest describes other data */
export async function copyWithoutScan(source: RestoreSource, file: PlainFile, signal: AbortSignal): Promise<CopiedSource> {
  const read = await source.readInto(sinkOf(file), signal);
  const db = await openBolt(file.access(read.databaseBytes), signal);
  const head = await readHead(db, signal);
  compareWithManifest(source, head);
  return { read, db, head };
}
