/** Tries what the next start needs while etcd still runs: the images of a static pod, and our TLS handshake. */
import type { JobContext } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import type { ClusterAccess, Member } from '../../etcd/types.ts';
import type { EtcdInstance, Launch } from '../../platform/instances/types.ts';
import { rehearseHandshake } from '../../platform/start/handshake.ts';
import { ensureImages } from '../../platform/start/images.ts';
import { readKubeletSockets } from '../../platform/start/kubelet.ts';
import { gate, type MemberGate } from '../rules.ts';

/** Pulls a missing image, as the kubelet would after the stop. */
export async function checkImages(
  { manifest }: Pick<EtcdInstance, 'manifest'>,
  { image }: Pick<Launch, 'image'>,
  context: Pick<JobContext, 'signal' | 'progress'>,
): Promise<MemberGate[]> {
  if (manifest === undefined || image === undefined) return [];
  try {
    const unchecked = await ensureImages(await readKubeletSockets('/'), [image], context);
    return unchecked.map((message) => gate('start-settings', 'warned', message));
  } catch (error) {
    context.signal.throwIfAborted();
    return [gateOf(error, 'refused')];
  }
}

/**
 * A failure refuses the restart only if our TLS settings are known to fit the cluster. Otherwise they may be the fault,
 * and must not keep a member down.
 * @param own undefined if the cluster cannot be queried
 */
export async function checkHandshake(
  next: Launch,
  own: Member | undefined,
  { tls = {} }: Pick<ClusterAccess, 'tls'>,
  signal: AbortSignal,
): Promise<MemberGate[]> {
  const url = lastingAddressOf(own, next) ?? next.clientUrls[0];
  if (url === undefined) return [];
  try {
    await rehearseHandshake(next, url, tls, signal);
    return [];
  } catch (error) {
    signal.throwIfAborted();
    const isTlsProven = own?.askedAt?.startsWith('https:') === true && own.status?.balanced !== true;
    return [gateOf(error, isTlsProven ? 'refused' : 'warned')];
  }
}

/** Returns the address at which the member is queried, unless it is a proxy or the edit gives it up. */
function lastingAddressOf(own: Member | undefined, next: Launch): string | undefined {
  if (own?.askedAt === undefined || own.status?.balanced === true) return undefined;
  const isGivenUp = own.clientUrls.includes(own.askedAt) && !next.clientUrls.includes(own.askedAt);
  return isGivenUp ? undefined : own.askedAt;
}

function gateOf(error: unknown, verdict: 'refused' | 'warned'): MemberGate {
  if (!(error instanceof WardenError)) throw error;
  return gate('start-settings', verdict, error.message, error.hint === undefined ? {} : { hint: error.hint });
}
