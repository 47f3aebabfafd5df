/** Finds the member list entries that a replacement involves: the old member, and the new member that replaces it. */
import { hex } from '../../etcd/ids.ts';
import type { Member } from '../../etcd/types.ts';
import { type JoinSettings, joinSettings } from '../join.ts';
import type { ReplaceRecord, ReplaceState } from './types.ts';

export interface Subject {
  readonly old: Member | undefined;
  /** The member that was added in place of the old member. */
  readonly fresh: Member | undefined;
  /** Undefined when unknown. */
  readonly peerUrls: readonly string[] | undefined;
  readonly clientUrls: readonly string[];
  /** The member was a learner, and remains a learner. */
  readonly learner: boolean;
}

/** An older record belongs to a replacement that was finished some other way. */
const MAX_RECORD_AGE_MS = 7 * 24 * 60 * 60_000;

export function validRecord(record: ReplaceRecord | undefined, name: string, clusterId: bigint, nowMs: number): ReplaceRecord | undefined {
  if (record === undefined || record.clusterId !== clusterId || (record.name !== name && hex(record.oldId) !== name)) return undefined;
  return nowMs - Date.parse(record.since) > MAX_RECORD_AGE_MS ? undefined : record;
}

type Known = Pick<ReplaceState, 'name' | 'view' | 'record' | 'peerUrls'>;

export function subjectOf({ name, view: { members }, record, peerUrls }: Known): Subject {
  const addresses = peerUrls ?? record?.peerUrls;
  const unstarted = members.find((member) => member.name === '' && overlaps(member.peerUrls, addresses ?? []));
  if (record !== undefined) {
    const old = members.find(({ id }) => id === record.oldId);
    const fresh = members.find((member) => member.id !== record.oldId && member.name === record.name) ?? unstarted;
    return { old, fresh, peerUrls: addresses, clientUrls: record.clientUrls, learner: record.learner };
  }
  // A member could name itself after the ID of another.
  const listed = members.find(({ id }) => hex(id) === name.toLowerCase()) ?? members.find((member) => member.name === name);
  // --peer-urls is given when the old member has already been removed, so the member that now has these addresses is the new member.
  const fresh = unstarted ?? (peerUrls !== undefined && listed !== undefined && overlaps(listed.peerUrls, peerUrls) ? listed : undefined);
  if (fresh !== undefined)
    return { old: undefined, fresh, peerUrls: peerUrls ?? fresh.peerUrls, clientUrls: fresh.clientUrls, learner: false };
  return {
    old: listed,
    fresh: undefined,
    peerUrls: addresses ?? listed?.peerUrls,
    clientUrls: listed?.clientUrls ?? [],
    learner: listed?.learner ?? false,
  };
}

export function nameOf(state: Known): string {
  const { old, fresh } = subjectOf(state);
  return state.record?.name || old?.name || fresh?.name || state.name;
}

function overlaps(a: readonly string[], b: readonly string[]): boolean {
  return a.some((url) => b.includes(url));
}

/** Returns the settings with which the member will join, if the other members stay as they are. */
export function expectedSettingsOf(state: ReplaceState): JoinSettings | undefined {
  const { old, fresh, peerUrls } = subjectOf(state);
  const name = nameOf(state);
  const others = state.view.members.filter((member) => member !== old && member !== fresh);
  return peerUrls && joinSettings(name, 0n, [...others, { id: 0n, name, peerUrls, clientUrls: [], learner: false }]);
}
