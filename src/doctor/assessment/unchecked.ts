/** Says which findings a probe or a doctor run could not check. Their absence does not mean that the problem is gone. Pure. */
import { knownQuorum } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { codesNeeding } from '../../telemetry/findings/findings.ts';
import { missingVotersOf } from '../members/presence.ts';

const ETCD_CODES = codesNeeding('any-member', 'quorum', 'every-voter');
const QUORUM_CODES = codesNeeding('quorum', 'every-voter');
const MEMBER_CODES = codesNeeding('every-voter');

/** @param view undefined if no member responds */
export function uncheckedCodesOf(view: ClusterView | undefined): readonly string[] {
  if (view === undefined) return ETCD_CODES;
  if (knownQuorum(view) === false) return QUORUM_CODES;
  return missingVotersOf(view).length > 0 ? MEMBER_CODES : [];
}
