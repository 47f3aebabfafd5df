import { hex } from '../ids.ts';
import type { ClusterView, ListedMember, MemberError, MemberStatus, Stray } from '../types.ts';

/** The host refuses connections, so etcd is not running. A hung etcd accepts or drops them. */
export function isStopped(error: MemberError | undefined): boolean {
  return error?.connection === 'refused';
}

/** Whether the dial timeout expired. */
export function isDialTimeout(error: MemberError): boolean {
  return error.connection === 'dial-timeout';
}

export interface Absent {
  readonly endpoint: string;
  readonly name: string | undefined;
  readonly error: string;
  /** Set if a foreign member responds at the endpoint. */
  readonly stray?: Stray;
}

/** Omits members that cannot be queried from this host, because those are usually healthy. */
export function absentOf({ clusterId, members, silent, strays }: ClusterView): Absent[] {
  return [
    ...members.flatMap(({ reachable, askedAt: probedAt, name, error }) =>
      reachable || probedAt === undefined ? [] : [{ endpoint: probedAt, name: name || undefined, error: error?.message ?? 'no response' }],
    ),
    ...silent.map(({ endpoint, error }) => ({ endpoint, name: undefined, error: error.message })),
    ...strays.map((stray) => ({ endpoint: stray.endpoint, name: stray.advertisedBy, error: strayText(stray, clusterId), stray })),
  ];
}

function strayText({ clusterId, memberId, removed }: Stray, own: bigint): string {
  if (removed) return `member ${hex(memberId)} responds there, but is not in the member list`;
  return clusterId === own
    ? 'a separate cluster with the same cluster ID responds there'
    : `a member of a different cluster responds there (${hex(clusterId)}, not ${hex(own)})`;
}

/** Returns the notes for the operator: absent members, stray endpoints and the notes of the probe. */
export function notesOf(view: ClusterView): string[] {
  const absent = absentOf(view).map(({ endpoint, name, error, stray }) =>
    stray === undefined
      ? `${name ?? endpoint} does not respond: ${error}`
      : `ignoring ${endpoint}${name === undefined ? '' : `, advertised by ${name}`}: ${error}`,
  );
  return [...absent, ...view.notes];
}

export function statusesOf({ members }: Pick<ClusterView, 'members'>): MemberStatus[] {
  return members.flatMap(({ status }) => status ?? []);
}

/** Returns the member's name, or its ID if it has no name yet. */
export function labelOf({ id, name }: Pick<ListedMember, 'id' | 'name'>): string {
  return name || hex(id);
}

/** Finds a member name that differs only in letter case. Fuzzier matching would confuse m1 and m2. */
export function nameInOtherCase(members: readonly Pick<ListedMember, 'name'>[], given: string): string | undefined {
  return members.find(({ name }) => name !== '' && name.toLowerCase() === given.toLowerCase())?.name;
}
