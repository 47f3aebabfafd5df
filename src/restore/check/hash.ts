/**
 * Compares the hash of one restored member with the restore record.
 *
 * The hash depends on two revisions: the hashed revision and the compact revision. For revision 0, a member hashes its
 * current revision and reports which one that is. For any other number, 3.5.5 and later may return a hash cached before
 * a compaction. Releases before 3.4.27 and 3.5.10 reject the compact revision itself, which is the restored revision
 * after a revision bump. So revision 0 is requested as long as nothing has been written.
 */
import { WardenError } from '../../errors.ts';
import { compactedTo, type HashedMember, hashedMember } from '../../etcd/hashes.ts';
import type { MemberHash } from '../../etcd/types.ts';
import type { RestoreRecord } from '../../format/types.ts';
import type { Seen } from './look.ts';

/** @throws WardenError the same errors as `askHash` */
export type AskMember = (seen: Seen, revision: bigint) => Promise<MemberHash>;

export interface ComparedMember extends HashedMember {
  /** `past` means that the member no longer has the recorded state. */
  readonly verdict: 'recorded' | 'different' | 'past';
  readonly reason: string | undefined;
}

/** @throws WardenError any error from `ask`, except that a compacted revision yields the verdict `past` */
export async function compareHash(record: RestoreRecord, name: string, seen: Seen, ask: AskMember): Promise<ComparedMember> {
  const { status } = seen;
  const revision = BigInt(record.revision);
  if (status.revision === revision) {
    const answer = await ask(seen, 0n);
    // If the revisions differ, a client has written since the probe.
    if (answer.currentRevision === revision) return judged(record, name, answer, true);
  }
  try {
    return judged(record, name, await ask(seen, revision), false);
  } catch (error) {
    if (!(error instanceof WardenError) || error.code !== 'revision-compacted') throw error;
    const reason =
      record.revision === record.compactRevision
        ? `${name} is at revision ${status.revision}, and etcd ${status.version} no longer hashes the compacted revision ${revision}`
        : `${name} has compacted the restored revision ${revision}`;
    return { id: status.memberId, member: name, error: undefined, verdict: 'past', reason };
  }
}

function judged(record: RestoreRecord, name: string, answer: MemberHash, newest: boolean): ComparedMember {
  const member = hashedMember(answer.memberId, name, answer);
  const [theirs, recorded] = [compactedTo(answer), compactedTo({ compactRevision: BigInt(record.compactRevision) })];
  const is = (verdict: ComparedMember['verdict'], reason?: string): ComparedMember => ({ ...member, verdict, reason });
  if (theirs === recorded) {
    if (answer.hash === record.hash) return is('recorded');
    return is('different', `${name} has hash ${answer.hash} at revision ${record.revision}, but the restored hash is ${record.hash}`);
  }
  if (theirs > recorded)
    return is('past', `${name} has compact revision ${theirs}, but the restored compact revision is ${shown(recorded)}`);
  if (newest) return is('different', `${name} has compact revision ${shown(theirs)}, but the restored compact revision is ${recorded}`);
  return is('past', `${name} returned a hash cached before its last compaction, for compact revision ${shown(theirs)}`);
}

function shown(revision: bigint): string {
  return revision === 0n ? 'nothing' : String(revision);
}
