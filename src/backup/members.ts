/** Gets a snapshot from a member, and tells what the member was before and after. */
import type { JobContext } from '../context.ts';
import { asError, WardenError } from '../errors.ts';
import { MemberClient } from '../etcd/member.ts';
import type { Candidate, ClusterAccess } from '../etcd/types.ts';
import type { RevisionMark } from '../format/types.ts';
import { temporaryName } from '../store/temporary.ts';
import { LOG_MESSAGES } from '../telemetry/log-messages.ts';
import { receiveSnapshot, type AttemptResult, type Received, type ReceiveOptions } from './attempt.ts';

/** What the member tells when its stream has ended. */
interface End {
  /** Before and after the stream. */
  readonly marks: readonly [RevisionMark, RevisionMark];
  readonly clusterIdAtEnd: bigint;
}

export interface Streamed extends End {
  readonly candidate: Candidate;
  readonly attempt: AttemptResult;
}

/** Where the snapshots go. */
export interface Target extends Pick<ReceiveOptions, 'key' | 'spoolFolder' | 'stores' | 'recipients' | 'maxRate' | 'requireRoom'> {
  readonly access: ClusterAccess;
  readonly warn: (code: string, message: string) => void;
}

/** @returns `end` never rejects. Await it before the client of the cluster is closed */
export async function receiveFrom(
  { status, secondRate }: Candidate,
  target: Target,
  { signal, logger, now, progress }: JobContext,
): Promise<{ readonly received: Received; readonly end: Promise<End> }> {
  const { name, endpoint, role, clusterId, revision } = status;
  for (const reason of secondRate) target.warn('second-rate-member', reason);
  if (status.alarms.some((alarm) => alarm.type === 'NOSPACE'))
    target.warn('nospace-armed', 'NOSPACE is armed: the cluster accepts no writes');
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
    // Now, because a member that hashes its data for the proof would answer only afterwards.
    const end = client
      .status(signal)
      .catch((error: unknown) => {
        if (!signal.aborted) target.warn('member-gone', `${endpoint} did not answer after the stream: ${asError(error).message}`);
        return { clusterId, revision };
      })
      .then((after): End => ({ marks: [before, markOf(after.revision)], clusterIdAtEnd: after.clusterId }))
      .finally(() => client.close());
    return { received, end };
  } catch (error) {
    client.close();
    throw error;
  }
}

/** When every member has failed. */
export function noSnapshot(cluster: string, failures: readonly { readonly endpoint: string; readonly error: Error }[]): WardenError {
  const hint = 'see `etcd-warden status`; this run has stored nothing';
  const last = failures.at(-1)?.error;
  if (last === undefined) return new WardenError('failed', `no member of ${cluster} can be asked for a snapshot`, { hint });
  const known = last instanceof WardenError ? last : undefined;
  const sentences = failures.map(({ endpoint, error }) => `${endpoint}: ${error.message}`).join('; ');
  return new WardenError(known?.code ?? 'failed', `no member delivered a whole snapshot: ${sentences}`, {
    hint: known?.hint ?? hint,
    cause: last,
  });
}
