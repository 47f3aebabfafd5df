/** Adds the recommended next steps to a refusal, as `status` and `doctor` show them. */
import { advise } from '../doctor/advice.ts';
import { nextSteps } from '../doctor/urgency.ts';
import { collectAdviceFacts } from '../doctor/advice/facts.ts';
import { accessOf } from '../etcd/client/access.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import type { ClusterView } from '../etcd/types.ts';
import { reportMaintenance } from '../maintenance/status.ts';
import { clusterOf } from '../store/stores.ts';
import { nextText } from './output/steps.ts';
import { chosenCluster } from './selection.ts';
import { assessCluster } from '../doctor/assessment/assess.ts';
import { evaluateSuccession } from '../doctor/members/succession.ts';
import { peekSuccessionState } from '../backup/succession/guard.ts';
import type { CommandResult, Invocation } from './command.ts';

/** @param knownView the latest cluster probe, if it included reads */
export async function withNextSteps(
  result: CommandResult,
  { loaded, context }: Invocation,
  knownView?: ClusterView,
): Promise<CommandResult> {
  const { signal, logger } = context;
  try {
    const cluster = clusterOf(loaded.config, chosenCluster(loaded));
    const view = knownView ?? (await probeCluster(accessOf(cluster), { signal, logger, reads: true }));
    const state = view.strays.length > 0 ? await peekSuccessionState(cluster, view, context) : undefined;
    const succession = state && { state, findings: evaluateSuccession(state, cluster.backup.stores.length > 0) };
    const { findings } = assessCluster({ view, succession }, context.now().getTime());
    const maintenance = () => reportMaintenance(cluster, context, { view });
    const facts = await collectAdviceFacts({ cluster, view, context, maintenance }, findings);
    return { ...result, text: [result.text, nextText(nextSteps(advise(findings, facts)))] };
  } catch {
    signal.throwIfAborted();
    // The refusal is still useful without the next steps.
    return result;
  }
}
