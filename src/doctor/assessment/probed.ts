/** Assesses the members and their quota from a single probe. */
import type { ClusterView } from '../../etcd/types.ts';
import { evaluateMembers } from '../members/evaluate.ts';
import type { Finding } from '../types.ts';
import { command } from '../../util/quote.ts';
import { evaluateQuota } from '../quota/evaluate.ts';
import type { QuotaFacts } from '../quota/types.ts';
import { warningFinding } from '../quota/warnings.ts';
import { probedAlarm } from './alarms.ts';

/** @param view must include the results of linearizable reads */
export function probedFindings(view: ClusterView | undefined): Finding[] {
  return view === undefined ? [] : [...evaluateMembers(view), ...probedAlarm('NOSPACE', view)];
}

/** Reports what will raise the next NOSPACE alarm, or keep it from being cleared. `doctor` adds the less urgent findings. */
export function urgentQuotaFindings(quota: QuotaFacts | undefined): Finding[] {
  if (quota === undefined) return [];
  const urgent = evaluateQuota(quota)
    .filter(({ code }) => ['quota-near', 'defrag-lacks-space', 'defrag-paused'].includes(code))
    .map(({ before = [], change: _change, after: _after, ...finding }) => ({
      ...finding,
      steps: before.map(({ title, args }) => ({ title, commands: [command('etcd-warden', ...args)] })),
    }));
  return [...urgent, ...(quota.warnings ?? []).map(warningFinding)];
}
