/**
 * Implements `restore --check`. A cluster counts as restored if every member in the restore record responds with its
 * recorded ID, takes part in the quorum, and has exactly the data that was restored. The check waits for late members,
 * and stops at the first difference that waiting cannot resolve.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError, WardenError } from '../../errors.ts';
import { compareHashes, type HashedMember, onlyMoved } from '../../etcd/hashes.ts';
import { hex } from '../../etcd/ids.ts';
import { askHash } from '../../etcd/member-hash.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { bugAffecting } from '../../etcd-bugs.ts';
import type { RestoreRecord } from '../../format/types.ts';
import type { RestoreContext } from '../types.ts';
import { onlyExpired } from './expired.ts';
import { type ComparedMember, compareHash } from './hash.ts';
import { lookAtRestored, type Look, type Seen } from './look.ts';
import { compareMembers, type Comparison, nameOf } from './members.ts';
import type { RestoredCheck, RestoredMember, RestoredOutcome } from './types.ts';

export type { RestoredCheck, RestoredMember } from './types.ts';

export interface CheckOptions {
  readonly record: RestoreRecord;
  /** Has the endpoints of all members, or of some members that advertise the rest. */
  readonly access: ClusterAccess;
  readonly signal: AbortSignal;
  readonly progress: RestoreContext['progress'];
  /** How long to wait for late members. Defaults to one minute. */
  readonly timeoutMs?: number;
  /** The HashKV timeout for each member. The default allows for a slow disk. */
  readonly hashTimeoutMs?: number;
}

const PATIENCE_MS = 60_000;
const POLL_MS = 500;

/**
 * @throws WardenError an error that waiting cannot resolve: `login-failed`, `permission-denied` (HashKV needs the root
 *   role), `config-invalid`, `cluster-ids-disagree`, `separate-clusters`, `interrupted`
 */
export async function checkRestored(options: CheckOptions): Promise<RestoredCheck> {
  const { record, access, signal, progress } = options;
  const until = performance.now() + (options.timeoutMs ?? PATIENCE_MS);
  for (;;) {
    const look = await lookAtRestored(access, BigInt(`0x${record.clusterId}`), signal);
    const comparison = compareMembers(record, look);
    const { different, late, present } = comparison;
    const facts = { record, look, comparison, hashed: [] };
    if (different.length > 0) return finished('differs', different, facts);
    if (late.length === 0) return await checkHashes(options, facts);
    if (performance.now() >= until) return finished('waiting', late, facts);
    progress({ step: 'members', message: `${present.size} of ${record.members.length} members respond; waiting: ${late[0]}` });
    await sleep(POLL_MS, undefined, { signal });
  }
}

interface Facts {
  readonly record: RestoreRecord;
  readonly look: Look;
  readonly comparison: Comparison;
  readonly hashed: readonly (HashedMember & Partial<Pick<ComparedMember, 'verdict'>>)[];
}

/** Hashes the leader last, because no lease is renewed while the leader computes its hash. */
async function checkHashes(options: CheckOptions, facts: Facts): Promise<RestoredCheck> {
  const { record, access, hashTimeoutMs: timeoutMs } = options;
  const ask = ({ status }: Seen, revision: bigint) =>
    askHash(access, status, { label: nameOf(record, hex(status.memberId)), revision, timeoutMs }, options);
  const leads = ([, { status }]: readonly [string, Seen]): number => Number(status.role === 'leader');
  const hashed: ComparedMember[] = [];
  try {
    for (const [id, seen] of [...facts.comparison.present].toSorted((a, b) => leads(a) - leads(b))) {
      const member = await compareHash(record, nameOf(record, id), seen, ask);
      hashed.push(member);
      // Compaction applies to all members, so the rest cannot be compared with the record either.
      if (member.verdict === 'past') break;
    }
  } catch (error) {
    const code = error instanceof WardenError ? error.code : undefined;
    if (options.signal.aborted || code === 'permission-denied') throw error;
    const { message } = asError(error);
    return code === 'revision-future'
      ? finished('inconclusive', [`the members' revisions cannot be compared: ${message}`], { ...facts, hashed })
      : finished('waiting', [message], { ...facts, hashed });
  }
  const differing = hashed.filter(({ verdict }) => verdict === 'different');
  if (differing.length > 0) return judgeDifferences(differing, { ...facts, hashed });
  const past = hashed.find(({ verdict }) => verdict === 'past')?.reason;
  return past === undefined ? finished('restored', [], { ...facts, hashed }) : compareWithEachOther(past, options, facts);
}

/** Some etcd releases compute incorrect hashes. On those releases a mismatch proves nothing. */
function judgeDifferences(differing: readonly ComparedMember[], facts: Facts): RestoredCheck {
  const reasons = differing.flatMap(({ reason }) => reason ?? []);
  const versions = differing.map(({ id }) => facts.comparison.present.get(hex(id))?.status.version ?? '');
  const excuse = versions.map((version) => bugAffecting('hash', version)).find((each) => each !== undefined);
  return excuse === undefined ? finished('differs', reasons, facts) : finished('inconclusive', [...reasons, `but ${excuse}`], facts);
}

/** @param past why the members can no longer be compared with the restore record */
async function compareWithEachOther(past: string, options: CheckOptions, facts: Facts): Promise<RestoredCheck> {
  const { record, access, signal, hashTimeoutMs: timeoutMs } = options;
  const [first] = facts.comparison.present.values();
  const since = first && (await onlyExpired(record, first, access, signal));
  if (since !== undefined && since.keyCount !== record.keyCount)
    return finished(
      'differs',
      [`there are ${since.keyCount} keys at revision ${record.revision}, but ${record.keyCount} were restored`],
      facts,
    );
  const { verdict, message, members } = await compareHashes(facts.look, { access, context: options, timeoutMs });
  const compared = { ...facts, hashed: members };
  if (since !== undefined && (verdict === 'agree' || members.length === 1)) {
    const why = `only ${since.expired} keys have changed since the restore, because their leases expired. After such a change this etcd release cannot hash the restored revision, so the key count was compared instead`;
    return finished('restored', [members.length === 1 ? why : `${why}; ${message}`], compared);
  }
  const outcome = { agree: 'agreed', differ: 'differs', unclear: onlyMoved(members) ? 'inconclusive' : 'waiting' } as const;
  const why = `clients have written since the restore, so the members were only compared with each other: ${past}`;
  return finished(outcome[verdict], [why, message], compared);
}

function finished(outcome: RestoredOutcome, reasons: readonly string[], { record, look, comparison, hashed }: Facts): RestoredCheck {
  const members = record.members.map(({ id, name }): RestoredMember => {
    const status = comparison.present.get(id)?.status;
    const found = hashed.find((each) => hex(each.id) === id);
    const verdict = found?.verdict ?? 'past';
    return {
      id,
      name,
      endpoint: status?.endpoint,
      version: status?.version,
      revision: (found?.currentRevision ?? status?.revision)?.toString(),
      compactRevision: found?.compactRevision?.toString(),
      hash: found?.hash,
      asRecorded: verdict === 'past' ? undefined : verdict === 'recorded',
      tookMs: found?.tookMs,
    };
  });
  return { outcome, members, reasons, notes: [...comparison.renamed, ...look.notes] };
}
