/** Derives the next steps from the findings of `status`, using the same rules as `doctor`. */
import type { Catalog } from '../../catalog/types.ts';
import type { StoredSegment } from '../../changes/segments/stored-segments.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { advise, type AdviceFacts, nextSteps } from '../../doctor/advice.ts';
import { collectAdviceFacts, collectRecoveryFacts } from '../../doctor/advice/facts.ts';
import { emptyView } from '../../doctor/unreachable-cluster.ts';
import type { Finding } from '../../doctor/types.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { MaintenanceReport } from '../../maintenance/status.ts';
import type { Step } from '../../step.ts';

export interface StatusFacts extends Pick<AdviceFacts, 'recorded' | 'unreachable'> {
  readonly cluster: ClusterConfig;
  readonly name: string;
  readonly view: ClusterView | Error;
  readonly context: JobContext;
  readonly maintenance: MaintenanceReport | Error;
  readonly catalog: Catalog | undefined;
  readonly segments: readonly StoredSegment[];
}

export async function adviseStatus(
  findings: readonly Finding[],
  { cluster, name, view, context, maintenance, catalog, segments, recorded, unreachable }: StatusFacts,
): Promise<{ readonly advised: readonly Finding[]; readonly steps: readonly Step[] }> {
  const viewOrEmpty = view instanceof Error ? emptyView(name) : view;
  const getMaintenance = () => (maintenance instanceof Error ? Promise.reject(maintenance) : Promise.resolve(maintenance));
  const newest = await collectRecoveryFacts({ cluster, view: viewOrEmpty, context }, findings, {
    catalog,
    segments: () => Promise.resolve(segments),
  });
  const facts = await collectAdviceFacts({ cluster, view: viewOrEmpty, context, maintenance: getMaintenance }, findings, {
    recorded,
    unreachable,
    ...newest,
  });
  const advised = advise(findings, facts);
  return { advised, steps: nextSteps(advised) };
}
