/** Reads the heartbeat interval and election timeout of members that run on this host. */
import type { ClusterView } from '../../etcd/types.ts';
import { settingOf } from '../../platform/settings.ts';
import { readUsedSettings } from '../used-settings.ts';
import { DEFAULT_RAFT_TIMINGS, type Timings } from './timings.ts';

/** @returns undefined if no member runs on this host, or its settings cannot be read */
export async function readCurrentTimings(
  view: Pick<ClusterView, 'clusterId' | 'members'>,
  signal: AbortSignal,
  root?: string,
): Promise<Timings | undefined> {
  const used = [...(await readUsedSettings(view, signal, root)).values()].find(({ complete, isRecorded }) => complete || isRecorded);
  return (
    used && {
      heartbeatMs: Number(settingOf(used, 'heartbeat-interval') || DEFAULT_RAFT_TIMINGS.heartbeatMs),
      electionMs: Number(settingOf(used, 'election-timeout') || DEFAULT_RAFT_TIMINGS.electionMs),
    }
  );
}
