/** Runs the copy that an operator has asked for: of one backup, or of all that the destinations lack. */
import { findBackup } from '../../catalog/find.ts';
import { loadCatalog } from '../../catalog/load.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { readChangesAndBases } from '../../changes/cluster-changes.ts';
import { settingsOf } from '../../catalog/signing/settings.ts';
import type { JobContext } from '../../context.ts';
import { withHeadroom } from '../../platform/headroom/rule.ts';
import type { Store } from '../../store/types.ts';
import { type CopyLine, tryCopy } from './copy.ts';
import { copySegments, type SegmentCopyLine } from './copy-segments.ts';
import { doubtfulSourceWarning, foreignClusterWarning } from './copy-warnings.ts';
import { isPresent, missingOn, missingWithDoubtfulSource, pendingCopiesFor } from './missing.ts';

export interface CopyRequest {
  readonly cluster: string;
  /** An ID, `latest` or a time. Default: the backups and segments that each destination lacks. */
  readonly id: string | undefined;
  readonly sources: readonly Store[];
  readonly destinations: readonly Store[];
  /** Whether the operator has named the destinations. They then also receive backups that are not intended for them. */
  readonly areDestinationsNamed: boolean;
  /** The sources that a suggested command would not read without `--from`. */
  readonly unnamedSources: readonly string[];
  readonly onWarning: (message: string) => void;
}

export interface CopyReport {
  readonly backups: readonly CopyLine[];
  readonly segments: readonly SegmentCopyLine[];
  /** The number of missing backups that were left out, because every copy has a failed check. */
  readonly skipped: number;
}

/** @throws WardenError if a destination is unreachable, or no backup matches the ID */
export async function copyAsRequested(request: CopyRequest, context: JobContext): Promise<CopyReport> {
  const { cluster, id, sources, destinations } = request;
  const wantsMissing = id === undefined;
  const stores = [...new Set([...sources, ...destinations])];
  const listed = await loadCatalog(stores, cluster, context, { except: wantsMissing ? [] : [id] });
  const { catalog, changes } = await readChangesAndBases(stores, listed, context);
  const backups: CopyLine[] = [];
  const segments: SegmentCopyLine[] = [];
  for (const to of destinations) {
    const unreachable = catalog.unreachable.find(({ store }) => store === to.name);
    if (unreachable !== undefined) throw unreachable.error;
    backups.push(...(await copyBackupsTo(to, catalog, request, context)));
    if (!wantsMissing) continue;
    const line = await withHeadroom(context.config, cluster, () => copySegments({ catalog, changes, sources, to }, context));
    if (line !== undefined) segments.push(line);
  }
  const destinationNames = destinations.map(({ name }) => name);
  const skipped = wantsMissing ? missingWithDoubtfulSource(catalog, destinationNames) : [];
  for (const backup of skipped) request.onWarning(doubtfulSourceWarning(backup, request.unnamedSources));
  return { backups, segments, skipped: skipped.length };
}

async function copyBackupsTo(to: Store, catalog: Catalog, request: CopyRequest, context: JobContext): Promise<CopyLine[]> {
  const { cluster, id, sources, areDestinationsNamed } = request;
  const settings = settingsOf(context.config, cluster);
  const pending = settings === undefined ? [] : pendingCopiesFor(catalog, to.name, settings.retention);
  const missing = areDestinationsNamed || settings === undefined ? missingOn(catalog, to.name) : pending;
  const wanted = id === undefined ? missing : [findOnSources(catalog, sources, id)];
  // With --missing --to, the store is meant to have every backup, so none is removed for another.
  const keepsEveryBackup = areDestinationsNamed && id === undefined;
  const mayMakeRoom = new Set(keepsEveryBackup ? [] : pending.map((backup) => backup.id));
  const lines: CopyLine[] = [];
  for (const backup of wanted) {
    const warning = areDestinationsNamed ? foreignClusterWarning(catalog, backup, to.name) : undefined;
    if (warning !== undefined) request.onWarning(warning);
    if (isPresent(backup, to.name)) {
      lines.push({ id: backup.id, from: '', to: to.name, outcome: 'present', bytes: 0 });
      continue;
    }
    const rules = mayMakeRoom.has(backup.id) ? settings : undefined;
    lines.push(await withHeadroom(context.config, cluster, () => tryCopy(backup, sources, to, context, rules)));
  }
  return lines;
}

/** `latest` and times refer to backups on the source stores, not to newer backups on the destination. */
function findOnSources(catalog: Catalog, sources: readonly Store[], id: string): Backup {
  const isExactId = catalog.backups.some((backup) => backup.id === id);
  const names = new Set(sources.map(({ name }) => name));
  const backups = catalog.backups.filter(({ copies }) => copies.some(({ store, data }) => names.has(store) && data === 'present'));
  const searched = isExactId || backups.length === 0 ? catalog : { ...catalog, backups };
  return findBackup(searched, id);
}
