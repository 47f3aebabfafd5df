/** Warns of a member's disk that is about to stop etcd. A disk that is merely well used is no finding. Pure. */
import { WAL_FILE_BYTES } from '../data-dir/wal.ts';
import { peakWalBytesOf, smallerWalFlagsOf } from '../platform/wal-retention.ts';
import { memberText } from '../util/names.ts';
import { count } from '../util/words.ts';
import { formatBytes } from '../util/units.ts';
import type { Finding } from './types.ts';
import type { MemberDisk } from './disks.ts';

/** When a WAL file is full, etcd preallocates another. It exits one file after that has failed. */
const NEXT_WAL_BYTES = 2 * WAL_FILE_BYTES;
/** For the next WAL files and a raft snapshot. */
const MIN_FREE_INODES = 8;
/** A disk is nearly full below both. Our own backups leave more, and so does a kubelet. */
const NEARLY_FULL = { share: 0.04, bytes: 512 * 2 ** 20 };

const MAKE_ROOM = 'free up space on the disk, or enlarge it';
const KEEP_WAL = 'never delete WAL files';

interface Danger {
  readonly code: 'member-disk-low' | 'member-disk-filling';
  /** Continues the sentence about the disk. */
  readonly reason: string;
}

export function evaluateDisks(disks: readonly MemberDisk[]): Finding[] {
  return disks.flatMap((disk): Finding[] => {
    const danger = dangerOf(disk);
    if (danger === undefined) return [];
    const notes = [...leftoverNotesOf(disk), ...notesOf(disk)];
    const step = { title: MAKE_ROOM, why: 'etcd exits when its disk is full', where: disk.member, commands: [], notes, decision: true };
    const remedy = [MAKE_ROOM, ...notes].map((text) => `${text[0]!.toUpperCase()}${text.slice(1)}.`).join(' ');
    return [{ code: danger.code, subject: disk.member, measured: `${describeDisk(disk)}${danger.reason}`, remedy, steps: [step] }];
  });
}

function dangerOf({ freeBytes, capacityBytes = 0, freeInodes = Infinity, holdsWal, wal, retention }: MemberDisk): Danger | undefined {
  if (freeInodes < MIN_FREE_INODES)
    return { code: holdsWal ? 'member-disk-low' : 'member-disk-filling', reason: `; only ${freeInodes} inodes are left` };
  if (holdsWal && freeBytes < NEXT_WAL_BYTES)
    return { code: 'member-disk-low', reason: `; the next two WAL files need ${formatBytes(NEXT_WAL_BYTES)}` };

  // A burst of large writes predicts a huge WAL, so the forecast counts only once the WAL has taken half of its room.
  const hasTakenHalf = wal !== undefined && wal.bytes > freeBytes;
  const peakBytes = hasTakenHalf ? peakWalBytesOf(wal, retention) : 0;
  if (hasTakenHalf && peakBytes > wal.bytes + freeBytes) {
    const growth = `with writes like the recent ones, the WAL grows to ${formatBytes(peakBytes)} before etcd purges it`;
    return { code: 'member-disk-filling', reason: `; ${Number.isFinite(peakBytes) ? growth : 'with --max-wals=0, etcd never purges it'}` };
  }
  const isNearlyFull = freeBytes < Math.min(NEARLY_FULL.share * capacityBytes, NEARLY_FULL.bytes);
  return isNearlyFull ? { code: 'member-disk-filling', reason: '' } : undefined;
}

function describeDisk({ member = 'etcd', path, freeBytes, capacityBytes, wal }: MemberDisk): string {
  const where = path === undefined ? '' : ` (${path})`;
  const capacity = capacityBytes === undefined ? '' : ` of ${formatBytes(capacityBytes)}`;
  const walSize = wal === undefined ? '' : `, and the WAL takes ${formatBytes(wal.bytes)}`;
  return `the disk of ${memberText(member)}${where} has ${formatBytes(freeBytes)}${capacity} free${walSize}`;
}

function leftoverNotesOf({ leftovers }: MemberDisk): string[] {
  if (leftovers === undefined) return [];
  const left = `${count(leftovers.count, 'temporary file')} of ${formatBytes(leftovers.bytes)}`;
  return [`interrupted operations have left ${left} in member/snap: delete those named tmp* or db.tmp* that are older than an hour`];
}

function notesOf({ freeBytes, capacityBytes = 0, holdsWal, wal, retention }: MemberDisk): string[] {
  if (!holdsWal) return [];
  if (wal === undefined) return ["if the WAL fills it, lower etcd's --snapshot-count", KEEP_WAL];
  const flags = smallerWalFlagsOf({ wal, freeBytes, capacityBytes }, retention);
  return flags.length === 0 ? [KEEP_WAL] : [`to keep the WAL smaller, restart etcd with ${flags.join(' ')}`, KEEP_WAL];
}
