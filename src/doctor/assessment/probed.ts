/** Assesses the members from a single probe. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { evaluateMembers } from '../members/evaluate.ts';
import type { Finding } from '../types.ts';

/** @param view must include the results of linearizable reads */
export function probedFindings(view: ClusterView | undefined): Finding[] {
  return view === undefined ? [] : [...evaluateMembers(view), ...noSpaceFindings(view)];
}

function noSpaceFindings({ alarms, members }: ClusterView): Finding[] {
  const full = alarms.filter(({ type }) => type === 'NOSPACE');
  if (full.length === 0) return [];
  const names = full.map(({ memberId }) => labelOf(members.find(({ id }) => id === memberId) ?? { id: memberId, name: '' })).join(', ');
  return [{ code: 'no-space', subject: names, measured: `the NOSPACE alarm is active for ${names}` }];
}
