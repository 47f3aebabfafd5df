/** Receives a snapshot from a member, and records the member's status before and after the stream. */
import type { JobContext } from '../../../context.ts';
import { asError, WardenError } from '../../../errors.ts';
import { MemberClient } from '../../../etcd/client/member-client.ts';
import type { Candidate, ClusterAccess } from '../../../etcd/types.ts';
import type { RevisionMark } from '../../../format/types.ts';
import { temporaryName } from '../../../disk/temporary-files.ts';
import { LOG_MESSAGES } from '../../../telemetry/logger.ts';
import { receiveSnapshot, type AttemptResult, type SpooledSnapshot, type ReceiveOptions } from './attempt.ts';
import { clusterText } from '../../../util/names.ts';
import type { Warn } from '../../../format/backup-warnings.ts';

/** What the member reports after its stream has ended. */
interface StreamEnd {
  /** The revision before and after the stream. */
  readonly marks: readonly [RevisionMark, RevisionMark];
  readonly clusterIdAtEnd: bigint;
  /** 0 if the member has no leader. */
  readonly leaderAtEnd: bigint;
}

export interface StreamedSnapshot extends StreamEnd {
  readonly candidate: Candidate;
  readonly attempt: AttemptResult;
}

/** Where the snapshots go. */
export interface SnapshotTarget extends Pick<
  ReceiveOptions,
  'key' | 'spoolDirectory' | 'stores' | 'recipients' | 'indexScratch' | 'maxRate' | 'requireSpace'
> {
  readonly access: ClusterAccess;
  readonly warn: Warn;
}

/** @returns the snapshot, and `end`, which never rejects. Await `end` before closing the cluster client */
export async function receiveFrom(
  { status, drawbacks }: Candidate,
  target: SnapshotTarget,
  { signal, logger, now, progress }: JobContext,
): Promise<{ readonly received: SpooledSnapshot; readonly end: Promise<StreamEnd> }> {
  const { name, endpoint, role, revision } = status;
  for (const reason of drawbacks) target.warn('second-rate-member', reason);
  if (status.alarms.some((alarm) => alarm.type === 'NOSPACE'))
    target.warn('nospace-armed', 'the NOSPACE alarm is active: the cluster rejects writes');
  const markOf = (seen: bigint): RevisionMark => ({ time: now().toISOString(), revision: String(seen) });
  const before = markOf(revision);
  logger.info({ member: name, endpoint, role, revision: before.revision }, LOG_MESSAGES.memberChosen);
  const client = new MemberClient(target.access, endpoint);
  try {
    const received = await receiveSnapshot({
      ...target,
      client,
      member: name || endpoint,
      spoolName: temporaryName(),
      expectedBytes: status.dbSize,
      progress,
      logger,
      signal,
    });
    // Query the status now, because a member that is computing its hash for the proof would respond only afterwards.
    const end = client
      .status(signal)
      .catch((error: unknown) => {
        if (!signal.aborted) target.warn('member-gone', `${endpoint} did not respond after the stream: ${asError(error).message}`);
        return status;
      })
      .then((after): StreamEnd => ({ marks: [before, markOf(after.revision)], clusterIdAtEnd: after.clusterId, leaderAtEnd: after.leader }))
      .finally(() => client.close());
    return { received, end };
  } catch (error) {
    client.close();
    throw error;
  }
}

/** Builds the error for the case that every member has failed. */
export function noSnapshotError(cluster: string, failures: readonly { readonly endpoint: string; readonly error: Error }[]): WardenError {
  const hint = 'run `etcd-warden status`; this run stored nothing';
  const last = failures.at(-1)?.error;
  if (last === undefined) return new WardenError('failed', `no member of ${clusterText(cluster)} is available for a snapshot`, { hint });
  const known = last instanceof WardenError ? last : undefined;
  const details = failures.map(({ endpoint, error }) => `${endpoint}: ${error.message}`).join('; ');
  return new WardenError(known?.code ?? 'failed', `no member delivered a complete snapshot: ${details}`, {
    hint: known?.hint ?? hint,
    cause: last,
  });
}
