/** The history in one member's log: its successive leaders, and the signs of trouble before each change. */
import { PeerTls } from '../../etcd/log/diagnosis.ts';
import type { LogEvent, OtherCluster, Settings } from '../../etcd/log/events.ts';
import { Exits } from '../../etcd/log/exits.ts';
import type { Election, Elections, Signs } from './elections.ts';

/** Older signs are unrelated to an election. This is twice etcd's usual delay before it reports a lost connection. */
const SIGN_WINDOW_BEFORE_MS = 15_000;
/** A paused member reports the pause only after it has noticed the new leader, and a stopping member closes its connections last. */
const SIGN_WINDOW_AFTER_MS = 5_000;

/** `EOF` and refused or reset connections mean that no process holds the other end any more. */
const CONNECTION_CLOSED = /EOF|connection refused|connection reset|broken pipe/;

/** How often this member exchanged requests with members of a different cluster. */
export interface ForeignContacts {
  times: number;
  lastMs: number | undefined;
  /** Members of this cluster at whose addresses the other cluster responds. */
  readonly peers: Set<string>;
  /** Members of the other cluster. Empty if the log does not name them. */
  readonly callers: Set<string>;
}

/** A period in which this member had no leader, as far as the log shows. */
export interface Leaderless {
  /** Empty if the log does not show the previous leader. */
  readonly from: string;
  readonly sinceMs: number;
  readonly untilMs: number;
}

/** No real cluster has more members. */
const MAX_MEMBERS = 100;

export class LogHistory {
  id = '';
  name = '';
  version = '';
  cluster = '';
  electionMs: number | undefined;
  dataDir = '';
  walDir = '';
  readonly exits = new Exits();
  readonly peerTls = new PeerTls();
  restarts = 0;
  /** How often only this member lost contact with the leader. */
  contactLosses = 0;
  longestContactLossMs = 0;
  /** Undefined once the member has found a leader. */
  leaderless: Leaderless | undefined;
  /** How often etcd logged its message that blames the disk. */
  blamedDisk = 0;
  slowSyncs = 0;
  longestSyncMs = 0;
  /** Requests that took a second or longer. */
  slowRequests = 0;
  longestRequestMs = 0;
  readWaits = 0;
  clock: { readonly peer: string; readonly ms: number; readonly timeMs: number | undefined } | undefined;
  /** Contacts with foreign clusters, by cluster ID. */
  readonly foreignContacts = new Map<string, ForeignContacts>();
  /** The members of its own cluster, including itself, as far as the log lists them. */
  readonly listed = new Set<string>();
  /** Why members of its own cluster are unreachable. `ended` means that no process holds the connections any more. */
  readonly unreachable = new Map<string, 'ended' | 'silent'>();
  readonly #elections: Elections;
  #hasPeerContact = false;
  #booted = false;
  #leader = '';
  #term = 0;
  #lost: { from: string; timeMs: number | undefined } | undefined;
  #campaignMs: number | undefined;
  #signs: Signs = {};
  #signsMs: number | undefined;
  #endedMs = new Map<string, number>();
  #preVotes = false;
  /** The members that have requested a pre-vote since the last election. */
  readonly #preVoteRequesters = new Set<string>();
  #last: Election | undefined;

  constructor(elections: Elections) {
    this.#elections = elections;
  }

  /** Returns `unknown` if the log contains no election. */
  get leadership(): 'leader' | 'none' | 'unknown' {
    if (this.#term !== 0 && this.#lost === undefined) return 'leader';
    return this.#lost !== undefined || this.#campaignMs !== undefined ? 'none' : 'unknown';
  }

  /** Whether the member is in contact with members of its own cluster. Returns `unknown` if the log does not list them. */
  get peerContact(): 'met' | 'alone' | 'unknown' {
    const others = [...this.listed].some((id) => id !== this.id);
    // A leader must have received votes from other members.
    if (this.#hasPeerContact || (others && this.leadership === 'leader')) return 'met';
    return this.listed.size > 0 ? 'alone' : 'unknown';
  }

  learn({ version, electionMs, dataDir, walDir }: Settings): void {
    if (version) this.#start();
    this.version = version || this.version;
    this.electionMs = electionMs || this.electionMs;
    this.dataDir = dataDir || this.dataDir;
    this.walDir = walDir || this.walDir;
  }

  /** @param start what the new process logged before its ID */
  continueWith(start: LogHistory): void {
    this.learn(start);
    this.name = start.name || this.name;
    for (const id of start.listed) this.listed.add(id);
  }

  /** The new process may belong to a different cluster. */
  #start(): void {
    this.exits.start();
    this.peerTls.clear();
    this.#hasPeerContact = false;
    this.listed.clear();
    this.foreignContacts.clear();
    this.unreachable.clear();
  }

  #restart(): void {
    if (this.#booted || this.#term !== 0) this.restarts += 1;
    this.#booted = true;
    this.#signs = { restarted: true, ...(this.#signs.stopped === true ? { stopped: true } : {}) };
    this.#signsMs = undefined;
    this.#lost = undefined;
    this.#campaignMs = undefined;
    this.leaderless = undefined;
  }

  take(event: LogEvent, timeMs: number | undefined): void {
    this.exits.take(event, timeMs);
    this.peerTls.take(event, timeMs);
    switch (event.kind) {
      case 'leader':
        return event.to === '' ? this.#lose(event.from, timeMs) : this.#follow(event, timeMs);
      case 'boot':
        return this.#restart();
      case 'campaign':
        this.#campaignMs ??= timeMs;
        return this.#markLeaderless(timeMs);
      case 'no-leader':
        return this.#markLeaderless(timeMs);
      case 'ordered':
      case 'transfer':
        return this.#recordSign({ handedOver: true }, timeMs);
      case 'vote':
        this.#preVotes ||= event.pre;
        if (event.pre && this.#preVoteRequesters.size < MAX_MEMBERS) this.#preVoteRequesters.add(event.by);
        if (event.refused) this.#recordSign({ disturbedBy: event.by }, timeMs);
        return;
      case 'stopping':
        // A stopped follower changes nothing.
        return this.#leader === this.id ? this.#recordSign({ stopped: true }, timeMs) : undefined;
      case 'stepped-down':
        return this.#recordSign({ noQuorum: true }, timeMs);
      case 'late-heartbeat':
        this.blamedDisk += 1;
        return this.#recordSign({ lateMs: event.ms }, timeMs);
      case 'slow-sync':
        this.slowSyncs += 1;
        this.longestSyncMs = Math.max(this.longestSyncMs, event.ms);
        return this.#recordSign({ syncMs: event.ms }, timeMs);
      case 'slow-request':
        if (!isStalledRequest(event)) return;
        this.slowRequests += 1;
        this.longestRequestMs = Math.max(this.longestRequestMs, event.ms);
        return;
      case 'read-index':
        this.readWaits += 1;
        return;
      case 'clocks':
        this.clock = { peer: event.peer, ms: event.ms, timeMs };
        return;
      case 'peer-lost':
        return this.#losePeer(event.peer, event.reason, timeMs);
      case 'peer-back':
        this.#hasPeerContact = true;
        this.unreachable.delete(event.peer);
        // The peer has the correct data again, or its address was fixed.
        for (const [theirs, { peers }] of this.foreignContacts)
          if (peers.delete(event.peer) && peers.size === 0) this.foreignContacts.delete(theirs);
        return;
      case 'other-cluster':
        return this.#recordForeignContact(event, timeMs);
      default:
    }
  }

  #markLeaderless(timeMs: number | undefined): void {
    if (timeMs === undefined) return;
    const { from, sinceMs, untilMs } = this.leaderless ?? { from: this.#lost?.from ?? this.#leader, sinceMs: timeMs, untilMs: timeMs };
    // Without raft's lines, the log does not show the end of a leaderless period.
    const same = this.#lost !== undefined || isWithin(untilMs, timeMs, SIGN_WINDOW_BEFORE_MS);
    this.leaderless = { from, sinceMs: same ? sinceMs : timeMs, untilMs: timeMs };
  }

  #recordSign(sign: Signs, timeMs: number | undefined): void {
    const last = this.#last;
    // The old leader may log its own delays after the election.
    if (
      last !== undefined &&
      last.from === this.id &&
      isWithin(last.timeMs, timeMs, SIGN_WINDOW_AFTER_MS) &&
      sign.disturbedBy === undefined
    ) {
      if (sign.stopped !== true && sign.handedOver !== true) Object.assign(last.signs, longest(last.signs, sign));
    }
    if (this.#signsMs !== undefined && !isWithin(this.#signsMs, timeMs, SIGN_WINDOW_BEFORE_MS))
      this.#signs = this.#signs.restarted === true ? { restarted: true } : {};
    this.#signs = longest(this.#signs, sign);
    this.#signsMs = timeMs;
  }

  #losePeer(peer: string, reason: string, timeMs: number | undefined): void {
    const ended = CONNECTION_CLOSED.test(reason);
    // etcd reports a closed connection in several lines, some without a reason.
    if ((reason !== '' || !this.unreachable.has(peer)) && this.unreachable.size < MAX_MEMBERS)
      this.unreachable.set(peer, ended ? 'ended' : 'silent');
    if (!ended) return;
    if (timeMs !== undefined && !this.#endedMs.has(peer) && this.#endedMs.size < MAX_MEMBERS) this.#endedMs.set(peer, timeMs);
    const last = this.#last;
    if (last?.from === peer && isWithin(last.timeMs, timeMs, SIGN_WINDOW_AFTER_MS)) last.signs.ended = true;
  }

  #lose(from: string, timeMs: number | undefined): void {
    this.#lost = { from, timeMs };
    this.#leader = from;
    this.#markLeaderless(timeMs);
  }

  #follow({ from, to, term }: LogEvent & { kind: 'leader' }, timeMs: number | undefined): void {
    const before = from || this.#lost?.from || this.#leader;
    // Terms only increase, so a lower term means that an older log follows in the same file.
    const known = this.#term !== 0 && term >= this.#term;
    if (known && term === this.#term && to === before) {
      if (this.#lost !== undefined && this.#signs.restarted !== true) {
        this.contactLosses += 1;
        this.longestContactLossMs = Math.max(this.longestContactLossMs, (timeMs ?? 0) - (this.#lost.timeMs ?? timeMs ?? 0));
      }
    } else if (known || (this.#term === 0 && before !== '')) this.#elect(before, to, term, timeMs);
    this.#hasPeerContact ||= to !== this.id;
    this.leaderless = undefined;
    this.#leader = to;
    this.#term = term;
    this.#lost = undefined;
    this.#campaignMs = undefined;
    this.#signs = {};
    this.#signsMs = undefined;
    this.#endedMs.clear();
    this.#preVoteRequesters.clear();
  }

  #elect(from: string, to: string, term: number, timeMs: number | undefined): void {
    const fresh = this.#signs.restarted === true || isWithin(this.#signsMs, timeMs, SIGN_WINDOW_BEFORE_MS);
    const signs: Signs = fresh ? { ...this.#signs } : {};
    const endedMs = this.#endedMs.get(from);
    if (endedMs !== undefined && isWithin(endedMs, timeMs, SIGN_WINDOW_BEFORE_MS)) signs.ended = true;
    const known = signs.restarted === true || signs.ended === true || signs.noQuorum === true || from === this.id;
    if (!known && this.#lost !== undefined && this.#campaignMs === undefined && !this.#preVoteRequesters.has(to)) {
      // With pre-vote enabled, a vote without a preceding pre-vote is the result of a leadership transfer.
      if (this.#preVotes) signs.handedOver = true;
      else signs.voted = true;
    }
    if (signs.disturbedBy === from) delete signs.disturbedBy;
    this.#last = {
      cluster: this.cluster,
      term,
      from,
      to,
      timeMs,
      leaderlessMs: this.#leaderless(signs, endedMs, timeMs),
      seenBy: this.id,
      signs,
    };
    this.#elections.add(this.#last);
  }

  /** Returns the minimum that the log proves: a member starts an election after an election timeout without a heartbeat. */
  #leaderless(signs: Signs, endedMs: number | undefined, timeMs: number | undefined): number | undefined {
    if (timeMs === undefined || this.#lost?.timeMs === undefined || signs.restarted === true) return undefined;
    const noticed = Math.min(this.#lost.timeMs, this.#campaignMs ?? Infinity);
    if (signs.ended === true) return Math.round(timeMs - Math.min(noticed, endedMs ?? noticed));
    const wasNotified = signs.handedOver === true || signs.noQuorum === true || signs.voted === true;
    return Math.round(timeMs - noticed) + (wasNotified ? 0 : (this.electionMs ?? 0));
  }

  #recordForeignContact({ peer, caller, theirs, ours }: OtherCluster, timeMs: number | undefined): void {
    this.cluster ||= ours;
    const known: ForeignContacts = this.foreignContacts.get(theirs) ?? {
      times: 0,
      lastMs: undefined,
      peers: new Set(),
      callers: new Set(),
    };
    if (this.foreignContacts.size >= MAX_MEMBERS && known.times === 0) return;
    this.foreignContacts.set(theirs, known);
    known.times += 1;
    known.lastMs = timeMs ?? known.lastMs;
    if (peer !== '' && known.peers.size < MAX_MEMBERS) known.peers.add(peer);
    if (caller !== '' && known.callers.size < MAX_MEMBERS) known.callers.add(caller);
  }
}

function isWithin(earlierMs: number | undefined, laterMs: number | undefined, windowMs: number): boolean {
  return earlierMs !== undefined && laterMs !== undefined && laterMs - earlierMs <= windowMs;
}

function longest(one: Signs, other: Signs): Signs {
  const merged: Signs = { ...one, ...other };
  for (const name of ['lateMs', 'syncMs'] as const) {
    const ms = Math.max(one[name] ?? 0, other[name] ?? 0);
    if (ms > 0) merged[name] = ms;
  }
  return merged;
}

// etcd logs every request that exceeds `--warning-apply-duration`, by default 100 ms. Only those of a second or more are stalls.

const STALL_MS = 1_000;

export function isStalledRequest(event: LogEvent): boolean {
  return event.kind === 'slow-request' && event.ms >= STALL_MS;
}

/** A line that was cut before the duration is neither this nor a stall. */
export function isSubsecondRequest(event: LogEvent): boolean {
  return event.kind === 'slow-request' && event.ms > 0 && event.ms < STALL_MS;
}
