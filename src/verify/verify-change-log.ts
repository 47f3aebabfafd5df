/** Verifies what point-in-time recovery reads from each store: every segment of the change log, and its base backups. */
import { sourcesOf } from '../catalog/copies.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import { type ClusterChanges, readClusterChanges } from '../changes/cluster-changes.ts';
import { pendingSegmentsFor } from '../changes/pending-segments.ts';
import { neededBackups, obsoleteSegments } from '../changes/retention.ts';
import { decodingBytesOf } from '../changes/segments/read-segments.ts';
import { coverage, isCovered, lostSegments, type RevisionRange, type Segment, type StoredSegment } from '../changes/segments/segments.ts';
import type { JobContext } from '../context.ts';
import { errorDetails } from '../errors.ts';
import { readAhead } from '../store/read/read-ahead.ts';
import type { Store } from '../store/types.ts';
import { type ChangeLogLine, type CheckedSegment, changeLogLineOf } from './change-log-result.ts';
import type { VerifyLevel } from './reread.ts';
import { type SegmentKeys, verifySegment } from './verify-segment.ts';
import { verifyCopy, type VerifyLine } from './verify.ts';

export interface ChangeLogRequest {
  readonly level: VerifyLevel;
  readonly identities: readonly string[] | undefined;
  /** The copies that the caller has just verified. They are not read again. */
  readonly verified: readonly Pick<VerifyLine, 'id' | 'store' | 'outcome'>[];
  /**
   * Whether to read everything, and report the damage that a listing already shows. The daemon has that from its
   * inventory, and also skips the segments that no point in the recovery window needs.
   */
  readonly includesKnownDamage: boolean;
}

interface Listing {
  readonly catalog: Catalog;
  readonly changes: ClusterChanges;
}

/** A directory has no round trips to hide, so this only keeps the CPUs busy. */
const DIRECTORY_BUDGET = { requests: 4, bytes: Infinity };
/** After this many segments that could not be read, the store is probably down. */
const MAX_UNREADABLE = 3;

/** @returns a line for each store that has a change log or should have one */
export async function verifyChangeLog(
  stores: readonly Store[],
  catalog: Catalog,
  request: ChangeLogRequest,
  context: JobContext,
): Promise<ChangeLogLine[]> {
  const changes = await readClusterChanges(stores, catalog, context);
  if (changes === undefined) return [];
  const lines = changes.unreachable.map(({ store, error }) => unlistedLine(store, error));
  for (const store of stores) {
    const line = await verifyStore(store, { catalog, changes }, request, context);
    if (line.segments + line.bases.length > 0 || line.outcome !== 'ok') lines.push(line);
  }
  return lines;
}

function unlistedLine(store: string, error: Error): ChangeLogLine {
  const { code, message: reason } = errorDetails(error);
  return { store, level: 'stored', outcome: 'inconclusive', code, reason, segments: 0, bytes: 0, damaged: [], bases: [] };
}

async function verifyStore(store: Store, listing: Listing, request: ChangeLogRequest, context: JobContext): Promise<ChangeLogLine> {
  const { catalog, changes } = listing;
  const { includesKnownDamage, level } = request;
  const isHere = ({ stores }: StoredSegment): boolean => stores.includes(store.name);
  const usable = changes.segments.filter(isHere);
  const marked = lostSegments({ segments: usable, damaged: changes.damaged?.filter(isHere) ?? [] });
  const segments = includesKnownDamage ? [...marked, ...usable] : withoutObsolete(usable, listing, context.now().getTime());

  const identities = level === 'stored' ? undefined : request.identities;
  const checked = await verifySegments(segments, store, { identities, trust: catalog.trust }, context);
  const bases = await verifyBases(store, listing, request, context);

  const facts = { store: store.name, checked, bases, hasIdentities: identities !== undefined };
  if (!includesKnownDamage) return changeLogLineOf({ ...facts, hole: undefined, lacking: 0 });
  const pending = pendingSegmentsFor(catalog, changes, store.name, context.now().getTime());
  const lacking = pending.filter(({ key }) => !marked.some((segment) => segment.key === key)).length;
  return changeLogLineOf({ ...facts, hole: holeAfterNewestBackup(catalog, segments), lacking });
}

/** A locked or append-only store keeps segments for months after the recovery window has left them. */
function withoutObsolete(segments: readonly StoredSegment[], { catalog, changes }: Listing, nowMs: number): StoredSegment[] {
  const backupStores = new Set(catalog.backups.flatMap(({ copies }) => copies.map(({ store }) => store)));
  const obsolete = new Set(obsoleteSegments(catalog, [...backupStores], changes, nowMs));
  return segments.filter((segment) => !obsolete.has(segment));
}

async function verifySegments(
  segments: readonly Segment[],
  store: Store,
  keys: SegmentKeys,
  context: JobContext,
): Promise<CheckedSegment[]> {
  const { signal, progress, logger } = context;
  const totalBytes = segments.reduce((sum, segment) => sum + segment.bytes, 0);
  let bytes = 0;
  let unreadable = 0;
  async function check(segment: Segment): Promise<CheckedSegment | undefined> {
    if (unreadable >= MAX_UNREADABLE) return undefined;
    const verdict = await verifySegment(segment, store, keys, context);
    if (verdict.kind === 'unreadable') unreadable += 1;
    if (verdict.kind === 'damaged') {
      const error = { code: 'changes-damaged', message: verdict.reason };
      logger.error({ store: store.name, key: segment.key, error }, 'a change log segment is damaged');
    }
    bytes += segment.bytes;
    progress({ step: 'read', message: `reading the change log on ${store.name}`, bytes, totalBytes, subject: store.name });
    return { segment, verdict };
  }
  const budget = store.kind === 'local' ? DIRECTORY_BUDGET : undefined;
  const results = await Array.fromAsync(readAhead(segments, check, { signal, bytesOf: decodingBytesOf, budget }));
  return results.filter((result) => result !== undefined);
}

/** Verifies the backups that the recovery window depends on. If one is damaged, the backup that takes its place is next. */
async function verifyBases(store: Store, listing: Listing, request: ChangeLogRequest, context: JobContext): Promise<VerifyLine[]> {
  const earlier = request.verified.filter((line) => line.store === store.name);
  const outcomes = new Map(earlier.map(({ id, outcome }) => [id, outcome]));
  const knownDamaged = request.includesKnownDamage ? damagedBasesOn(store.name, listing) : [];
  const lines: VerifyLine[] = [];
  for (;;) {
    const backups = listing.catalog.backups.filter(
      (backup) => sourcesOf(backup).includes(store.name) && outcomes.get(backup.id) !== 'failed',
    );
    const needed = neededBackups({ ...listing.catalog, backups }, store.name, listing.changes, context.now().getTime());
    const bases = backups.filter((backup) => needed.some(({ id }) => id === backup.id));
    const next = [...knownDamaged, ...bases].find(({ id }) => !outcomes.has(id));
    if (next === undefined) return lines;
    const line = await verifyCopy(next, store, request.level, request.identities, context);
    outcomes.set(line.id, line.outcome);
    lines.push(line);
  }
}

/** Returns the backups that the change log continues, and whose data the listing shows as lost or damaged. */
function damagedBasesOn(store: string, { catalog, changes }: Listing): Backup[] {
  return catalog.backups.filter((backup) => {
    const hasManifest = backup.copies.some((copy) => copy.store === store && copy.manifest === 'present');
    if (!hasManifest || sourcesOf(backup).includes(store)) return false;
    const next = BigInt(backup.manifest.revision) + 1n;
    const recorded = coverage(changes.segments.filter(({ generationId }) => generationId === backup.generationId));
    return isCovered({ first: next, last: next }, recorded);
  });
}

/** After a gap in the recording, changes are stored only once a backup precedes them. So this hole means that segments are lost. */
function holeAfterNewestBackup({ backups, generations }: Catalog, segments: readonly Segment[]): RevisionRange | undefined {
  const generationId = generations.at(-1)?.id;
  const newest = backups.findLast((backup) => backup.generationId === generationId);
  if (newest === undefined) return undefined;
  const backedUp = { first: 0n, last: BigInt(newest.manifest.revision) };
  const [reachable, stranded] = coverage([backedUp, ...segments.filter((segment) => segment.generationId === generationId)]);
  if (reachable === undefined || stranded === undefined) return undefined;
  return { first: reachable.last + 1n, last: stranded.first - 1n };
}
