/** The leader elections in a log, their causes, and the names of their members. */
import { maximum, minimum } from '../../util/values.ts';
import { formatDurationShort } from '../../util/units.ts';

/** What the log shows around the time of an election. Some of it is logged after the election. */
export interface Signs {
  /** The old leader transferred leadership to its successor. */
  handedOver?: boolean;
  /** The old leader received a signal to stop. */
  stopped?: boolean;
  /** The connections to the old leader were closed or refused. */
  ended?: boolean;
  /** The member that wrote the log has restarted since it last had a leader. */
  restarted?: boolean;
  /** The old leader stepped down because it lost quorum. */
  noQuorum?: boolean;
  /** The member that wrote the log voted for the new leader, and noticed no problem before that. */
  voted?: boolean;
  /** The member that requested votes although the others could still reach the leader. */
  disturbedBy?: string;
  /** The longest heartbeat delay that the old leader reported itself. */
  lateMs?: number;
  /** The longest WAL fdatasync. etcd logs those that take more than a second. */
  syncMs?: number;
}

export interface Election {
  readonly cluster: string;
  readonly term: number;
  /** Member IDs in hex. `from` is empty if the log starts too late to show the old leader. */
  readonly from: string;
  readonly to: string;
  /** When the new leader became known. */
  readonly timeMs: number | undefined;
  /** Undefined if the member did not notice the period without a leader. */
  readonly leaderlessMs: number | undefined;
  /** The hex ID of the member that wrote the log. */
  readonly seenBy: string;
  readonly signs: Signs;
}

export const CAUSES = [
  'handed-over',
  'stopped',
  'restarted',
  'ended',
  'slow-disk',
  'standstill',
  'no-quorum',
  'disturbed',
  'silent',
  'unclear',
  'unseen',
] as const;
type ElectionCause = (typeof CAUSES)[number];

const PLANNED: readonly ElectionCause[] = ['handed-over', 'stopped'];

export function isPlanned(election: Election): boolean {
  return PLANNED.includes(electionCauseOf(election));
}

export function electionCauseOf({ from, seenBy, signs }: Election): ElectionCause {
  const own = from === seenBy;
  if (signs.stopped === true) return 'stopped';
  if (signs.handedOver === true) return signs.ended === true ? 'stopped' : 'handed-over';
  if (signs.restarted === true) return own ? 'restarted' : 'unseen';
  if (own) {
    // etcd blames the disk for each late heartbeat. Only a slow fdatasync proves it.
    if (signs.syncMs !== undefined) return 'slow-disk';
    return signs.noQuorum === true && signs.lateMs === undefined ? 'no-quorum' : 'standstill';
  }
  if (signs.ended === true) return 'ended';
  if (signs.disturbedBy !== undefined) return 'disturbed';
  return signs.voted === true ? 'unclear' : 'silent';
}

/** The maximum number of elections to keep. Older ones are only counted. */
export const MAX_KEPT_ELECTIONS = 10_000;
const LONGEST_ELECTIONS_COUNT = 5;

/** Several members observe the same election, which is identified by its term. */
export class Elections {
  readonly #kept = new Map<string, Election>();
  readonly #losses = new Map<string, number>();
  #longest: Election[] = [];
  #dropped = 0;

  add(election: Election): void {
    const key = `${election.cluster} ${election.term}`;
    const known = this.#kept.get(key);
    this.#kept.set(key, known === undefined ? election : merge(known, election));
    // Trim in batches, because a Map gets slow when its first entries are deleted one by one.
    if (this.#kept.size >= 2 * MAX_KEPT_ELECTIONS) this.#trim();
  }

  #trim(): void {
    const dropped = [...this.#kept].slice(0, Math.max(0, this.#kept.size - MAX_KEPT_ELECTIONS));
    for (const [key, { from }] of dropped) {
      this.#kept.delete(key);
      count(this.#losses, from);
    }
    this.#dropped += dropped.length;
    this.#longest = longestOf([...this.#longest, ...dropped.map(([, election]) => election)]);
  }

  summary(): ElectionSummary {
    this.#trim();
    const kept = [...this.#kept.values()].toSorted((a, b) => (a.timeMs ?? 0) - (b.timeMs ?? 0) || a.term - b.term);
    const losses = new Map(this.#losses);
    for (const { from } of kept) count(losses, from);
    losses.delete('');
    return {
      count: kept.length + this.#dropped,
      kept,
      longest: longestOf([...this.#longest, ...kept]),
      losses: [...losses].map(([id, times]) => ({ id, times })).toSorted((a, b) => b.times - a.times),
    };
  }
}

export interface ElectionSummary {
  readonly count: number;
  /** The newest {@link MAX_KEPT_ELECTIONS} elections, oldest first. */
  readonly kept: readonly Election[];
  /** The elections with the longest time without a leader. */
  readonly longest: readonly Election[];
  /** How often each member lost leadership. */
  readonly losses: readonly { readonly id: string; readonly times: number }[];
}

function merge(one: Election, other: Election): Election {
  const best = rank(other) > rank(one) ? other : one;
  const known = (name: 'timeMs' | 'leaderlessMs'): number[] => [one[name], other[name]].filter((ms) => ms !== undefined);
  const [times, gaps] = [known('timeMs'), known('leaderlessMs')];
  return {
    ...best,
    timeMs: times.length === 0 ? undefined : minimum(times),
    leaderlessMs: gaps.length === 0 ? undefined : maximum(gaps),
  };
}

/** The old leader knows best why it lost leadership, and a member that was down knows nothing. */
function rank({ from, seenBy, signs }: Election): number {
  return from !== '' && from === seenBy ? 2 : signs.restarted === true ? 0 : 1;
}

function longestOf(elections: readonly Election[]): Election[] {
  return elections
    .filter(({ leaderlessMs }) => (leaderlessMs ?? 0) > 0)
    .toSorted((a, b) => b.leaderlessMs! - a.leaderlessMs!)
    .slice(0, LONGEST_ELECTIONS_COUNT);
}

function count(counts: Map<string, number>, id: string): void {
  counts.set(id, (counts.get(id) ?? 0) + 1);
}

/** Explains why the old leader lost leadership, as far as the log proves it. */
export function reasonOf(election: Election, names: Names): string {
  const { signs, from, seenBy } = election;
  const old = from === '' ? 'the leader' : names.label(from);
  const { lateMs, syncMs } = signs;
  const reasons: Readonly<Record<ElectionCause, string>> = {
    'handed-over': `${old} transferred leadership on request`,
    stopped: `${old} was stopped`,
    restarted: `${old} exited without a stop signal, and was restarted`,
    ended: `${old} closed its connections: its process or host went down`,
    'slow-disk': `slow disk on ${old}: a WAL sync took ${formatDurationShort(syncMs ?? 0)}`,
    standstill:
      lateMs === undefined
        ? `${old} noticed the new leader too late: it was paused, starved of CPU, or partitioned`
        : `${old} stalled, heartbeats were ${formatDurationShort(lateMs)} late: paused, starved of CPU or a slow disk${lateMs > SLOW_SYNC_MS ? ', but no slow sync was logged' : ''}`,
    'no-quorum': `${old} could not reach a majority`,
    disturbed: `${names.label(signs.disturbedBy ?? '')} requested votes although ${old} was alive`,
    silent: `${old} sent no heartbeats, but its connections stayed open: see its own log`,
    unclear: `${names.label(election.to)} requested votes: ${old} had sent no heartbeats, or transferred leadership`,
    unseen: `the election happened while ${names.label(seenBy)} was not running`,
  };
  const cause = electionCauseOf(election);
  const both = syncMs !== undefined && (cause === 'silent' || cause === 'unclear');
  return `${reasons[cause]}${both ? `. The disk of ${names.label(seenBy)} was slow too: a sync took ${formatDurationShort(syncMs)}` : ''}`;
}

/** Every etcd release logs WAL syncs that take longer than this. */
const SLOW_SYNC_MS = 1000;

// Maps hex member IDs to names. Logs show names only when a member starts or joins, so names are resolved at the end.

/** A file with more members is not the log of a real cluster. */
const MAX_MEMBERS = 1000;

export class Names {
  readonly #names = new Map<string, string>();
  readonly #urls = new Map<string, readonly string[]>();
  readonly #byUrl = new Map<string, string>();

  learn(id: string, name: string, urls: readonly string[] = []): void {
    if (id === '' || this.#urls.size > MAX_MEMBERS || this.#names.size > MAX_MEMBERS) return;
    if (name !== '') this.#names.set(id, name);
    if (urls.length > 0) this.#urls.set(id, urls);
  }

  /** @param text as in --initial-cluster: `m1=http://a:2380,m2=http://b:2380` */
  learnCluster(text: string): void {
    for (const pair of text.split(',').slice(0, MAX_MEMBERS)) {
      const [, name, url] = /^\s*([^=]+)=(\w+:\/\/\S+)$/.exec(pair) ?? [];
      if (name !== undefined && url !== undefined && this.#byUrl.size < MAX_MEMBERS) this.#byUrl.set(url, name);
    }
  }

  /** Returns undefined if the log does not show the name. */
  nameOf(id: string): string | undefined {
    return (
      this.#names.get(id) ??
      this.#urls
        .get(id)
        ?.map((url) => this.#byUrl.get(url))
        .find((name) => name !== undefined)
    );
  }

  /** Returns the display name: the member name, or else the ID. */
  label(id: string): string {
    return this.nameOf(id) ?? id;
  }

  urlsOf(id: string): readonly string[] {
    return this.#urls.get(id) ?? [];
  }
}
