/** Evaluates the members of a cluster from a single probe. Pure. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { Finding } from '../types.ts';
import { clocks, lags, quotas, versions } from './differences.ts';
import { nearLimits } from './file-limit.ts';
import { absences, composition, deadEndpoints, strayConditions } from './presence.ts';
import type { Condition, MembersObservation } from './types.ts';
import { replicationConditions } from './replication.ts';
import { probedAlarm } from '../assessment/alarms.ts';
import { compareNames } from '../../util/values.ts';

/**
 * For `status` and other callers that have only a view.
 * @param part any other known facts
 */
export function evaluateMembers(view: ClusterView, part: Partial<Omit<MembersObservation, 'view'>> = {}): Finding[] {
  return certainOf(conditionsOf(view, part)).map(({ finding }) => finding);
}

/** Selects the conditions that a single probe proves. */
export function certainOf(conditions: readonly Condition[]): Condition[] {
  return conditions.filter(({ needsTime }) => needsTime !== true);
}

/** The only source of findings about the members of a probe. `doctor`, `status` and the daemon differ only in how long they wait. */
export function conditionsOf(view: ClusterView, part: Partial<Omit<MembersObservation, 'view'>> = {}): Condition[] {
  const members = view.members.toSorted((a, b) => compareNames(labelOf(a), labelOf(b)));
  const observation: MembersObservation = {
    view: { ...view, members },
    samples: new Map(),
    ...part,
  };
  const urgent = [
    ...corruption(observation),
    ...replicationConditions(observation),
    ...strayConditions(observation),
    ...absences(observation),
  ];
  // Without quorum, the membership cannot be changed and no member keeps up.
  return view.quorum
    ? [
        ...urgent,
        ...deadEndpoints(observation),
        ...composition(observation),
        ...lags(observation),
        ...versions(observation),
        ...quotas(observation),
        ...clocks(observation),
        ...nearLimits(observation),
      ]
    : urgent;
}

function corruption({ view }: MembersObservation): Condition[] {
  return probedAlarm('CORRUPT', view).map((finding) => ({ key: 'corrupt', graceMs: 0, finding }));
}
