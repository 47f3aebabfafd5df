import { hex } from './ids.ts';
import type { ClusterView, ListedMember, MemberError, MemberStatus, Stray } from './types.ts';

/** The machine refuses connections, so no etcd runs. A frozen one accepts them or swallows them. */
export function isStopped(error: MemberError | undefined): boolean {
  return error?.connection === 'refused';
}

/** The time limit for connections has passed. */
export function isLateConnection(error: MemberError): boolean {
  return error.connection === 'dial-timeout';
}

export interface Absent {
  readonly endpoint: string;
  readonly name: string | undefined;
  readonly error: string;
  /** Another etcd answers there. */
  readonly stray?: Stray;
}

/** Without members that cannot be asked from here, because most of those are well. */
export function absentOf({ clusterId, members, silent, strays }: ClusterView): Absent[] {
  return [
    ...members.flatMap(({ reachable, askedAt, name, error }) =>
      reachable || askedAt === undefined ? [] : [{ endpoint: askedAt, name: name || undefined, error: error?.message ?? 'no answer' }],
    ),
    ...silent.map(({ endpoint, error }) => ({ endpoint, name: undefined, error: error.message })),
    ...strays.map((stray) => ({ endpoint: stray.endpoint, name: stray.advertisedBy, error: strayText(stray, clusterId), stray })),
  ];
}

function strayText({ clusterId, memberId, removed }: Stray, own: bigint): string {
  if (removed) return `member ${hex(memberId)} answers there, but is not in the member list`;
  return clusterId === own
    ? 'another etcd with the same cluster id answers there'
    : `a member of another cluster answers there (${hex(clusterId)}, not ${hex(own)})`;
}

/** Everything that people should know, except the members that answer. */
export function remarksOf(view: ClusterView): string[] {
  const absent = absentOf(view).map(({ endpoint, name, error, stray }) =>
    stray === undefined
      ? `${name ?? endpoint} does not answer: ${error}`
      : `ignoring ${endpoint}${name === undefined ? '' : `, which ${name} advertises`}: ${error}`,
  );
  return [...absent, ...view.notes];
}

export function statusesOf({ members }: Pick<ClusterView, 'members'>): MemberStatus[] {
  return members.flatMap(({ status }) => status ?? []);
}

/** The name, or the id of a member that has none yet. */
export function labelOf({ id, name }: Pick<ListedMember, 'id' | 'name'>): string {
  return name || hex(id);
}

/** The name of a member that is written in another letter case. More tolerance would confuse m1 and m2. */
export function nameInOtherCase(members: readonly Pick<ListedMember, 'name'>[], given: string): string | undefined {
  return members.find(({ name }) => name !== '' && name.toLowerCase() === given.toLowerCase())?.name;
}
