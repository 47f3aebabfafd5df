/** Finds the newest data that the stores have of one history. Pure. */
import { newestFor } from '../catalog/choice.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import { coverage, type Segment } from './segments/segments.ts';

export interface NewestPoint {
  readonly backupId: string;
  readonly revision: string;
  /** The arguments of `recover` and `restore` that name it. */
  readonly args: readonly string[];
}

/** The cluster may be superseded. */
export function newestBackupOf({ backups }: Pick<Catalog, 'backups'>, clusterId: string): Backup | undefined {
  return newestFor('cluster-data', backups, ({ manifest }) => manifest.clusterId === clusterId);
}

/** Returns this backup with all of the change log that continues it. */
export function newestPointAfter({ id, generationId, manifest }: Backup, segments: readonly Segment[]): NewestPoint {
  const own = BigInt(manifest.revision);
  const ranges = coverage(segments.filter((segment) => segment.generationId === generationId));
  const continuing = ranges.find(({ first, last }) => first <= own + 1n && last > own);
  if (continuing === undefined) return { backupId: id, revision: manifest.revision, args: [id] };
  const revision = String(continuing.last);
  return { backupId: id, revision, args: [id, '--revision', revision] };
}
