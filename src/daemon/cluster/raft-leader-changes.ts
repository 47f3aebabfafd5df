/**
 * Tracks which member is the etcd leader, and how often that has changed recently.
 *
 * A member reports the term of the last entry that it has applied (setTerm in etcd's server.go). A new leader starts by
 * appending an entry, so a higher term always means a new election, even if the same member won. The term does not show
 * how many elections there were, because unsuccessful candidates also increase it. That count comes from the members'
 * metrics, as in the doctor. Without metrics, each probe counts at most one change.
 */
import { statePath } from '../../config/state-directory.ts';
import { asError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { DAY_MS, HOUR_MS } from '../../util/units.ts';
import { isRecord } from '../../util/values.ts';
import type { ClusterContext } from './context.ts';
import type { StateFile } from '../../disk/state-file.ts';
import { isTime, clusterStateFile } from './state-files.ts';

export interface LeaderChange {
  /** When the daemon observed the change, in Unix milliseconds. */
  readonly atMs: number;
  readonly from: string;
  /** The same as `from` if that member was re-elected. */
  readonly to: string;
  readonly term: string;
  /** Maintenance transferred leadership, so the change does not indicate a problem. */
  readonly planned: boolean;
  /** The number of changes since the previous probe. Defaults to 1. */
  readonly times?: number | undefined;
}

export interface LeaderHistory {
  readonly last: { readonly clusterId: string; readonly leader: string; readonly term: string; readonly seenMs: number } | undefined;
  /** Oldest first. */
  readonly changes: readonly LeaderChange[];
}

/** Excludes leadership transfers by maintenance. */
export interface LeaderCounts {
  readonly hour: number;
  readonly day: number;
  readonly newest: LeaderChange | undefined;
}

export interface LeaderContext extends Pick<ClusterContext, 'clock' | 'logger' | 'metrics'> {
  readonly stateFile: StateFile<LeaderHistory>;
  /** When maintenance last requested a leadership transfer, on the monotonic clock. */
  readonly movedMs: () => number | undefined;
  /** Counts the changes since the last call from the members' metrics. Undefined if the metrics do not report them. */
  readonly countChanges?: ((view: ClusterView) => Promise<number | undefined>) | undefined;
}

const EMPTY_HISTORY: LeaderHistory = { last: undefined, changes: [] };

const RETENTION_MS = 7 * DAY_MS;
/** Limits the size of the state file. */
const MAX_CHANGES = 500;
/** More changes per hour than a rolling restart causes. */
const WARNING_CHANGES_PER_HOUR = 4;
/** A probe may have started before a leadership transfer took effect. */
const TRANSFER_TOLERANCE_MS = 10_000;

export class LeaderChanges {
  readonly #cluster: string;
  readonly #context: LeaderContext;
  #history: LeaderHistory = EMPTY_HISTORY;
  #savedMs = -Infinity;
  #saving: Promise<void> = Promise.resolve();
  #saveFailed = false;
  #isCounting = false;
  /** This time and the next are on the monotonic clock. */
  #probedMs = -Infinity;
  /** The leadership transfer by maintenance that has already explained a change. */
  #explainedMs: number | undefined;

  constructor(cluster: string, context: LeaderContext) {
    this.#cluster = cluster;
    this.#context = context;
  }

  /** Loads the saved state. Call this before the first probe. */
  async open(): Promise<void> {
    const { state, problem } = await this.#context.stateFile.read();
    this.#history = state;
    if (problem !== undefined) this.#context.logger.warn({ reason: problem, error: problem }, 'cannot load the history of leader changes');
  }

  observe(view: ClusterView): void {
    const { clock, movedMs } = this.#context;
    const nowMs = clock.now();
    const observed = leaderIn(view);
    if (observed === undefined) return;
    const moved = movedMs();
    const isPlanned = moved !== undefined && moved !== this.#explainedMs && moved >= this.#probedMs - TRANSFER_TOLERANCE_MS;
    this.#probedMs = clock.monotonicMs();
    const { last, changes } = this.#history;
    // After a long pause, the time of a change is unknown. A different cluster ID means a restore.
    const isKnown = last !== undefined && last.clusterId === observed.clusterId && Math.abs(nowMs - last.seenMs) < DAY_MS;
    // A lower term is reported during an election, or by a lagging member.
    if (isKnown && observed.term < BigInt(last.term) && !observed.certain) return;
    const next = { clusterId: observed.clusterId, leader: observed.leader, term: String(observed.term), seenMs: nowMs };
    if (isKnown && observed.term > BigInt(last.term)) {
      const change = { atMs: nowMs, from: last.leader, to: observed.leader, term: next.term, planned: isPlanned };
      const kept = changes.filter(({ atMs }) => atMs <= nowMs && nowMs - atMs < RETENTION_MS);
      this.#history = { last: next, changes: [...kept, change].slice(-MAX_CHANGES) };
      if (isPlanned) this.#explainedMs = moved;
      void this.#count(view, change, last.term);
      return;
    }
    // This sets the baseline for the next count.
    if (!this.#isCounting) void this.#count(view);
    // During an election, the new leader is known before its term. The next probe counts the change.
    if (isKnown && observed.term === BigInt(last.term)) this.#history = { last: { ...last, seenMs: nowMs }, changes };
    else this.#history = { last: next, changes };
    if (!isKnown || Math.abs(nowMs - this.#savedMs) >= HOUR_MS) this.#save(nowMs);
  }

  /** Without `change`, this is the first probe. */
  async #count(view: ClusterView, change?: LeaderChange, before = ''): Promise<void> {
    const { countChanges: count, clock } = this.#context;
    this.#isCounting = true;
    const counting = count?.(view).catch(() => undefined);
    this.#saving = this.#saving.then(async () => void (await counting));
    const times = counting === undefined ? undefined : await counting;
    if (change === undefined) return;
    const counted = times === undefined || times < 2 || change.planned ? change : { ...change, times };
    this.#history = { ...this.#history, changes: this.#history.changes.map((one) => (one === change ? counted : one)) };
    this.#report(counted, before);
    this.#save(clock.now());
  }

  counts(): LeaderCounts {
    return countChanges(this.#history, this.#context.clock.now());
  }

  async close(): Promise<void> {
    await this.#saving;
  }

  #report({ from, to, term, planned, times = 1 }: LeaderChange, before: string): void {
    const { logger, metrics } = this.#context;
    const { hour, day } = this.counts();
    const fields = { before: from, now: to, terms: `${before} to ${term}`, lastHour: hour, lastDay: day };
    if (planned) {
      logger.info(fields, 'maintenance transferred etcd leadership, because it defragments the leader last');
      return;
    }
    metrics.add('etcd_warden_etcd_leader_changes_total', { cluster: this.#cluster }, times);
    if (hour >= WARNING_CHANGES_PER_HOUR) logger.warn(fields, 'the etcd leader keeps changing; run `etcd-warden doctor` to find the cause');
    else logger.info(fields, from === to ? 'the etcd leader was re-elected' : 'etcd has a new leader');
  }

  #save(nowMs: number): void {
    const { logger, stateFile } = this.#context;
    const state = this.#history;
    this.#savedMs = nowMs;
    this.#saving = this.#saving
      .then(() => stateFile.write(state))
      .then(() => void (this.#saveFailed = false))
      .catch((error: unknown) => {
        if (!this.#saveFailed)
          logger.warn({ error: asError(error) }, 'cannot save the history of leader changes; it will be lost on restart');
        this.#saveFailed = true;
      });
  }
}

/** `certain` means that the leader itself confirms its leadership. */
function leaderIn(view: ClusterView): { clusterId: string; leader: string; term: bigint; certain: boolean } | undefined {
  // A learner keeps reporting a dead leader.
  const voters = view.members.flatMap(({ status, learner }) => (status === undefined || learner || status.leader === 0n ? [] : [status]));
  const newest = voters.toSorted((a, b) => Number(b.raftTerm - a.raftTerm))[0];
  if (newest === undefined) return undefined;
  const { leader, raftTerm: term } = newest;
  const member = view.members.find(({ id }) => id === leader);
  return {
    clusterId: hex(view.clusterId),
    leader: member === undefined ? hex(leader) : labelOf(member),
    term,
    certain: voters.some((status) => status.memberId === leader && status.leader === leader && status.raftTerm === term),
  };
}

export function countChanges({ changes }: LeaderHistory, nowMs: number): LeaderCounts {
  const unplanned = changes.filter(({ planned, atMs }) => !planned && atMs <= nowMs);
  const within = (ms: number): number => unplanned.reduce((sum, { atMs, times = 1 }) => sum + (nowMs - atMs < ms ? times : 0), 0);
  return { hour: within(HOUR_MS), day: within(DAY_MS), newest: unplanned.at(-1) };
}

export function leaderHistoryFile(stateDir: string, cluster: string): StateFile<LeaderHistory> {
  return clusterStateFile(statePath(stateDir, 'leaders', `${cluster}.json`), cluster, {
    empty: EMPTY_HISTORY,
    encode: ({ last, changes }) => ({ last: last ?? null, changes }),
    decode: ({ last, changes }) => {
      if (!(last === null || isLastLeader(last)) || !Array.isArray(changes) || !changes.every(isLeaderChange)) return undefined;
      return { last: last ?? undefined, changes: changes.slice(-MAX_CHANGES) };
    },
  });
}

function isLastLeader(value: unknown): value is NonNullable<LeaderHistory['last']> {
  if (!isRecord(value)) return false;
  const { clusterId, leader, term, seenMs } = value;
  return typeof clusterId === 'string' && typeof leader === 'string' && isTerm(term) && isTime(seenMs);
}

function isLeaderChange(value: unknown): value is LeaderChange {
  if (!isRecord(value)) return false;
  const { atMs, from, to, term, planned, times } = value;
  if (times !== undefined && !(Number.isSafeInteger(times) && Number(times) > 0)) return false;
  return isTime(atMs) && typeof from === 'string' && typeof to === 'string' && isTerm(term) && typeof planned === 'boolean';
}

function isTerm(value: unknown): value is string {
  return typeof value === 'string' && /^\d{1,20}$/.test(value);
}
