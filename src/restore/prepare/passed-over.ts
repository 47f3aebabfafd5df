/** Names what the stores have beyond the data of a restore. The choice of `latest` explains the backups that it skips itself. Pure. */
import { defectOf, isEligible } from '../../catalog/choice.ts';
import { type Anomaly, type Catalog, isImported } from '../../catalog/types.ts';
import { timeOfId } from '../../format/ids.ts';
import { parseKey } from '../../format/object-keys.ts';
import type { Store } from '../../store/types.ts';
import { command } from '../../util/quote.ts';
import type { ChosenRecoveryPoint } from '../changes/recovery-point-choice.ts';

type Choice = Pick<ChosenRecoveryPoint, 'backup' | 'skipped' | 'laterPoint'>;

export function passedOverNotes(catalog: Catalog, choice: Choice): string[] {
  return [...backupNotes(catalog, choice), ...changeLogNotes(choice)];
}

/** Names the newest of each kind: good, imported, and flawed. */
function backupNotes({ backups }: Catalog, { backup, skipped }: Choice): string[] {
  const later = backups.slice(backups.findIndex(({ id }) => id === backup.id) + 1);
  const unnamed = later.filter(({ id, undated }) => undated !== true && !skipped.includes(id));
  const good = unnamed.findLast(isEligible);
  const imported = unnamed.findLast(isImported);
  const flawed = unnamed.findLast((each) => !isEligible(each) && !isImported(each));

  const notes = [imported, flawed].flatMap((each) => (each === undefined ? [] : `${each.id} is newer, but ${defectOf(each)}`));
  if (good === undefined) return notes;
  return [`a newer backup exists: ${good.id} (${good.manifest.time}, revision ${good.manifest.revision})`, ...notes];
}

function changeLogNotes({ backup, laterPoint }: Choice): string[] {
  if (laterPoint === undefined) return [];
  return [`the change log continues ${backup.id} up to revision ${laterPoint}: to include it, add --revision ${laterPoint}`];
}

/** For a member's data: names the newest backup that was taken after its last write, but cannot be chosen. */
export function flawedBackupNotes({ backups }: Catalog, writtenMs: number): string[] {
  const flawed = backups.findLast((each) => each.timeMs > writtenMs && !isImported(each) && !isEligible(each));
  return flawed === undefined ? [] : [`${flawed.id} is newer, but ${defectOf(flawed)}`];
}

interface Listing {
  readonly catalog: Catalog | undefined;
  readonly stores: readonly Pick<Store, 'name' | 'location'>[];
}

/** Why a snapshot is in a store, but not among its backups. */
const UNLISTED_REASONS: Partial<Record<Anomaly['kind'], string>> = {
  'data-without-manifest': 'it has no manifest, as after an interrupted backup or copy',
  'unreadable-manifest': 'its manifest cannot be read',
  'manifest-of-another-cluster': 'its manifest names another cluster',
  'newer-schema': 'only a newer etcd-warden can read its manifest',
};

/**
 * Names the newest snapshot that has no usable manifest. It is never chosen, because nothing shows that it is intact.
 * @param afterMs the time of the data that is restored; undefined if there is none
 */
export function unlistedWarnings({ catalog, stores }: Listing, afterMs: number | undefined): string[] {
  if (catalog === undefined) return [];
  const listed = new Set(catalog.backups.map(({ id }) => id));
  const unlisted = catalog.anomalies.flatMap(({ kind, key }) => {
    const [reason, id] = [UNLISTED_REASONS[kind], idOfObject(key)];
    if (reason === undefined || id === undefined || listed.has(id)) return [];
    return timeOfId(id)! > (afterMs ?? 0) ? [{ id, reason }] : [];
  });
  const newest = unlisted.toSorted((a, b) => a.id.localeCompare(b.id)).at(-1);
  if (newest === undefined) return [];

  const { id, reason } = newest;
  const fact = `${id} is ${afterMs === undefined ? 'in the store' : 'newer'}, but ${reason}`;
  const data = catalog.leftovers.find(({ key }) => parseKey(key)?.type === 'data' && idOfObject(key) === id);
  const location = stores.find(({ name }) => name === data?.store)?.location;
  if (data === undefined || location === undefined) return [`${fact}: \`etcd-warden list\` shows more`];
  const unsigned = catalog.trust === undefined ? '' : ' No signature shows that it is yours.';
  const verify = command('etcd-warden', 'verify', `${location}/${data.key}`);
  return [`${fact}.${unsigned} Check it with \`${verify}\`. If it is intact, restore that file instead`];
}

function idOfObject(key: string): string | undefined {
  const parsed = parseKey(key);
  return parsed?.type === 'manifest' || parsed?.type === 'data' ? parsed.id : undefined;
}
