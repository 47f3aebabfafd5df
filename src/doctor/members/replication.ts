/** Evaluates members that respond, but have other data or complete no writes. Pure. */
import { divergenceText, labelOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { Finding } from '../types.ts';
import type { Condition, MembersObservation } from './types.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { memberText } from '../../util/names.ts';

export const REPLICATION_FAULT_CODES = ['members-diverged', 'writes-time-out'] as const;

/** A probe confirms both findings before it reports them, so they need no grace period. */
export function replicationConditions({ view, samples }: MembersObservation): Condition[] {
  return replicationFaultsOf(view, samples).map((finding) => ({ key: finding.code, graceMs: 0, finding }));
}

export function replicationFaultsOf(view: ClusterView, samples: MembersObservation['samples'] = new Map()): Finding[] {
  const { divergence } = view;
  const diverged: Finding[] = divergence === undefined ? [] : [{ code: 'members-diverged', measured: divergenceText(divergence) }];
  return [...diverged, ...writeFailures({ view, samples })];
}

function writeFailures({ view, samples }: MembersObservation): Finding[] {
  const failing = view.members.filter(({ writeFailure }) => writeFailure !== undefined);
  if (failing.length === 0) return [];
  const subject = failing.map(labelOf).join(', ');
  const evidence = failing.flatMap((member) => {
    const failed = samples.get(hex(member.id))?.failedWrites ?? 0;
    return [
      ...(member.writeFailure === 'dropped'
        ? [`${memberText(labelOf(member))} commits raft entries but skips them, as etcd does after its WAL was deleted or rolled back`]
        : []),
      ...(failed > 0 ? [`${memberText(labelOf(member))} reports ${failed} failed proposals since it started`] : []),
    ];
  });
  return [{ code: 'writes-time-out', subject, measured: `reads through ${subject} work, but two test proposals timed out`, evidence }];
}
