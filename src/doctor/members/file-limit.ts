/** Warns of a member that will soon reach its limit of open files. Pure. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { Condition, MembersObservation } from './types.ts';

/** etcd keeps this many file descriptors for itself, and accepts no client connection beyond the rest (embed/etcd.go). */
const RESERVED_FILES = 150;
const NEAR_FRACTION = 0.8;

export function nearLimits({ view, samples }: MembersObservation): Condition[] {
  return view.members.flatMap((member): Condition[] => {
    const { openFiles = 0, maxFiles = Infinity } = samples.get(hex(member.id)) ?? {};
    if (openFiles < NEAR_FRACTION * (maxFiles - RESERVED_FILES)) return [];
    const subject = labelOf(member);
    const measured = `${subject} has ${openFiles} open files and connections. With its limit of ${maxFiles}, it accepts ${maxFiles - RESERVED_FILES} client connections`;
    return [{ key: `files ${hex(member.id)}`, graceMs: 0, finding: { code: 'file-limit-near', subject, measured } }];
  });
}
