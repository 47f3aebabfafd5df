/**
 * Fingerprints of a few records show later whether another database has the same history. etcd never changes a record,
 * and removes only superseded records. So databases with different records at the same revision have different
 * histories.
 *
 * A fingerprint has only 16 bits, too few to confirm a guess about a key or value. All backups of a cluster use the
 * same salt, so that a record has the same fingerprint in all of them. Otherwise many backups would reveal more than a
 * single backup does.
 */
import { createHash } from 'node:crypto';
import type { Bucket } from '../../boltdb/bolt.ts';
import type { Entry } from '../../boltdb/page.ts';
import {
  type Fingerprint,
  formatFingerprint,
  type HistoryComparison,
  MAX_FINGERPRINTS,
  parseFingerprint,
  SAME_HISTORY,
  unknownBecause,
} from '../../format/history-comparison.ts';
import type { Manifest } from '../../format/types.ts';
import type { Head } from '../../mvcc/head.ts';
import { encodeRevision, isRevision, mainOf, subOf } from '../../mvcc/revision.ts';

export function saltOf({ cluster, clusterId }: Pick<Manifest, 'cluster' | 'clusterId'>): string {
  return `${cluster} ${clusterId}`;
}

/**
 * @param records the bbolt bucket `key`
 * @param options.also additional revisions to include
 */
export async function takeFingerprints(
  records: Bucket,
  { revision }: Pick<Head, 'revision'>,
  { salt, also = [], signal }: { readonly salt: string; readonly also?: readonly bigint[]; readonly signal: AbortSignal },
): Promise<string[]> {
  const fingerprints = new Map<string, string>();
  for (const wanted of [...also, ...sampledRevisions(revision)]) {
    const record = await readFirstRecord(records, { main: wanted, sub: 0n }, signal);
    if (record === undefined) continue;
    const [main, sub] = [mainOf(record.key), subOf(record.key)];
    fingerprints.set(`${main}.${sub}`, fingerprintOf(record, salt));
  }
  return [...fingerprints.values()].slice(0, MAX_FINGERPRINTS);
}

/** Checks whether a database continues the history from which the fingerprints were taken. */
export async function compareFingerprints(
  fingerprints: readonly string[],
  records: Bucket,
  { revision, compactRevision }: Pick<Head, 'revision' | 'compactRevision'>,
  { salt, signal }: { readonly salt: string; readonly signal: AbortSignal },
): Promise<HistoryComparison> {
  let same = false;
  for (const { main, sub, digest } of parseSorted(fingerprints)) {
    // The snapshot of a lagging member lacks later revisions.
    if (main > revision) continue;
    const found = await readFirstRecord(records, { main, sub }, signal);
    const exists = found !== undefined && mainOf(found.key) === main && subOf(found.key) === sub;
    // Compaction never removes a record above the compact revision.
    if (exists ? digestOf(found, salt) !== digest : main > compactRevision) return differenceAt(main);
    same ||= exists;
  }
  return same ? SAME_HISTORY : unknownBecause('no-overlap', 'none of the old records is left');
}

export function fingerprintOf(record: Pick<Entry, 'key' | 'value'>, salt: string): string {
  return formatFingerprint({ main: mainOf(record.key), sub: subOf(record.key), digest: digestOf(record, salt) });
}

/** Compares two manifests, without a database. */
export function compareManifests(a: Manifest, b: Manifest): HistoryComparison {
  if (saltOf(a) !== saltOf(b)) return unknownBecause('not-compared', 'they are of different clusters');
  const digests = new Map(parseSorted(a.history?.records ?? []).map(({ main, sub, digest }) => [`${main}.${sub}`, digest]));
  const common = parseSorted(b.history?.records ?? []).filter(({ main, sub }) => digests.has(`${main}.${sub}`));
  if (common.length === 0) return unknownBecause('no-overlap', 'they have no fingerprinted record in common');
  const differing = common.find(({ main, sub, digest }) => digests.get(`${main}.${sub}`) !== digest);
  return differing === undefined ? SAME_HISTORY : differenceAt(differing.main);
}

export function differenceAt(revision: bigint): HistoryComparison {
  return { kind: 'other', reason: `the records of revision ${revision} are not the same` };
}

/** Sorts oldest first, so that an error reports the first revision that differs. */
function parseSorted(fingerprints: readonly string[]): Fingerprint[] {
  return fingerprints
    .flatMap((text) => parseFingerprint(text) ?? [])
    .sort((a, b) => (a.main < b.main ? -1 : a.main > b.main ? 1 : a.sub < b.sub ? -1 : 1));
}

/**
 * Samples many revisions near the newest, where two histories diverge, and a few old revisions, whose records live
 * longest. Clearing low bits makes successive backups choose mostly the same revisions.
 */
function sampledRevisions(newest: bigint): bigint[] {
  const wanted: bigint[] = [];
  for (let revision = newest; revision > 0n; revision &= revision - 1n) wanted.push(revision);
  for (let distance = 1n; distance < newest; distance *= 8n) wanted.push(newest - distance);
  for (let power = 2n; power < newest; power *= 16n) wanted.push(power);
  return wanted;
}

async function readFirstRecord(
  records: Bucket,
  { main, sub }: Pick<Fingerprint, 'main' | 'sub'>,
  signal: AbortSignal,
): Promise<Entry | undefined> {
  const from = encodeRevision({ main, sub, tombstone: false });
  for await (const [first] of records.batches({ from, signal })) if (first !== undefined) return isRevision(first.key) ? first : undefined;
  return undefined;
}

function digestOf({ key, value }: Pick<Entry, 'key' | 'value'>, salt: string): string {
  return createHash('sha256').update(`${salt}\0`).update(key).update(value).digest('hex').slice(0, 4);
}
