/** Derives the members and the next step of a replacement solely from observed state, so that an interrupted run resumes. */
import { isHealthy, MAX_LAG, successorIn } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { Member } from '../../etcd/types.ts';
import { type JoinSettings, joinSettings } from '../join.ts';
import { chooseJoinRole, type JoinRole } from '../rules.ts';
import type { ReplaceRecord, ReplaceState, Step } from './types.ts';

/** @returns undefined when the cluster has no such member, and its peer URLs are unknown */
export function nextStep(state: ReplaceState): Step | undefined {
  const subject = subjectOf(state);
  const { old, fresh, peerUrls } = subject;
  if (old !== undefined) {
    // As long as the old member is listed, it counts toward quorum.
    const to = state.view.leader === old.id ? successorIn(state.view, old) : undefined;
    return to === undefined ? { kind: 'remove', member: old } : { kind: 'move-leader', from: old, to };
  }
  if (fresh === undefined) return peerUrls === undefined ? undefined : stepBeforeAddition(peerUrls, subject, state);
  if (!fresh.started) return stepBeforeStart(fresh, subject, state);
  if (!fresh.reachable || fresh.lag === undefined || fresh.lag > MAX_LAG || !isHealthy(fresh)) return { kind: 'catch-up', member: fresh };
  if (fresh.learner && !subject.learner) return { kind: 'promote', member: fresh };
  return { kind: state.checked ? 'done' : 'check', member: fresh };
}

export function joinRoleOf({ view }: Pick<ReplaceState, 'view'>, { old, fresh, learner }: Subject): JoinRole {
  if (learner) return { as: 'learner', why: 'it was a learner', warning: undefined };
  return chooseJoinRole(view.members.filter((member) => member !== old && member !== fresh));
}

/** A new member counts as soon as it is added, so the old process must be stopped and the old data moved aside first. */
function stepBeforeAddition(peerUrls: readonly string[], subject: Subject, state: ReplaceState): Step {
  const { process, data, dataMoved } = state;
  if (isRunning(state)) return { kind: 'stop' };
  if (data?.data === 'present') return { kind: 'move-data' };
  // The data is on another host, where only the operator can inspect it.
  if (data === undefined && !dataMoved) return { kind: process.peerPort === 'open' ? 'stop' : 'move-data' };
  return { kind: 'add', peerUrls, as: joinRoleOf(state, subject).as };
}

function stepBeforeStart(fresh: Member, { clientUrls }: Subject, state: ReplaceState): Step {
  const { data, view } = state;
  if (data?.data === 'present' && !belongsTo(fresh, state)) return { kind: isRunning(state) ? 'stop' : 'move-data' };
  // The member was started with old data, or as a new cluster.
  const startedAsNewCluster = view.strays.some(({ endpoint }) => clientUrls.includes(endpoint));
  return data === undefined && startedAsNewCluster ? { kind: 'stop', startedAsNewCluster } : { kind: 'start', member: fresh };
}

function belongsTo(fresh: Member, { data, view, process }: ReplaceState): boolean {
  const identity = data?.identity;
  // A process that has just started may not have written the first record yet. In another container, only its port shows it.
  if (identity?.kind !== 'known') return data?.usedBy !== undefined || (process.managed === 'running' && process.peerPort === 'open');
  return identity.memberId === fresh.id && identity.clusterId === view.clusterId;
}

export function isRunning({ process, data }: ReplaceState): boolean {
  return process.managed === 'running' || data?.usedBy !== undefined || (data !== undefined && process.peerPort === 'open');
}

// Finds the member list entries that a replacement involves: the old member, and the new member that replaces it.

export interface Subject {
  readonly old: Member | undefined;
  /** The member that was added in place of the old member. */
  readonly fresh: Member | undefined;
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
