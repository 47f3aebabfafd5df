/**
 * A model of an etcd whose clients keep writing, second by second, with a daemon or a timer that runs the real planner.
 * Free pages are reused, the file never shrinks, and a write is refused if the file would reach the quota.
 */
import { plan } from '../../../src/maintenance/planner/plan.ts';
import { withoutPartitioned } from '../../../src/maintenance/planner/gates-members.ts';
import { pastCutOf, stepMsOf } from '../../../src/maintenance/planner/quota/depth.ts';
import { growthSinceLastRun, GrowthTracker } from '../../../src/maintenance/planner/quota/growth.ts';
import { noticesOf } from '../../../src/maintenance/planner/quota/notices.ts';
import type { Action, ClusterState, Growth, Notice } from '../../../src/maintenance/planner/types.ts';
import { withChange } from '../../../src/maintenance/record-entries.ts';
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
  /** What is wrong with the third member. With `holds-pages`, it frees nothing, and no metric says why. */
  readonly trouble?: 'down' | 'partitioned' | 'holds-pages' | undefined;
  /** The free pages that are too scattered for new values. */
  readonly scattered?: number;
  /** A compaction scans 40 000 keys in a second. */
  readonly keys?: number;
  /** The first revisions, which created the live keys and contain no history. */
  readonly liveRevisions?: number;
}

export interface Outcome {
  refusedSeconds: number;
  /** The share of the quota in use before each round that has cut, that of the history after it, and the share of the revisions that stayed. */
  readonly cuts: { readonly inUse: number; readonly kept: number; readonly keptRevisions: number; readonly steps: number }[];
  readonly notices: (Notice & { readonly second: number })[];
  /** Each call of the planner. One without an action ends its round. */
  readonly plans: { readonly second: number; readonly state: ClusterState; readonly action: Action | undefined }[];
}

const JOB_START_SECONDS = 3;
const SCANNED_KEYS_PER_SECOND = 40_000;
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
    tracker.observe(
      { inUseBytes: cluster.inUse, quotaBytes: QUOTA, revision: cluster.state().revision, fileBytes: cluster.file },
      cluster.second * 1000,
    );
    if (tracker.isRoundDue) {
      const { growth } = tracker;
      tracker.markPlanned();
      cluster.pass(JOB_START_SECONDS);
      const steps = cluster.cut(growth);
      tracker.markFinished({ stepMs: stepMsOf(cluster.state()), wasCut: steps > 0 });
    } else cluster.pass(Math.floor(tracker.probeIntervalMs / 1000));
  }
}

function runTimer(cluster: GrowingCluster, everySeconds: number): void {
  while (!cluster.hasEnded) {
    cluster.cut(growthSinceLastRun(cluster.state()));
    const { nowMs, revision } = cluster.state();
    const lastRun = { atMs: nowMs, inUseBytes: cluster.inUse };
    cluster.past = withChange(cluster.past, { kind: 'observed', mark: { timeMs: nowMs, revision }, lastRun });
    cluster.pass(everySeconds - (cluster.second % everySeconds));
  }
}

class GrowingCluster {
  readonly outcome: Outcome = { refusedSeconds: 0, cuts: [], notices: [], plans: [] };
  past = EMPTY_PAST;
  second = 0;
  readonly #story: Story;
  /** Runs of revisions of one size, oldest first. */
  readonly #runs: { last: number; bytesEach: number }[];
  #live: number;
  #history: number;
  #file: number;
  /** What would be in use without any compaction. */
  #unfreed: number;
  #revision: number;
  #compacted = 0;
  #compactorTarget = 0;

  constructor(story: Story) {
    this.#story = story;
    this.#live = story.live * QUOTA;
    this.#history = story.history * QUOTA;
    this.#file = this.inUse;
    const { liveRevisions = 0, revisions } = story;
    this.#revision = liveRevisions + revisions;
    this.#runs = [
      { last: liveRevisions, bytesEach: 0 },
      { last: this.#revision, bytesEach: this.#history / revisions },
    ];
    this.#unfreed = this.inUse;
  }

  get inUse(): number {
    return Math.round(this.#live + this.#history);
  }

  get file(): number {
    return this.#file;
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

  /** A compaction frees its space when it has scanned the live keys. @returns the number of steps */
  cut(growth: Growth | undefined): number {
    const before = this.state(growth);
    const inUse = this.inUse / QUOTA;
    let steps = 0;
    for (; !this.hasEnded; steps++) {
      const planned = this.state(growth);
      const { action } = plan(planned, POLICY, { kind: 'cut', since: before.nowMs });
      this.outcome.plans.push({ second: this.second, state: planned, action });
      if (action === undefined) break;
      if (action.kind !== 'compact' || action.cut === undefined || steps > 40) throw new Error(`step ${steps}: ${JSON.stringify(action)}`);
      this.pass(Math.ceil(this.#keys / SCANNED_KEYS_PER_SECOND));
      const revision = BigInt(action.revision);
      this.#compact(Number(revision));
      const cut = pastCutOf(action.cut, revision, planned, this.state(growth));
      this.past = withChange(this.past, { kind: 'compacted', atMs: cut.atMs, revision, oneOff: true, cut });
    }
    const keptRevisions = (this.#revision - this.#compacted) / Number(before.revision - before.compactRevision!);
    if (steps > 0) this.outcome.cuts.push({ inUse, kept: this.#history / QUOTA, keptRevisions, steps });
    for (const notice of noticesOf(before, this.state(growth), POLICY)) this.outcome.notices.push({ ...notice, second: this.second });
    return steps;
  }

  get #keys(): number {
    return this.#story.keys ?? 1000;
  }

  state(growth?: Growth): ClusterState {
    const { compactor, trouble, load } = this.#story;
    const healthy = { dbSize: this.#file, dbSizeInUse: this.inUse };
    const held = Math.min(QUOTA - 1, this.#unfreed);
    const third = {
      down: { reachable: false, stopped: true, readMs: undefined, dbSize: 0, dbSizeInUse: 0 },
      partitioned: { leader: '', readMs: undefined, dbSize: QUOTA - 1, dbSizeInUse: QUOTA - 1 },
      'holds-pages': { dbSize: held, dbSizeInUse: held },
    };
    const isGrowing = (load(this.second).live ?? 0) > (load(this.second).history ?? 0);
    const writer = { writer: 'hoarder', place: 'Secret', bytes: 1, totalBytes: 1 };
    const state = clusterOf(3, {
      each: (number) => (number === 3 && trouble !== undefined ? third[trouble] : healthy),
      nowMs: NOW_MS + this.second * 1000,
      revision: BigInt(this.#revision),
      compactRevision: BigInt(this.#compacted),
      kubernetes: compactor === 'kubernetes',
      autoCompaction: compactor === 'etcd' ? { ms: COMPACTOR_SECONDS * 1000 } : undefined,
      window: { configured: true, open: false, nextMs: undefined },
      live: { keys: this.#keys, isGrowing, bytes: this.#live, storedBytes: this.#live, whole: true, writer },
      past: this.past,
      growth,
    });
    return { ...state, members: withoutPartitioned(state.members, () => 0) };
  }

  #write(): void {
    const { history = 0, live = 0 } = this.#story.load(this.second);
    const bytes = (history + live) * QUOTA;
    if (bytes === 0) return;
    const scattered = (this.#story.scattered ?? 0) * QUOTA;
    if (this.inUse + scattered + bytes >= QUOTA) {
      this.outcome.refusedSeconds += 1;
      return;
    }
    const revisions = Math.ceil(bytes / this.#story.valueBytes);
    this.#revision += revisions;
    this.#runs.push({ last: this.#revision, bytesEach: (history * QUOTA) / revisions });
    this.#history += history * QUOTA;
    this.#live += live * QUOTA;
    this.#unfreed += bytes;
    this.#file = Math.max(this.#file, this.inUse + scattered);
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
