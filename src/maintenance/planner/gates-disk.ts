/**
 * A defragmentation writes a second copy of the database next to the first. If the disk fills up, the copy can stay
 * behind, and etcd can no longer write its WAL.
 */
import { memberArgument, memberText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { formatBytes } from '../../util/units.ts';
import { checkOf, refusedCheck, type RuleCheck } from './check.ts';
import { hasNoHistory, storedBytesOf } from './live-data.ts';
import type { ClusterState, MemberState } from './types.ts';
import { isConfirmed, type View } from './view.ts';

/** The copy can be larger than the bytes in use, because etcd fills its pages to 90 % at most. */
const COPY_FACTOR = 1.1;
const SPARE_BYTES = 1024 * 1024;

export function diskSpace(member: MemberState, { state }: View): RuleCheck {
  const { name, disk } = member;
  if (disk === undefined)
    return checkOf('disk-space', 'unchecked', `the disk of ${memberText(name)} cannot be seen from here`, { member: name });
  const neededBytes = Math.ceil((disk.copyBytes ?? copyBytesOf(member, state)) * COPY_FACTOR) + SPARE_BYTES;
  const message = `${memberText(name)} has ${formatBytes(disk.freeBytes)} free on its disk, and the copy of its database needs ${formatBytes(neededBytes)}`;
  if (disk.freeBytes >= neededBytes) return checkOf('disk-space', 'passed', message, { member: name });
  const copies = disk.copies.map((copy) => `member/snap/${copy}`).join(', ');
  const leftover = copies === '' ? '' : `. While no defragmentation runs, you can delete ${copies} in its data directory`;
  const hint = `free ${formatBytes(neededBytes - disk.freeBytes)} on the disk of ${memberText(name)}, or enlarge it; never delete WAL files${leftover}`;
  return refusedCheck('disk-space', message, { member: name, hint });
}

/** A member can overreport its bytes in use. Without history, the live keys give an upper limit. */
function copyBytesOf({ dbSizeInUse }: MemberState, state: ClusterState): number {
  const { live } = state;
  return live?.whole === true && hasNoHistory(state) ? Math.min(dbSizeInUse, 2 * storedBytesOf(live)) : dbSizeInUse;
}

/** The other members usually have the same kind of disk, so one failure pauses the automatic defragmentation of all. */
export function diskFilled(view: View): readonly RuleCheck[] {
  const { state, members, request, noSpace } = view;
  const { ended, defrags } = state.past;
  const member = members.find(({ id }) => id === ended?.member);
  if (ended === undefined || member === undefined || (defrags[member.id]?.atMs ?? -Infinity) > ended.atMs) return [];
  // A member that has exited for an unknown reason is covered by `member-down` until it is back.
  if (member.disk !== undefined || (ended.file === undefined && !member.reachable)) return [];
  const { name } = member;
  const file = ended.file ?? 'member/snap/db.tmp.*';
  const what =
    ended.file === undefined
      ? `${memberText(name)} exited during its last defragmentation`
      : `the last defragmentation filled the disk of ${memberText(name)}`;
  const message = `${what}, and may have left ${file} behind`;
  if (request.kind !== 'routine') return [checkOf('disk-filled', isConfirmed(view) ? 'overridden' : 'warned', message, { member: name })];
  const args = noSpace.length > 0 ? ['--all', '--yes', '--no-coordinate'] : ['--member', memberArgument(name, member.id), '--yes'];
  const room = `make room for ${formatBytes(Math.max(SPARE_BYTES, member.dbSizeInUse * COPY_FACTOR))} or more`;
  const hint = `on the host of ${memberText(name)}, delete that file if it exists, and ${room}. Then run \`${command('etcd-warden', 'defrag', ...args)}\``;
  return [refusedCheck('disk-filled', `${message}; automatic defragmentation is paused`, { member: name, hint })];
}
