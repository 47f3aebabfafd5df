/** Words what this process cannot see of the etcd on its host, and what is not protected because of that. Pure. */
import type { Launch } from '../../platform/instances/types.ts';
import { RECORD_COMMAND } from '../../platform/record/record.ts';
import { memberText } from '../../util/names.ts';
import type { MemberDisk } from './types.ts';

const REMEDY = `run \`${RECORD_COMMAND}\` as root`;

export function unidentifiedGapOf(label: string, hasDisk: boolean): string {
  const disk = hasDisk ? '' : 'its disk is not guarded, and ';
  return `this user cannot read the settings of ${label}, so ${disk}its history retention is unknown: ${REMEDY}`;
}

export function settingsGapsOf(member: string, { complete, isRecorded, changedFile }: Launch): string[] {
  if (changedFile !== undefined)
    return [
      `${changedFile} has changed, and this user cannot read it, so the recorded settings of ${memberText(member)} still count: ${REMEDY}`,
    ];
  if (complete || isRecorded === true) return [];
  return [`this user cannot read all settings of ${memberText(member)}, such as its WAL directory and its history retention: ${REMEDY}`];
}

/** @param path undefined if the data directory is unknown */
export function hiddenDiskGapOf(member: string, path: string | undefined, origin: 'detected' | 'configured'): string {
  const remedy =
    origin === 'detected' ? `${REMEDY}, and restart the service` : 'check that this directory is mounted, and that this user can reach it';
  const where = path === undefined ? '' : ` (${path})`;
  return `this user cannot see the disk of ${memberText(member)}${where}, so its free space is not guarded: ${remedy} (docs/reference/systemd.md#what-the-service-can-see)`;
}

/** These are no gaps, because the operator has nothing to fix: they hold for every remote client, and for every service. */
export function diskLimitsOf(disks: readonly MemberDisk[]): string[] {
  if (disks.length === 0) return ['no disk measured'];
  return disks.some(({ holdsWal, wal }) => holdsWal && wal === undefined) ? ['WAL size not measured'] : [];
}

export function failedDiskGapOf(member: string, path: string): string {
  return `the disk of ${memberText(member)} (${path}) does not respond, so its free space is unknown: check the kernel log`;
}
