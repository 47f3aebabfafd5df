/**
 * A model of an etcd whose clients keep writing, second by second, with a daemon or a timer that runs the real planner.
 * Free pages are reused, the file never shrinks, and a write is refused if the file would reach the quota.
 */
import { plan } from '../../../src/maintenance/planner/plan.ts';
import { pastCutOf } from '../../../src/maintenance/planner/quota/cut.ts';
import { growthSinceLastRun, GrowthTracker } from '../../../src/maintenance/planner/quota/growth.ts';
import { noticesOf } from '../../../src/maintenance/planner/quota/notices.ts';
import type { ClusterState, Growth, Notice } from '../../../src/maintenance/planner/types.ts';
import { withChange } from '../../../src/maintenance/record/entries.ts';
import { clusterOf, MIB, POLICY } from './planner.ts';
import { EMPTY_PAST, NOW_MS } from './plans.ts';

export const QUOTA = 2048 * MIB;

/** Sizes are shares of the quota. */
export interface Story {
  readonly live: number;
  readonly history: number;
  /** How many revisions that history has. */
  readonly revisions: number;
  /** What clients write in this second. */
  readonly load: (second: number) => { readonly history?: number; readonly live?: number };
  readonly valueBytes: number;
  readonly seconds: number;
  /** The interval of a timer. Without it, a daemon runs. */
  readonly timerSeconds?: number;
  /** Both compact every five minutes, to the revision of five minutes before. */
  readonly compactor?: 'kubernetes' | 'etcd' | undefined;
  readonly isMemberDown?: boolean;
}

export interface Outcome {
  refusedSeconds: number;
  /** The share of the quota in use before each round that has cut, that of the history after it, and the share of the revisions that stayed. */
  readonly cuts: { readonly inUse: number; readonly kept: number; readonly keptRevisions: number }[];
  readonly notices: (Notice & { readonly second: number })[];
}

const JOB_START_SECONDS = 3;
const USUAL_PROBE_SECONDS = 90;
const COMPACTOR_SECONDS = 300;

export function simulate(story: Story): Outcome {
  const cluster = new GrowingCluster(story);
  if (story.timerSeconds === undefined) runDaemon(cluster);
  else runTimer(cluster, story.timerSeconds);
  return cluster.outcome;
}

function runDaemon(cluster: GrowingCluster): void {
  const tracker = new GrowthTracker();
  while (!cluster.hasEnded) {
    tracker.observe({ inUseBytes: cluster.inUse, quotaBytes: QUOTA, revision: cluster.state().revision }, cluster.second * 1000);
    if (tracker.isRoundDue) {
      const { growth } = tracker;
      tracker.markPlanned();
      cluster.pass(JOB_START_SECONDS);
      cluster.trim(growth);
    } else cluster.pass(Math.min(USUAL_PROBE_SECONDS, Math.ceil(tracker.probeIntervalMs / 1000)));
  }
}

function runTimer(cluster: GrowingCluster, everySeconds: number): void {
  while (!cluster.hasEnded) {
    cluster.trim(growthSinceLastRun(cluster.state()));
    const { nowMs, revision } = cluster.state();
    const lastRun = { atMs: nowMs, inUseBytes: cluster.inUse };
    cluster.past = withChange(cluster.past, { kind: 'observed', mark: { timeMs: nowMs, revision }, lastRun });
    cluster.pass(everySeconds - (cluster.second % everySeconds));
  }
}

class GrowingCluster {
  readonly outcome: Outcome = { refusedSeconds: 0, cuts: [], notices: [] };
  past = EMPTY_PAST;
  second = 0;
  readonly #story: Story;
  /** Runs of revisions of one size, oldest first. */
  readonly #runs: { last: number; bytesEach: number }[];
  #live: number;
  #history: number;
  #file: number;
  #revision: number;
  #compacted = 0;
  #compactorTarget = 0;

  constructor(story: Story) {
    this.#story = story;
    this.#live = story.live * QUOTA;
    this.#history = story.history * QUOTA;
    this.#file = this.inUse;
    this.#revision = story.revisions;
    this.#runs = [{ last: story.revisions, bytesEach: this.#history / story.revisions }];
  }

  get inUse(): number {
    return Math.round(this.#live + this.#history);
  }

  get hasEnded(): boolean {
    return this.second >= this.#story.seconds;
  }

  pass(seconds: number): void {
    for (let left = seconds; left > 0 && !this.hasEnded; left--) {
      this.second += 1;
      this.#write();
      if (this.#story.compactor === undefined || this.second % COMPACTOR_SECONDS !== 0) continue;
      this.#compact(this.#compactorTarget);
      this.#compactorTarget = this.#revision;
    }
  }

  /** Each compaction takes a second. */
  trim(growth: Growth | undefined): void {
    const before = this.state(growth);
    const inUse = this.inUse / QUOTA;
    let steps = 0;
    for (; ; steps++) {
      const { action } = plan(this.state(growth), POLICY, { kind: 'trim', since: before.nowMs });
      if (action === undefined) break;
      if (action.kind !== 'compact' || action.cut === undefined || steps > 40) throw new Error(`step ${steps}: ${JSON.stringify(action)}`);
      this.pass(1);
      const revision = BigInt(action.revision);
      this.#compact(Number(revision));
      const cut = pastCutOf(action.cut, revision, this.state(growth));
      this.past = withChange(this.past, { kind: 'compacted', atMs: cut.atMs, revision, oneOff: true, cut });
    }
    const keptRevisions = (this.#revision - this.#compacted) / Number(before.revision - before.compactRevision!);
    if (steps > 0) this.outcome.cuts.push({ inUse, kept: this.#history / QUOTA, keptRevisions });
    for (const notice of noticesOf(before, this.state(growth), POLICY)) this.outcome.notices.push({ ...notice, second: this.second });
  }

  state(growth?: Growth): ClusterState {
    const { compactor, isMemberDown } = this.#story;
    const down = { reachable: false, stopped: true, readMs: undefined, dbSize: 0, dbSizeInUse: 0 };
    const writer = { writer: 'hoarder', place: 'Secret', bytes: 1, totalBytes: 1 };
    return clusterOf(3, {
      each: (number) => (number === 3 && isMemberDown === true ? down : { dbSize: this.#file, dbSizeInUse: this.inUse }),
      nowMs: NOW_MS + this.second * 1000,
      revision: BigInt(this.#revision),
      compactRevision: BigInt(this.#compacted),
      kubernetes: compactor === 'kubernetes',
      autoCompaction: compactor === 'etcd' ? { ms: COMPACTOR_SECONDS * 1000 } : undefined,
      window: { configured: true, open: false, nextMs: undefined },
      live: { keys: 1000, bytes: this.#live, storedBytes: this.#live, whole: true, writer },
      past: this.past,
      growth,
    });
  }

  #write(): void {
    const { history = 0, live = 0 } = this.#story.load(this.second);
    const bytes = (history + live) * QUOTA;
    if (bytes === 0) return;
    if (this.inUse + bytes >= QUOTA) {
      this.outcome.refusedSeconds += 1;
      return;
    }
    const revisions = Math.ceil(bytes / this.#story.valueBytes);
    this.#revision += revisions;
    this.#runs.push({ last: this.#revision, bytesEach: (history * QUOTA) / revisions });
    this.#history += history * QUOTA;
    this.#live += live * QUOTA;
    this.#file = Math.max(this.#file, this.inUse);
  }

  #compact(revision: number): void {
    while (this.#compacted < revision) {
      const { last, bytesEach } = this.#runs[0]!;
      const to = Math.min(last, revision);
      this.#history -= (to - this.#compacted) * bytesEach;
      this.#compacted = to;
      if (to === last) this.#runs.shift();
    }
  }
}
