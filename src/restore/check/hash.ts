/**
 * Compares the hash of one restored member with the restore record.
 *
 * The hash depends on two revisions: the hashed revision and the compact revision. For revision 0, a member hashes its
 * current revision and reports which one that is. For any other number, 3.5.5 and later may return a hash cached before
 * a compaction. Releases before 3.4.27 and 3.5.10 reject the compact revision itself, which is the restored revision
 * after a revision bump. So revision 0 is requested as long as nothing has been written.
 */
import { WardenError } from '../../errors.ts';
import { compactedTo, type HashedMember, hashedMember } from '../../etcd/hashkv/hash-comparison.ts';
import type { MemberHash } from '../../etcd/types.ts';
import type { RestoreRecord } from '../../format/types.ts';
import type { ObservedMember } from './probe.ts';
import { memberText } from '../../util/names.ts';

/** @throws WardenError the same errors as `fetchMemberHash` */
export type FetchMemberHash = (observed: ObservedMember, revision: bigint) => Promise<MemberHash>;

export interface ComparedMember extends HashedMember {
  /** `past` means that the member no longer has the recorded state. */
  readonly verdict: 'recorded' | 'different' | 'past';
  readonly reason: string | undefined;
}

/** @throws WardenError any error from `fetchHash`, except that a compacted revision yields the verdict `past` */
export async function compareHash(
  record: RestoreRecord,
  name: string,
  observed: ObservedMember,
  fetchHash: FetchMemberHash,
): Promise<ComparedMember> {
  const { status } = observed;
  const revision = BigInt(record.revision);
  if (status.revision === revision) {
    const response = await fetchHash(observed, 0n);
    // If the revisions differ, a client has written since the probe.
    if (response.currentRevision === revision) return evaluateHash(record, name, response, true);
  }
  try {
    return evaluateHash(record, name, await fetchHash(observed, revision), false);
  } catch (error) {
    if (!(error instanceof WardenError) || error.code !== 'revision-compacted') throw error;
    const reason =
      record.revision === record.compactRevision
        ? `${memberText(name)} has later writes, and etcd ${status.version} then no longer hashes the compacted revision ${revision}`
        : `${memberText(name)} has compacted the restored revision ${revision}`;
    return { id: status.memberId, member: name, error: undefined, verdict: 'past', reason };
  }
}

function evaluateHash(record: RestoreRecord, name: string, response: MemberHash, newest: boolean): ComparedMember {
  const member = hashedMember(response.memberId, name, response);
  const [actual, recorded] = [compactedTo(response), compactedTo({ compactRevision: BigInt(record.compactRevision) })];
  const withVerdict = (verdict: ComparedMember['verdict'], reason?: string): ComparedMember => ({ ...member, verdict, reason });
  if (actual === recorded) {
    if (response.hash === record.hash) return withVerdict('recorded');
    return withVerdict(
      'different',
      `${memberText(name)} has hash ${response.hash} at revision ${record.revision}, but the restored hash is ${record.hash}`,
    );
  }
  if (actual > recorded)
    return withVerdict('past', `${memberText(name)} has compact revision ${actual}, but the restored compact revision is ${recorded}`);
  if (newest)
    return withVerdict('different', `${memberText(name)} has compact revision ${actual}, but the restored compact revision is ${recorded}`);
  return withVerdict('past', `${memberText(name)} returned a hash cached before its last compaction, for compact revision ${actual}`);
}
