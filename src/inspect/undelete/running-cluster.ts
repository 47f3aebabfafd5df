/** Opens the history of the running cluster, which a search for deletions reads first. */
import { scratchDirectory } from '../../config/scratch-directory.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import { openLiveHistory } from '../live-history/open.ts';
import type { LiveHistory, LiveHistoryRequest } from '../live-history/types.ts';
import { inspectScratch } from '../scratch.ts';

export interface RunningCluster {
  readonly config: ClusterConfig;
  readonly view: ClusterView;
  readonly history: LiveHistory;
  readonly scratch: Scratch;
}

interface RunningQuery extends Pick<LiveHistoryRequest, 'range' | 'onlyKey'> {
  readonly config: ClusterConfig;
  /** Set if the caller has already probed the cluster. */
  readonly view?: ClusterView;
}

export async function withRunningCluster<Result>(
  context: JobContext,
  { config, ...wanted }: RunningQuery,
  work: (running: RunningCluster) => Promise<Result>,
): Promise<Result> {
  const { signal, progress, logger } = context;
  const access = accessOf(config);
  progress({ step: 'status', message: 'querying the members of the running cluster' });
  const view = wanted.view ?? (await probeCluster(access, { signal, logger }));
  const scratch = inspectScratch(scratchDirectory(context.config), { encrypted: true });
  const { member, backup } = config;
  const history = await openLiveHistory({ ...wanted, access, view, scratch, member, maxRate: backup.maxRate, progress, signal });
  try {
    return await work({ config, view, history, scratch });
  } finally {
    await history.directory.close();
  }
}
