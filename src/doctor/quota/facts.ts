/** Builds the input for evaluating the quota from a maintenance probe of the members. */
import type { ClusterConfig } from '../../config/types.ts';
import { policyOf } from '../../maintenance/maintain.ts';
import { quotaWarningsOf } from '../../maintenance/planner/quota/notices.ts';
import type { MaintenanceReport, QuotaForecast } from '../../maintenance/status.ts';
import { compactorFactsOf, isMaintained } from './compactor.ts';
import type { QuotaFacts } from './types.ts';

export function quotaFacts(
  { observation: { state }, plan, samples }: Pick<MaintenanceReport, 'observation' | 'plan' | 'samples'>,
  maintenance: ClusterConfig['maintenance'],
  { by, forecast }: { readonly by: 'operator' | 'schedule'; readonly forecast: QuotaForecast | undefined },
): QuotaFacts {
  return {
    state,
    policy: policyOf(maintenance, true),
    plan,
    forecast,
    contents: undefined,
    warnings: quotaWarningsOf(state, policyOf(maintenance, false)),
    compactor: compactorFactsOf(state, maintenance),
    maintained: isMaintained(state, maintenance, { by, sampledMs: samples.sizes.at(-1)?.timeMs }),
  };
}
