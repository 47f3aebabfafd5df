/**
 * Determines which members have wrong data, from hashes, revisions and earlier backups. Pure. `doctor`, `status`
 * and `member replace` all use this module, so that they never report different members.
 */
import { hex } from '../ids.ts';
import { type HashComparison, outvoted } from './hash-comparison.ts';
import { type RecordedDifference, unrepaired } from './recorded-difference.ts';
import type { ClusterView, Divergence, Member } from '../types.ts';
import { divergenceText, labelOf, leadingMajority, sideOf } from '../cluster/cluster-view.ts';

export interface DataEvidence {
  readonly view: Pick<ClusterView, 'members' | 'alarms' | 'listed' | 'divergence'>;
  /** Undefined if the members were not compared in this run. */
  readonly hashes?: HashComparison | undefined;
  readonly recorded?: RecordedDifference | undefined;
}

/**
 * `equal`: there is no sign of a difference, or all voters have the same data again. `named`: the listed members have
 * wrong data. `unknown`: members differ, or etcd reports that they do, but it is unknown which is correct.
 */
export interface DataVerdict {
  readonly kind: 'equal' | 'named' | 'unknown';
  /** Empty unless the kind is `named`. */
  readonly wrong: readonly Member[];
  /** The evidence as sentences, most informative first. */
  readonly evidence: readonly string[];
}

export function evaluateMemberData({ view, hashes, ...known }: DataEvidence): DataVerdict {
  const recorded = unrepaired(known.recorded, view);
  if (view.divergence !== undefined) return evaluateDivergence(view.divergence, view, recorded);
  const alarm = alarmText(view);
  const evidence = [...(hashes?.parts?.evidence ?? []), hashes?.message, recorded?.reason, alarm].filter((one) => one !== undefined);
  const verdict = (kind: DataVerdict['kind']): DataVerdict => ({ kind, wrong: [], evidence });
  if (hashes?.verdict === 'agree') return verdict('equal');
  const differ = hashes?.verdict === 'differ';
  // Some releases have a hashing bug. A mismatch then counts only together with the alarm.
  const compared = differ || alarm !== undefined ? (outvoted(hashes?.members ?? []) ?? hashes?.parts?.wrong ?? []) : [];
  if (compared.length > 0) return { kind: 'named', wrong: view.members.filter(({ id }) => compared.includes(id)), evidence };
  if (differ) return verdict('unknown');
  const ids = recorded?.wrong?.map(({ id }) => id);
  // A record may have only names, and a replacement member has the same name.
  if (ids === undefined || ids.includes(undefined)) return verdict(recorded === undefined && alarm === undefined ? 'equal' : 'unknown');
  return { kind: 'named', wrong: view.members.filter(({ id }) => ids.includes(hex(id))), evidence };
}

/** A backup has compared the sides with the backed-up history, so its verdict counts more than the majority. */
function evaluateDivergence(sides: Divergence, view: DataEvidence['view'], recorded: RecordedDifference | undefined): DataVerdict {
  const isAccused = ({ id }: { readonly id: bigint }): boolean => recorded?.wrong?.some((member) => member.id === hex(id)) === true;
  const remaining = sides.filter(({ members }) => !members.every(isAccused));
  const right = remaining.length === 1 ? remaining[0] : leadingMajority(sides);
  const evidence = [divergenceText(sides)];
  const isUndecided = recorded !== undefined && recorded.wrong === undefined;
  if (right === undefined || isUndecided || right.members.some(isAccused)) return { kind: 'unknown', wrong: [], evidence };
  return { kind: 'named', wrong: view.members.filter(({ id }) => ![right, undefined].includes(sideOf(sides, id))), evidence };
}

function alarmText({ alarms, members }: DataEvidence['view']): string | undefined {
  const alarmedIds = alarms.filter(({ type }) => type === 'CORRUPT').map(({ memberId }) => memberId);
  if (alarmedIds.length === 0) return undefined;
  const names = alarmedIds.flatMap((id) => (id === 0n ? [] : [labelOf(members.find((one) => one.id === id) ?? { id, name: '' })]));
  return names.length === 0 ? 'CORRUPT is active without a member ID' : `CORRUPT is active for ${names.join(', ')}`;
}
