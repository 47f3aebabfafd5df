/** Tracks how long a round waits for an obstacle to clear, and for the members to settle. All times are `performance.now()`. */
import { maximum } from '../util/arrays.ts';
import { predictedPauseMs } from './planner/defrag-rate.ts';
import { PARTITION_CERTAIN_MS } from './planner/partition.ts';
import type { ClusterState, Plan } from './planner/types.ts';
import type { StepContext } from './steps/step-context.ts';
import { OVERDUE_FACTOR } from './steps/defrag.ts';

export class RoundWaits {
  readonly #timings: StepContext['timings'];
  #obstacleDeadline = performance.now();
  #settledAt = performance.now();
  /** Undefined unless another process is defragmenting a member. */
  #foreignDefragDeadline: number | undefined;
  #partitionDeadline: number | undefined;

  constructor(timings: StepContext['timings']) {
    this.#timings = timings;
  }

  get mayWaitForObstacle(): boolean {
    return performance.now() < this.#obstacleDeadline;
  }

  get settleLeftMs(): number {
    return Math.max(0, this.#settledAt - performance.now());
  }

  restartObstacleTimeout(): void {
    this.#obstacleDeadline = performance.now() + this.#timings.obstacleTimeoutMs;
  }

  startSettling(settleMs: number): void {
    this.#settledAt = performance.now() + settleMs;
  }

  /** Extends the wait until a voter that is cut off from its peers counts as down. */
  followPartition({ noSpace }: Plan, { members }: ClusterState): void {
    const isUncertain = members.some(({ partitioned, stopped }) => partitioned === true && !stopped);
    if (!noSpace || !isUncertain) return;
    this.#partitionDeadline ??= performance.now() + PARTITION_CERTAIN_MS;
    if (performance.now() < this.#partitionDeadline) this.restartObstacleTimeout();
  }

  /** Extends the wait while another process defragments a member, until that is overdue. */
  followForeignDefrag({ frozenElsewhere }: Plan, { members }: ClusterState): void {
    if (frozenElsewhere !== true) {
      this.#foreignDefragDeadline = undefined;
      return;
    }
    const pausesMs = members.filter(({ reachable }) => reachable).map(predictedPauseMs);
    const overdueMs = Math.max(this.#timings.overdueMs, OVERDUE_FACTOR * maximum([0, ...pausesMs]));
    this.#foreignDefragDeadline ??= performance.now() + overdueMs;
    if (performance.now() < this.#foreignDefragDeadline) this.restartObstacleTimeout();
  }
}
