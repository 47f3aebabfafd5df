/** Checks the quorum of a probe without reads. After the majority fails, a member reports a leader for a few election timeouts. */
import { withMember } from '../client/member-client.ts';
import { memberErrorOf, NO_QUORUM_CODES } from '../error-causes.ts';
import type { ClusterAccess, ClusterView } from '../types.ts';
import { isVoter } from './cluster-view.ts';

/**
 * Unlike a probe with reads, this does not wait for an election if no voter reports a leader.
 * @returns the view, without quorum if no voter completes a linearizable read within the request timeout
 * @throws only when the signal aborts
 */
export async function confirmQuorum(access: ClusterAccess, view: ClusterView, signal: AbortSignal): Promise<ClusterView> {
  if (!view.quorum) return view;
  const voters = view.members.flatMap(({ status }) => status ?? []).filter(isVoter);
  const settled = new AbortController();
  const stop = AbortSignal.any([signal, settled.signal]);
  const reads = voters.map(({ endpoint }) => withMember(access, endpoint, (client) => client.linearizableRead(stop)));
  const failures = await Promise.any(reads).then(
    () => [],
    ({ errors }: AggregateError) => errors.map(memberErrorOf),
  );
  settled.abort();
  signal.throwIfAborted();
  // Other errors, such as missing credentials, do not contradict the reported leader.
  const isLost = failures.some(({ code }) => NO_QUORUM_CODES.has(code));
  return { ...view, quorum: !isLost };
}
