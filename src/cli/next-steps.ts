/** Adds the recommended next steps to a refusal, as `status` and `doctor` show them. */
import { advise, nextSteps } from '../doctor/advice.ts';
import { adviceFacts } from '../doctor/advice/facts.ts';
import { accessOf } from '../etcd/access.ts';
import { lookAtCluster } from '../etcd/look.ts';
import type { ClusterView } from '../etcd/types.ts';
import { reportMaintenance } from '../maintenance/status.ts';
import { clusterOf } from '../store/stores.ts';
import { nextText } from './output/steps.ts';
import { chosenCluster } from './selection.ts';
import { clusterFindings } from './status/findings.ts';
import type { Answer, Invocation } from './verb.ts';

/** @param known the latest cluster probe, if it included reads */
export async function withNextSteps(answer: Answer, { loaded, context }: Invocation, known?: ClusterView): Promise<Answer> {
  const { signal, logger } = context;
  try {
    const cluster = clusterOf(loaded.config, chosenCluster(loaded));
    const view = known ?? (await lookAtCluster(accessOf(cluster), { signal, logger, reads: true }));
    const findings = clusterFindings(view);
    const maintenance = () => reportMaintenance(cluster, context, { view });
    const facts = await adviceFacts({ cluster, view, context, maintenance }, findings);
    return { ...answer, text: [answer.text, nextText(nextSteps(advise(findings, facts)))] };
  } catch {
    signal.throwIfAborted();
    // The refusal is still useful without the next steps.
    return answer;
  }
}
