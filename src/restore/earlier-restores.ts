/**
 * Detects whether the cluster that a restore creates has already run. The same command always produces the same IDs, so
 * that several hosts form one cluster. But a forgotten member of the earlier restore would also join, with a different
 * history. Pure.
 */
import { restoreRecordsIn } from '../catalog/generations/announcements.ts';
import { successionsOf } from '../catalog/generations/successions.ts';
import type { Catalog } from '../catalog/types.ts';
import { refused, WardenError } from '../errors.ts';
import { DEFAULT_REVISION_BUMP } from './build/database/revision-bump.ts';

export interface EarlierRestoreOptions {
  /** The ID of the cluster that this restore creates, in hex. */
  readonly clusterId: string;
  readonly attempt: number;
  /** A member of the same cluster is responding, so this restore adds the next host. */
  readonly running: boolean;
  /** The user chose the token, and therefore the cluster ID. */
  readonly tokenGiven: boolean;
  /** With it, another attempt would start at the same revision, and be refused. */
  readonly isDefaultBump?: boolean;
  readonly now: Date;
}

/** Hosts are restored one after another. Within this window, an identical restore is assumed to be for another host. */
const SAME_RESTORE_WINDOW_MS = 3_600_000;

export function findEarlierRestore(
  { backups, facts, everyRestore = facts }: Pick<Catalog, 'backups' | 'facts' | 'everyRestore'>,
  { clusterId, attempt, running, tokenGiven, isDefaultBump, now }: EarlierRestoreOptions,
): { readonly refusal?: WardenError; readonly notes: readonly string[] } {
  if (running || tokenGiven) return { notes: [] };
  const flag = isDefaultBump === true ? `--bump-revision ${2n * DEFAULT_REVISION_BUMP}` : `--attempt ${attempt + 1}`;
  const hint = `use ${flag} on every host, so that \`restore\` creates a cluster with different IDs`;
  const evidence = evidenceOfRun({ backups, facts }, clusterId);
  if (evidence !== undefined) {
    const message = `this restore creates cluster ${clusterId}, which has already run: ${evidence}`;
    return { notes: [], refusal: refused(message, hint) };
  }
  const same = restoreRecordsIn(everyRestore).filter((record) => record.clusterId === clusterId);
  const [first] = same.map(({ time }) => time).toSorted();
  if (first === undefined || now.getTime() - Date.parse(first) < SAME_RESTORE_WINDOW_MS) return { notes: [] };
  return { notes: [`the same restore was run at ${first}. If a member of that cluster was ever started, ${hint}`] };
}

/** Returns what shows in the stores that a cluster has run. The backups of a superseded cluster would not even count. */
export function evidenceOfRun(catalog: Pick<Catalog, 'backups' | 'facts'>, clusterId: string): string | undefined {
  const backup = catalog.backups.findLast(({ manifest }) => manifest.clusterId === clusterId);
  if (backup !== undefined) return `${backup.id} is a backup of it`;
  const recovery = successionsOf(catalog).findLast(({ predecessor }) => predecessor === clusterId);
  return recovery && `a recovery replaced it at ${recovery.time}`;
}
