/** A recovered member writes the same log as one that was started by mistake. Only the succession record tells them apart. */
import type { LogReport } from '../../doctor/log/read.ts';
import type { Finding } from '../../doctor/types.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import type { Succession } from '../../format/succession.ts';
import { assessSuccession } from '../../backup/succession/assess.ts';
import { peekSuccessions } from '../../backup/succession/in-stores.ts';
import { graphOf } from '../../format/succession-graph.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { Invocation } from '../command.ts';

const PROBE_TIMEOUT_MS = 10_000;

type RecoveryInvocation = Pick<Invocation, 'context' | 'loadWithStores'>;

/** Drops the advice to replace a member of the other cluster, if a recovery connects the two. */
export async function deferToRecovery({ findings, members }: LogReport, invocation: RecoveryInvocation): Promise<readonly Finding[]> {
  const records = await findRecords(invocation);
  const recovery = members
    .flatMap(({ cluster, foreignContacts }) =>
      graphOf(records)
        .familyOf(cluster)
        .records.filter((each) => foreignContacts.has(each.predecessor) || foreignContacts.has(each.successor)),
    )
    .at(-1);
  if (recovery === undefined) return findings;
  const { host, time, predecessor, successor } = recovery;
  const evidence = [`the recovery on ${host} at ${time} created cluster ${successor} from cluster ${predecessor}`];
  const steps = [{ title: 'show which cluster counts, and how the other members join it', commands: ['etcd-warden doctor'] }];
  const remedy = 'Run `etcd-warden doctor`, and leave the members as they are until then.';
  return findings.map((finding) => (finding.code === 'other-cluster' ? { ...finding, evidence, remedy, steps } : finding));
}

/** Queries only configured stores and endpoints, because the log may come from anywhere. */
async function findRecords({ loadWithStores, context }: RecoveryInvocation): Promise<Succession[]> {
  const loaded = loadWithStores?.();
  if (loaded === undefined) return [];
  const { config, hasConnection } = loaded;
  const found = Object.values(config.clusters).map(async (cluster) => {
    const stored = await peekSuccessions(cluster, { ...context, config });
    if (!hasConnection) return stored;
    const access = accessOf(cluster);
    const signal = abortAfter(PROBE_TIMEOUT_MS, context.signal);
    const view = await probeCluster(access, { signal }).catch(() => undefined);
    if (view === undefined) return stored;
    return [...stored, ...(await assessSuccession(access, view, { keyPrefix: cluster.keyPrefix, stored }, context)).records];
  });
  return (await Promise.all(found)).flat();
}
