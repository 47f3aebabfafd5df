import { memberArgument, nameText } from '../../util/names.ts';
import { hex } from '../ids.ts';
import type { ClusterView, ListedMember, MemberError, MemberStatus, Stray } from '../types.ts';
import { isUnknown, reachHint, unknownText } from './presence.ts';

/** The host refuses connections, so etcd is not running. A hung etcd accepts or drops them. */
export function isStopped(error: MemberError | undefined): boolean {
  return error?.connection === 'refused';
}

const UNRESPONSIVE_CODES: ReadonlySet<string> = new Set(['timeout', 'request-timed-out', 'unreachable']);

/** The etcd process may be running but hung. A command that only starts it would then do nothing. */
export function mayBeHung(error: MemberError | undefined): boolean {
  return error !== undefined && UNRESPONSIVE_CODES.has(error.code) && !isStopped(error);
}

export interface Absent {
  readonly endpoint: string;
  readonly name: string | undefined;
  readonly error: string;
  /** Set if a foreign member responds at the endpoint. */
  readonly stray?: Stray;
  /** Set if the member may be healthy: the option that makes it reachable. */
  readonly hint?: string;
}

/** Omits members that were not queried, unless their peers report them as down. */
export function absentOf({ clusterId, members, silent, strays }: ClusterView): Absent[] {
  return [
    ...members.flatMap((member): Absent[] => {
      const { reachable, askedAt, name, error, presence, clientUrls } = member;
      const isDown = presence === 'disconnected' && !strays.some(({ advertisedBy }) => advertisedBy === labelOf(member));
      const endpoint = askedAt ?? (isDown ? clientUrls[0] : undefined);
      if (reachable || endpoint === undefined) return [];
      const absent = { endpoint, name: name || undefined, error: error?.message ?? 'no response' };
      return [isUnknown(member, { strays }) ? { ...absent, error: unknownText(member), hint: reachHint(member) } : absent];
    }),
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
  const absent = absentOf(view);
  const lines = absent.map(({ endpoint, name, error, stray, hint }) =>
    stray === undefined
      ? `${name ?? endpoint} ${hint === undefined ? `does not respond: ${error}` : error}`
      : `ignoring ${endpoint}${name === undefined ? '' : `, advertised by ${name}`}: ${error}`,
  );
  // Without a note, the member was not queried because discovery is off.
  const unknown = view.members.filter((member) => isUnknown(member, view) && (member.askedAt !== undefined || view.notes.length > 0));
  return [...lines, ...view.notes, ...new Set(unknown.map(reachHint))];
}

/** Whether all members respond, but no configured endpoint does, as after the loss of a load balancer. */
export function hasOnlyDeadEndpoints({ fallback, members }: ClusterView): boolean {
  return fallback !== undefined && members.every(({ started, reachable }) => reachable || !started);
}

export function statusesOf({ members }: Pick<ClusterView, 'members'>): MemberStatus[] {
  return members.flatMap(({ status }) => status ?? []);
}

/** Returns the member's name, or its ID if it has no name yet. */
export function labelOf({ id, name }: Pick<ListedMember, 'id' | 'name'>): string {
  return nameText(name) || hex(id);
}

/** Returns the name or the ID that selects this member in a printed command. */
export function argumentOf({ id, name }: Pick<ListedMember, 'id' | 'name'>): string {
  return memberArgument(name, hex(id));
}

/** Finds a member name that differs only in letter case. Fuzzier matching would confuse m1 and m2. */
export function nameInOtherCase(members: readonly Pick<ListedMember, 'name'>[], given: string): string | undefined {
  return members.find(({ name }) => name !== '' && name.toLowerCase() === given.toLowerCase())?.name;
}
