/** Reads the heartbeat interval and election timeout of members that run on this host. */
import type { ClusterView } from '../../etcd/types.ts';
import { listEtcdProcesses } from '../../platform/etcd-processes.ts';
import { valueOf } from '../../platform/settings.ts';
import { DEFAULT_TIMINGS, type Timings } from './timings.ts';

/** @returns undefined if no member runs on this host, or its settings cannot be read */
export async function readCurrentTimings(
  { members }: Pick<ClusterView, 'members'>,
  signal: AbortSignal,
  root?: string,
): Promise<Timings | undefined> {
  const urls = members.flatMap(({ clientUrls }) => clientUrls);
  for await (const process of listEtcdProcesses(root)) {
    signal.throwIfAborted();
    const advertised = valueOf(process, 'advertise-client-urls')?.split(',') ?? [];
    if (!process.complete || !advertised.some((url) => urls.includes(url.trim()))) continue;
    return {
      heartbeatMs: Number(valueOf(process, 'heartbeat-interval') ?? DEFAULT_TIMINGS.heartbeatMs),
      electionMs: Number(valueOf(process, 'election-timeout') ?? DEFAULT_TIMINGS.electionMs),
    };
  }
  return undefined;
}
