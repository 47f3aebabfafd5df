/** Derives the next steps from the findings of `status`, using the same rules as `doctor`. */
import { newestFor } from '../../catalog/choice.ts';
import type { JobContext } from '../../context.ts';
import { advise } from '../../doctor/advice.ts';
import { nextSteps } from '../../doctor/urgency.ts';
import { collectAdviceFacts, collectRecoveryFacts } from '../../doctor/advice/facts.ts';
import { type Problem, problemsOf } from '../../doctor/problems.ts';
import { emptyView } from '../../doctor/unreachable-cluster.ts';
import type { Finding } from '../../doctor/types.ts';
import type { Step } from '../../step.ts';
import type { StatusFacts } from './gather.ts';

export interface StatusAdvice {
  /** The findings with their remedies. */
  readonly advised: readonly Finding[];
  /** The next steps in order. */
  readonly steps: readonly Step[];
  readonly problems: readonly Problem[];
}

export async function adviseStatus(
  findings: readonly Finding[],
  { cluster, name, etcd, stores, maintenance }: StatusFacts,
  context: JobContext,
): Promise<StatusAdvice> {
  const view = etcd.kind === 'probed' ? etcd.view : emptyView(name);
  const listed = stores.kind === 'listed' ? stores : undefined;
  const getMaintenance = () => (maintenance instanceof Error ? Promise.reject(maintenance) : Promise.resolve(maintenance));
  const newest = await collectRecoveryFacts({ cluster, view, context }, findings, {
    catalog: listed?.catalog,
    segments: () => Promise.resolve(listed?.changes?.segments ?? []),
  });
  const facts = await collectAdviceFacts({ cluster, view, context, maintenance: getMaintenance }, findings, {
    recorded: listed?.facts.disagreement,
    newestBackup: newestFor('restore', listed?.catalog.backups ?? [])?.id,
    ...newest,
  });
  const advised = advise(findings, facts);
  return { advised, steps: nextSteps(advised), problems: problemsOf(advised) };
}
