/** Follows the writes of clients, because etcd updates its bytes in use only when it commits. */
import { ownKey } from '../../etcd/kv/own-keys.ts';
import { AGAIN, poll } from '../../util/polling.ts';
import { wait } from '../../util/waiting.ts';
import type { ClusterState, MemberState } from '../planner/types.ts';
import { withStepClient, type StepContext } from './step-context.ts';

/** Freed pages count only after up to this many commits. */
export const STALE_COMMITS = 3;
/** etcd commits pending writes every 100 ms (--backend-batch-interval). */
const COMMIT_INTERVAL_MS = 125;
/** Clients are writing if the revision advances in two of these intervals. One write may be our own. */
const WATCHED_INTERVALS = 4;
/** The last write that is seen may not be committed yet. */
const AWAITED_ADVANCES = STALE_COMMITS + 1;

/** Under an alarm only deletes advance the revision, and they may end at any time. */
export async function areClientsWriting(state: ClusterState, context: StepContext): Promise<boolean> {
  return state.alarms.length === 0 && seesAdvances(2, WATCHED_INTERVALS, state, context);
}

/** Waits until the writes of clients have caused enough commits. If they have stopped, our own writes take their place. */
export async function awaitCommits(state: ClusterState, context: StepContext): Promise<void> {
  const { maintenanceClient, keyPrefix, signal } = context;
  if (await seesAdvances(AWAITED_ADVANCES, AWAITED_ADVANCES * WATCHED_INTERVALS, state, context)) return;
  for (let commit = 0; commit < STALE_COMMITS; commit++) {
    signal.throwIfAborted();
    // Without this write, the size is only stale for a while.
    await maintenanceClient.provePut(ownKey(keyPrefix, 'probe'), signal).catch(() => undefined);
    await wait(intervalMsOf(context), signal);
  }
}

function intervalMsOf({ timings }: StepContext): number {
  return Math.min(COMMIT_INTERVAL_MS, timings.pollMs);
}

async function seesAdvances(wanted: number, intervals: number, state: ClusterState, context: StepContext): Promise<boolean> {
  const { signal } = context;
  const member = fastestVoterOf(state);
  if (member === undefined) return false;
  const intervalMs = intervalMsOf(context);
  let revision: bigint | undefined;
  let advances = 0;
  return withStepClient(context, member, (client) =>
    poll({ timeoutMs: Infinity, intervalMs, signal }, async ({ attempt }) => {
      const status = await client.status(signal).catch(() => undefined);
      if (status === undefined) return false;
      if (revision !== undefined && status.revision > revision) advances += 1;
      revision = status.revision;
      if (advances >= wanted) return true;
      return attempt > intervals ? false : AGAIN;
    }),
  );
}

function fastestVoterOf({ members }: ClusterState): MemberState | undefined {
  const serving = members.filter(({ readMs }) => readMs !== undefined);
  return serving.toSorted((a, b) => a.readMs! - b.readMs!)[0];
}
