/** Modelled hosts with one etcd member each, a network that can split in two, and one store. */
import type { Claim } from '../../../src/format/claim.ts';
import type { Succession } from '../../../src/format/succession.ts';
import type { PastJoin, PastRebuild } from '../../../src/recover/decide/types.ts';
import type { Random } from '../random.ts';
import { CatalogCache } from './catalog.ts';

export interface Seat {
  readonly name: string;
  readonly learner: boolean;
  /** A recovery has built this member, so the cluster ID is derived from its ID. */
  readonly isFirst?: true;
}

/** A data directory, or a backup. */
export interface Data {
  readonly clusterId: string;
  /** Members that start on empty directories keep the cluster ID, and begin another history. */
  readonly history: number;
  index: number;
  /** The numbers of the acknowledged writes. */
  writes: readonly number[];
  members: readonly Seat[];
  /** Only those that concern its cluster, because the product reads no others. */
  records: readonly Succession[];
}

interface Kept {
  /** The data that the host had at the confirmation. */
  readonly old: Data | undefined;
  earlier: readonly Succession[];
}

export interface ModelRebuild extends PastRebuild, Kept {
  readonly source: Data;
  successions: readonly Succession[];
  /** What the member lists have shown since the confirmation. */
  seen?: readonly Seat[];
}

export type ModelJournal = ModelRebuild | (PastJoin & Kept);

export interface Host {
  readonly name: string;
  isUp: boolean;
  /** An operator keeps it off. */
  isDead: boolean;
  side: number;
  reachesStore: boolean;
  data: Data | undefined;
  aside: Data[];
  /** What its lost disks had. No command can read that. */
  readonly destroyed: Data[];
  /** `recover` keeps the unit stopped. */
  isHeld: boolean;
  /** An operator has stopped the unit, and nothing but `recover` starts it. */
  isStopped: boolean;
  /** It was declared lost while it was reachable, so its old member is never started again. */
  onlyJoins: boolean;
  isPrivate: boolean;
  /** etcd serves clients only after it has had a quorum. */
  hasServed: boolean;
  claim: Claim | undefined;
  journal: ModelJournal | undefined;
  process: Generator<void, void> | undefined;
}

export interface Successor {
  readonly host: Host;
  readonly reachedStore: boolean;
  isEnded: boolean;
  /** Its own recovery was undone, so the undo of a later one does not make it count again. */
  isUndone?: boolean;
  /** Set if an undo has brought it back: the clusters that the undone recovery had built and superseded. */
  readonly undoneRecovery?: { readonly successor: string | undefined; readonly superseded: readonly (string | undefined)[] };
}

export type Limit = 'false declaration' | 'unconnected hosts' | 'unseen members' | 'destroyed writes' | 'omitted members';

export class World {
  readonly random: Random;
  readonly hosts: Host[];
  readonly initial: readonly Seat[];
  readonly store = { backups: [] as Data[], records: [] as Succession[], claims: [] as Claim[], accepted: new Set(['c0 0']) };
  /** By cluster ID: the data that was accepted before its first backup. */
  readonly announced = new Map<string, { writes: Data['writes']; seenBackups: number }>();
  /** By generation: the number of backups at such an acceptance, until an operator accepts it again. */
  readonly seenBackups = new Map<string, number>();
  readonly catalogs = new CatalogCache<Data>();
  readonly acknowledged: number[] = [];
  /** The revisions that screens have named as given up. */
  readonly shown: { readonly data: Data; readonly after: number; readonly until: number }[] = [];
  /** The lost disks of the hosts of which a screen has said that their writes are unknown. */
  readonly doubted = new Set<Data>();
  /** The writes that an operator or a rollback has overwritten since a command last showed its account. */
  readonly overwritten = new Set<number>();
  /** The last restore plan, until its cluster has a backup: its generation, and the hosts that were off and had to stay off. */
  plan: { readonly generation: string; readonly omitted: readonly Host[] } | undefined;
  /** The writes that those hosts have brought into the store meanwhile. */
  readonly besidePlan = new Set<number>();
  /** The limits that this story has met. docs/guides/recovery.md and docs/reference/recovery.md describe them. */
  readonly limits = new Set<Limit>();
  /** Something other than `recover` has begun a new history. */
  isTampered = false;
  /** An operator has worked by hand, which can delete data, and start a second cluster. */
  isManual = false;
  /** The clusters that a recovery has started. */
  readonly successors = new Map<string, Successor>();
  /** The recoveries whose undo has started a member of the first cluster again. */
  readonly undone = new Set<string | undefined>();
  /** The same for the undo of a join with `--lost`, which no store records. */
  readonly undoneByJoiner = new Set<string | undefined>();
  /** The successors of such a recovery, if neither the store nor a member showed its undo. */
  readonly unawareOfUndo = new Set<string>();
  /** By successor: the data of the old members that nothing could show to its recovery. */
  readonly unseenBy = new Map<string, readonly Data[]>();
  /** By recovery: the hosts and clusters in the `--lost` of all its runs. */
  readonly declaredBy = new Map<ModelJournal, readonly string[]>();
  /** The conditions of the guarantee hold: declarations are true, and rivals could reach each other or the store. */
  isCovered = true;
  /** Operators start etcd, and no host has a binary for a private check. So the check and the record follow the start. */
  verifiesInPlace = false;
  readonly trace: string[] = [];
  #counter = 0;

  constructor(random: Random, seats: readonly Seat[]) {
    this.random = random;
    this.initial = seats;
    this.hosts = seats.map(({ name }) => ({
      name,
      isUp: true,
      isDead: false,
      side: 0,
      reachesStore: true,
      data: { clusterId: 'c0', history: 0, index: 1, writes: [], members: seats, records: [] },
      aside: [],
      destroyed: [],
      isHeld: false,
      isStopped: false,
      onlyJoins: false,
      isPrivate: false,
      hasServed: true,
      claim: undefined,
      journal: undefined,
      process: undefined,
    }));
  }

  next(): number {
    return ++this.#counter;
  }

  pick<T>(items: readonly T[]): T | undefined {
    return items.length === 0 ? undefined : items[this.random.below(items.length)];
  }

  chance(percent: number): boolean {
    return this.random.below(100) < percent;
  }

  host(name: string): Host {
    return this.hosts.find((each) => each.name === name)!;
  }

  idOf(backup: Data): string {
    return `backup-${this.store.backups.indexOf(backup)}`;
  }

  note(text: string): void {
    this.trace.push(text);
  }

  /** No command can keep its promises from here on. */
  endGuarantee(limit: Limit): void {
    if (this.isCovered) this.limits.add(limit);
    this.isCovered = false;
  }

  fail(rule: string): never {
    throw new Violation(`${rule}\n${this.trace.join('\n')}`);
  }

  /** Returns the groups of members that have a quorum, each with its most recent member first. */
  quorums(): Host[][] {
    // This runs after every move, so it builds no keys for the groups.
    const groups: Host[][] = [];
    for (const host of this.hosts) {
      if (!isPublic(host)) continue;
      const group = groups.find((each) => arePeers(each[0]!, host));
      if (group === undefined) groups.push([host]);
      else group.splice(group.findLastIndex(({ data }) => data!.index >= host.data!.index) + 1, 0, host);
    }
    return groups.filter(hasMajority).map(listedIn);
  }

  quorumOf(host: Host): Host[] | undefined {
    return this.quorums().find((group) => group.includes(host));
  }

  /** Replicates the data in each quorum, after an optional change. */
  commit(group: readonly Host[], change?: Partial<Data>): void {
    const leader = group[0]!.data!;
    const { index, writes, members, records } = change === undefined ? leader : { ...leader, ...change, index: leader.index + 1 };
    for (const host of group) {
      const data = host.data!;
      data.index = index;
      data.writes = writes;
      data.members = members;
      data.records = records;
      host.hasServed = true;
    }
  }

  powerOff(host: Host): void {
    this.kill(host);
    host.isUp = host.hasServed = false;
  }

  bury(host: Host): void {
    this.powerOff(host);
    host.isDead = true;
  }

  kill(host: Host): void {
    host.process = host.claim = undefined;
  }
}

function arePeers(one: Host, other: Host): boolean {
  return one.side === other.side && one.data!.clusterId === other.data!.clusterId && one.data!.history === other.data!.history;
}

export function hasMajority(group: readonly Host[]): boolean {
  let lead = 0;
  for (const { name, learner } of group[0]!.data!.members) if (!learner) lead += group.some((host) => host.name === name) ? 1 : -1;
  return lead > 0;
}

function listedIn(group: readonly Host[]): Host[] {
  const { members } = group[0]!.data!;
  return group.filter(({ name }) => members.some((seat) => seat.name === name));
}

export class Violation extends Error {}

export function generationOf({ clusterId, history }: Data): string {
  return `${clusterId} ${history}`;
}

export function isPublic({ isUp, data, isHeld, isStopped, isPrivate }: Host): boolean {
  return isUp && data !== undefined && !isHeld && !isStopped && !isPrivate;
}

export function reaches(from: Host, to: Host): boolean {
  return to.isUp && from.side === to.side;
}

export const clientUrlOf = (name: string): string => `https://${name}:2379`;
export const peerUrlOf = (name: string): string => `https://${name}:2380`;
