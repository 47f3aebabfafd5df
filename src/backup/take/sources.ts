/** Chooses the members to stream from, and tries them until one delivers a usable snapshot. */
import type { LastRecorded } from '../../changes/last-recorded.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import { asError, WardenError } from '../../errors.ts';
import { chooseMembers } from '../../etcd/cluster/snapshot-candidates.ts';
import type { Candidate } from '../../etcd/types.ts';
import { NO_QUORUM_WARNING } from '../../format/backup-warnings.ts';
import type { Head } from '../../mvcc/head.ts';
import { memberText } from '../../util/names.ts';
import type { SnapshotRun } from './backup-run.ts';
import type { RunningChecks } from './checks.ts';
import { lackedQuorum, lagWarning, SideChoice } from './history.ts';
import { memberFailureOf, noSnapshotError, receiveFrom, type SnapshotTarget, type StreamedSnapshot } from './snapshot.ts';

interface Sources {
  /** In the order in which to try them. */
  readonly candidates: readonly Candidate[];
  /** Set if the members have diverged. */
  readonly sides: SideChoice | undefined;
}

export function chooseSources({ cluster, view, catalog, assignment }: SnapshotRun): Sources {
  const ranked = chooseMembers(view, cluster.member);
  if (view.divergence === undefined) return { candidates: ranked, sides: undefined };
  const sides = new SideChoice(view.divergence, catalog, assignment);
  return { candidates: sides.order(ranked), sides };
}

/**
 * Tries the members in order until one delivers an intact snapshot that continues the history. From the last member,
 * even a damaged snapshot is kept. The caller must dispose of the result.
 */
export async function receiveFromAnyMember(
  run: SnapshotRun,
  candidates: readonly Candidate[],
  target: SnapshotTarget,
  checks: RunningChecks,
): Promise<StreamedSnapshot> {
  const failures: { readonly endpoint: string; readonly error: Error }[] = [];
  for (const candidate of candidates) {
    const { name, endpoint } = candidate.status;
    const hasFallback = candidate !== candidates.at(-1);
    try {
      return await receiveAndScan(run, { candidate, hasFallback }, target, checks);
    } catch (thrown) {
      const error = memberFailureOf(thrown);
      if (error === undefined) throw thrown;
      failures.push({ endpoint, error });
      run.warn('member-failed', `the snapshot stream from ${name || endpoint} failed: ${error.message}`);
      // Wait for the requested hashes, because the next member must not hash and stream at the same time.
      await checks.proof.settled();
    }
  }
  throw noSnapshotError(run.cluster.name, failures);
}

interface Source {
  readonly candidate: Candidate;
  /** Whether another member can be tried if this one fails. */
  readonly hasFallback: boolean;
}

async function receiveAndScan(
  run: SnapshotRun,
  { candidate, hasFallback }: Source,
  target: SnapshotTarget,
  checks: RunningChecks,
): Promise<StreamedSnapshot> {
  const { sides, historyCheck, proof } = checks;
  const { received, end } = await receiveFrom(candidate, target, run.context);
  try {
    const { db, head, keys } = received;
    await sides?.requireHistory(candidate, () => historyCheck.continuesHistory(db, head));
    const recorded = await checks.lastRecorded;
    requireReportedRevision(head, candidate);
    warnOfLag(run, head, candidate, recorded);
    await historyCheck.evaluate(db, head, candidate, hasFallback);
    // The members compute their hashes while the rest of the file is scanned.
    proof.begin(head, keys, candidate.status);
    const attempt = await received.scan(!hasFallback);
    const streamEnd = await end;
    if (lackedQuorum(candidate.status, streamEnd.leaderAtEnd, run.view)) warnOfNoQuorum(run, candidate);
    return { candidate, attempt, ...streamEnd };
  } catch (error) {
    await end;
    await received.dispose(asError(error));
    throw error;
  }
}

/** Rejects a snapshot that is older than the status of its own member. */
function requireReportedRevision({ revision }: Head, { status }: Candidate): void {
  if (revision >= status.revision) return;
  // Behind a load balancer, the status may be that of another member.
  if (status.balanced === true) return;
  throw new WardenError(
    'verification-failed',
    `the snapshot of ${status.endpoint} has revision ${revision}, but the member was already at revision ${status.revision}`,
    { hint: 'the member was rolled back, or its database is damaged; back up a different member with --member' },
  );
}

/** Warns if newer data is known or likely, because a lagging member sends an old snapshot without any error. */
function warnOfLag(run: SnapshotRun, { revision }: Head, { status }: Candidate, recorded: LastRecorded | undefined): void {
  const { view } = run;
  const { parent } = run.assignment;
  const highest = observedClusterOf(view).revision;
  if (revision < highest && view.divergence === undefined)
    run.warn('lagging-member', `the snapshot has revision ${revision}, but another member was already at revision ${highest}`);
  const behind = lagWarning({ revision, status, view, parent, recorded });
  if (behind !== undefined) run.warn('lagging-member', behind);
  if (parent !== undefined && revision < BigInt(parent.manifest.revision))
    run.warn('older-than-last', `revision ${revision} is lower than revision ${parent.manifest.revision} of the last backup ${parent.id}`);
}

function warnOfNoQuorum({ warn }: SnapshotRun, { status }: Candidate): void {
  const member = memberText(status.name || status.endpoint);
  warn(
    NO_QUORUM_WARNING,
    `this backup may be stale: ${member} has no quorum, and the other members may have accepted newer writes. Check those members, and the network to them`,
  );
}
