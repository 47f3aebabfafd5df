/** Evaluates the members of a cluster from a single probe. Pure. */
import { labelOf } from '../../etcd/view.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { Finding } from '../types.ts';
import { clocks, lags, quotas, versions } from './differences.ts';
import { absences, composition, deadEndpoints, strangers } from './presence.ts';
import type { Condition, Sight } from './types.ts';

/**
 * For `status` and other callers that have only a view.
 * @param part any other known facts
 */
export function judgeMembers(view: ClusterView, part: Partial<Omit<Sight, 'view'>> = {}): Finding[] {
  return conditionsOf(view, part).flatMap(({ finding, needsTime }) => (needsTime === true ? [] : [finding]));
}

export function conditionsOf(view: ClusterView, part: Partial<Omit<Sight, 'view'>> = {}): Condition[] {
  const members = view.members.toSorted((a, b) => labelOf(a).localeCompare(labelOf(b), 'en', { numeric: true }));
  const sight: Sight = {
    view: { ...view, members },
    figures: new Map(),
    ...part,
  };
  const urgent = [...corruption(sight), ...strangers(sight), ...absences(sight)];
  // Without quorum, the membership cannot be changed and no member keeps up.
  return view.quorum
    ? [...urgent, ...deadEndpoints(sight), ...composition(sight), ...lags(sight), ...versions(sight), ...quotas(sight), ...clocks(sight)]
    : urgent;
}

function corruption({ view }: Sight): Condition[] {
  const accused = view.alarms.filter(({ type }) => type === 'CORRUPT').map(({ memberId }) => memberId);
  if (accused.length === 0) return [];
  const names = accused.flatMap((id) => (id === 0n ? [] : [labelOf(view.members.find((one) => one.id === id) ?? { id, name: '' })]));
  const measured =
    names.length === 0 ? 'the CORRUPT alarm is active, but names no member' : `the CORRUPT alarm is active for ${names.join(', ')}`;
  return [{ key: 'corrupt', normalMs: 0, finding: { code: 'corrupt-alarm', measured } }];
}
