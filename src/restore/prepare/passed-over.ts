/** Names what the stores have beyond the data of a restore. The choice of `latest` explains the backups that it skips itself. Pure. */
import { defectOf, isEligible } from '../../catalog/eligible.ts';
import { idOfManifest } from '../../catalog/find.ts';
import { type Catalog, isImported } from '../../catalog/types.ts';
import { timeOfId } from '../../format/ids.ts';
import type { ChosenRecoveryPoint } from '../changes/recovery-point-choice.ts';

type Choice = Pick<ChosenRecoveryPoint, 'backup' | 'skipped' | 'laterPoint'>;

export function passedOverNotes(catalog: Catalog, choice: Choice): string[] {
  return [...backupNotes(catalog, choice), ...changeLogNotes(choice), ...unreadableNotes(catalog, choice)];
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

function unreadableNotes({ backups, anomalies }: Catalog, { backup }: Choice): string[] {
  const unreadable = anomalies.filter(({ kind }) => kind === 'newer-schema' || kind === 'unreadable-manifest');
  const ids = unreadable.flatMap(({ key }) => idOfManifest(key) ?? []);
  const newest = ids
    .filter((id) => timeOfId(id)! > backup.timeMs && backups.every((each) => each.id !== id))
    .sort()
    .at(-1);
  return newest === undefined ? [] : [`${newest} is newer, but its manifest cannot be read: \`etcd-warden list\` shows why`];
}
