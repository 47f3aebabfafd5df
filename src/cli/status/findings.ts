/** Checks the quota for `status` with the same rules as `doctor`, but without additional requests. */
import type { ClusterConfig } from '../../config/types.ts';
import { evaluateQuota } from '../../doctor/quota/evaluate.ts';
import { quotaFacts } from '../../doctor/quota/facts.ts';
import type { Finding } from '../../doctor/types.ts';
import type { MaintenanceReport, QuotaForecast } from '../../maintenance/status.ts';
import { command } from '../../util/quote.ts';

/** A member that is close to its quota will raise the next NOSPACE alarm. `doctor` also determines what is filling it. */
export function quotaFindings(
  report: MaintenanceReport,
  maintenance: ClusterConfig['maintenance'],
  forecast: QuotaForecast | undefined,
): Finding[] {
  return evaluateQuota(quotaFacts(report, maintenance, { by: 'operator', forecast }))
    .filter(({ code }) => ['quota-near', 'defrag-lacks-space', 'defrag-paused'].includes(code))
    .map(({ before = [], change: _change, after: _after, ...finding }) => ({
      ...finding,
      steps: before.map(({ title, args }) => ({ title, commands: [command('etcd-warden', ...args)] })),
    }));
}
