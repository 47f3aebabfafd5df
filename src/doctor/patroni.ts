/** Finds the Patroni scopes that still wait for an operator after a restore. */
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { etcdctl } from '../etcd/client/etcdctl.ts';
import { FailoverClient } from '../etcd/kv/failover-client.ts';
import { LEASE_KEYS } from '../etcd/transport/codecs.ts';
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
  view: Pick<ClusterView, 'clusterId' | 'quorum'>,
  { signal, logger }: Pick<JobContext, 'signal' | 'logger'>,
): Promise<PatroniReport> {
  if (!view.quorum) return { findings: [], isChecked: false };
  const client = new FailoverClient(accessOf(cluster), { clusterId: view.clusterId, logger });
  let keys: string[];
  try {
    const timeout = abortAfter(READ_TIMEOUT_MS, signal);
    const attached = await client.run('listing the keys that delay Patroni', timeout, ({ call }) => call(LEASE_KEYS, WAIT_LEASE));
    keys = attached.map(String).toSorted();
  } catch (error) {
    signal.throwIfAborted();
    logger.debug({ error: asError(error) }, 'could not list the keys that delay Patroni');
    return { findings: [], isChecked: false };
  } finally {
    client.close();
  }
  if (keys.length === 0) return { findings: [], isChecked: true };

  // Other clusters do not need the modules of a plan.
  const { electionStep } = await import('../restore/plan/clients.ts');
  const { title, commands, notes, decision } = electionStep(keys, (...args) => etcdctl(cluster, ...args));
  const measured = `no node is promoted until you delete ${shortList(keys, MAX_NAMED_KEYS)}`;
  return { findings: [{ code: 'patroni-waiting', measured, steps: [{ title, commands, notes, decision }] }], isChecked: true };
}
