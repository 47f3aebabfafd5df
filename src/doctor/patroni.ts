/** Finds the Patroni scopes that still wait for an operator after a restore. */
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { accessOf } from '../etcd/client/access.ts';
import { etcdctl } from '../etcd/client/etcdctl.ts';
import { withMember } from '../etcd/client/member-client.ts';
import { healthyOf } from '../etcd/cluster/voters.ts';
import type { ClusterView } from '../etcd/types.ts';
import { WAIT_LEASE } from '../mvcc/patroni.ts';
import { shortList } from '../util/words.ts';
import { abortAfter } from '../util/timeouts.ts';
import type { Finding } from './types.ts';

const READ_TIMEOUT_MS = 3_000;
const MAX_NAMED_KEYS = 3;

export interface PatroniReport {
  readonly findings: readonly Finding[];
  /** False if etcd did not say which keys wait. */
  readonly isChecked: boolean;
}

/** It takes one request, which reads no key. Rejects only if the signal aborts. */
export async function checkPatroni(
  cluster: ClusterConfig,
  view: Pick<ClusterView, 'members' | 'leader' | 'quorum'>,
  { signal, logger }: Pick<JobContext, 'signal' | 'logger'>,
): Promise<PatroniReport> {
  // A member that is down must not hide the wait. Followers forward the request to the leader.
  const healthy = healthyOf(view);
  const endpoint = (healthy.find(({ id }) => id === view.leader) ?? healthy[0])?.endpoint;
  if (!view.quorum || endpoint === undefined) return { findings: [], isChecked: false };
  let keys: string[];
  try {
    const timeout = abortAfter(READ_TIMEOUT_MS, signal);
    const attached = await withMember(accessOf(cluster), endpoint, (client) => client.leaseKeys(WAIT_LEASE, timeout));
    keys = attached
      .map(String)
      .filter((key) => key.endsWith('/status'))
      .toSorted();
  } catch (error) {
    signal.throwIfAborted();
    logger.debug({ error }, 'could not list the keys that make Patroni wait');
    return { findings: [], isChecked: false };
  }
  if (keys.length === 0) return { findings: [], isChecked: true };

  // Other clusters do not need the modules of a plan.
  const { electionStep } = await import('../restore/plan/clients.ts');
  const { title, commands, notes, decision } = electionStep(keys, (...args) => etcdctl(cluster, ...args));
  const measured = `no node is promoted until you delete ${shortList(keys, MAX_NAMED_KEYS)}`;
  return { findings: [{ code: 'patroni-waiting', measured, steps: [{ title, commands, notes, decision }] }], isChecked: true };
}
