/** The one diagnosis of a member that does not respond, for `doctor`, `status`, the daemon and `recover`. */
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { causeOf } from './cause.ts';
import { quorumText } from './fixes.ts';
import { gatherHostFacts } from './gather.ts';
import type { PeerOptions } from './peers.ts';
import type { Cause } from './types.ts';

export interface Diagnosis {
  /** Undefined if the member serves clients, or if this user cannot tell whether it runs. */
  readonly cause: Cause | undefined;
  /** What could not be seen, and why. */
  readonly gaps: readonly string[];
  readonly others: { readonly haveQuorum: boolean; readonly text: string };
}

/**
 * Examines a member of this host within ten seconds, and changes nothing. It does not read the journal of `recover`:
 * a member that a recovery keeps stopped has the cause `etcd-held`.
 * @throws only when the signal aborts
 */
export async function diagnoseHost(
  instance: EtcdInstance,
  signal: AbortSignal,
  options: PeerOptions = { keyPrefix: '/etcd-warden/' },
): Promise<Diagnosis> {
  const facts = await gatherHostFacts(instance, options, signal);
  const isServing = facts.process !== undefined && facts.port === 'responds';
  return {
    cause: causeOf(facts),
    gaps: isServing ? [] : facts.gaps,
    others: { haveQuorum: facts.peers.haveQuorum, text: quorumText(facts.peers) },
  };
}
