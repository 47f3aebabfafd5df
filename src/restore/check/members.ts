/** Compares the members with the restore record. This module is pure. */
import { hex } from '../../etcd/ids.ts';
import type { ListedMember } from '../../etcd/types.ts';
import type { RestoreRecord } from '../../format/types.ts';
import type { RestoredClusterProbe, ObservedMember } from './probe.ts';
import { pushAll } from '../../util/arrays.ts';
import { memberText } from '../../util/names.ts';

export interface Comparison {
  /** Differences that waiting cannot resolve. */
  readonly different: readonly string[];
  /** Transient conditions, such as a member that is still starting or a leader election. */
  readonly late: readonly string[];
  /** Names and peer URLs that have changed since the restore. They do not affect the data. */
  readonly renamed: readonly string[];
  /** The recorded members that responded, by hexadecimal ID. */
  readonly present: ReadonlyMap<string, ObservedMember>;
}

export function compareMembers(record: RestoreRecord, probe: RestoredClusterProbe, { ignoresNoSpace = false } = {}): Comparison {
  const different: string[] = [];
  const late: string[] = [];
  const renamed: string[] = [];
  const present = new Map<string, ObservedMember>();
  for (const each of probe.observed) {
    const id = hex(each.status.memberId);
    const member = record.members.find((one) => one.id === id);
    if (member === undefined) different.push(`${each.status.endpoint} is member ${id}, which is not in the restore record`);
    else {
      present.set(id, each);
      pushAll(different, memberDifferences(record, member.name, each, ignoresNoSpace));
      pushAll(late, pendingConditions(record, member.name, each));
      pushAll(renamed, renameNotes(record, each.listed ?? []));
    }
  }
  for (const { endpoint, clusterId, memberId, removed } of probe.strays)
    different.push(
      removed
        ? `${endpoint} is member ${hex(memberId)}, which is not in the member list`
        : `${endpoint} belongs to cluster ${hex(clusterId)}, not to ${record.clusterId}, which this restore created: check the --data-dir of that etcd`,
    );
  const missing = record.members.filter(({ id }) => !present.has(id));
  if (missing.length > 0) {
    const why = probe.silent.length === 0 ? 'not reachable through any of the endpoints' : [...new Set(probe.silent)].join('; ');
    late.push(`${missing.map(({ name, id }) => `${name} (${id})`).join(', ')} did not respond: ${why}`);
  }
  const leaders = new Set([...present.values()].map(({ status }) => status.leader).filter((leader) => leader !== 0n));
  if (leaders.size > 1) late.push(`the members report ${leaders.size} different leaders`);
  return { different: [...new Set(different)], late, renamed: [...new Set(renamed)], present };
}

function memberDifferences(record: RestoreRecord, name: string, { status, listed }: ObservedMember, ignoresNoSpace: boolean): string[] {
  const differences: string[] = [];
  if (status.role === 'learner') differences.push(`${name} is a learner, but a restore creates only voters`);
  const alarms = ignoresNoSpace ? status.alarms.filter(({ type }) => type !== 'NOSPACE') : status.alarms;
  for (const { type, memberId } of alarms)
    differences.push(`the ${type} alarm is active${memberId === 0n ? '' : ` for member ${nameOf(record, hex(memberId))}`}`);
  if (status.revision < BigInt(record.revision))
    differences.push(`${memberText(name)} is at revision ${status.revision}, below the restored revision ${record.revision}`);
  return listed === undefined ? differences : [...differences, ...memberListDifferences(record, name, listed)];
}

function memberListDifferences(record: RestoreRecord, reporter: string, listed: readonly ListedMember[]): string[] {
  const differences: string[] = [];
  for (const member of listed) {
    const id = hex(member.id);
    const recorded = record.members.find((one) => one.id === id);
    if (recorded === undefined) differences.push(`${reporter} lists member ${member.name || id}, which is not in the restore record`);
    else if (member.learner) differences.push(`${recorded.name} is listed as a learner`);
  }
  const unlisted = record.members.filter(({ id }) => !listed.some((member) => hex(member.id) === id));
  return [...differences, ...unlisted.map(({ name }) => `${reporter} does not list ${name}`)];
}

/** etcd takes its name from `--name` on every start, and `etcdctl member update` changes the peer URLs. */
function renameNotes(record: RestoreRecord, listed: readonly ListedMember[]): string[] {
  return listed.flatMap((member) => {
    const recorded = record.members.find(({ id }) => id === hex(member.id));
    if (recorded === undefined) return [];
    const { name, peerUrls } = recorded;
    return [
      // A name is empty until the member has been started.
      member.name === name || member.name === ''
        ? []
        : `${name} is now named ${member.name} by its etcd --name flag; it has the data that was restored for ${name}`,
      sameUrls(member.peerUrls, peerUrls)
        ? []
        : `the peer URLs of ${memberText(name)} are now ${member.peerUrls.join(', ')}; the restore set them to ${peerUrls.join(', ')}`,
    ].flat();
  });
}

function pendingConditions(record: RestoreRecord, name: string, { status, listed, failures }: ObservedMember): string[] {
  const late = failures.map((failure) => `${memberText(name)}: ${failure}`);
  if (status.leader === 0n) late.push(`${memberText(name)} has no leader`);
  else if (!record.members.some(({ id }) => id === hex(status.leader)))
    late.push(`${name} follows leader ${hex(status.leader)}, which is not in the restore record`);
  // A member publishes its client URLs once it is ready to serve clients.
  const unpublished = (listed ?? []).filter((member) => member.clientUrls.length === 0 || member.name === '');
  pushAll(
    late,
    unpublished.map((member) => `${nameOf(record, hex(member.id))} has not published its client URLs to ${name} yet`),
  );
  return late;
}

export function nameOf(record: RestoreRecord, id: string): string {
  return record.members.find((one) => one.id === id)?.name ?? id;
}

function sameUrls(a: readonly string[], b: readonly string[]): boolean {
  return a.toSorted().join(' ') === b.toSorted().join(' ');
}
