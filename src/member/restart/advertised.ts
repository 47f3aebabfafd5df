/** Checks that clients reach a restarted member at the addresses that it advertises. Its own host may reach it at others. */
import type { JobContext } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import type { ClusterAccess, Member } from '../../etcd/types.ts';
import type { EtcdInstance, Launch } from '../../platform/instances/types.ts';
import { AGAIN, poll } from '../../util/polling.ts';
import { checkDirectly, type DirectResult, findAccessesAt } from './direct-check.ts';

export interface AdvertisedAddress {
  readonly access: ClusterAccess;
  /** The restart adds it. */
  readonly isNew: boolean;
}

interface AdvertisedFacts {
  readonly instance: EtcdInstance;
  readonly next: Launch;
  /** Undefined if the cluster cannot be queried. */
  readonly own: Member | undefined;
  readonly configured: ClusterAccess;
}

const POLL_MS = 500;
/** A load balancer needs a few health checks until it uses the member again. */
const GRACE_MS = 30_000;

/**
 * Returns the addresses that must respond after the restart: the new ones, and those that respond now. An address that
 * this host has never reached, as behind NAT, proves nothing. Call it while etcd still runs.
 */
export async function findRequiredAddresses(
  { instance, next, own, configured }: AdvertisedFacts,
  signal: AbortSignal,
): Promise<AdvertisedAddress[]> {
  const { effective: running, identity } = instance;
  // The settings do not show URLs that are computed at the start.
  const advertisedBy = ({ clientUrls }: Launch): readonly string[] => (clientUrls.length > 0 ? clientUrls : (own?.clientUrls ?? []));
  const urls = advertisedBy(next).filter((url) => /^https?:/.test(url) && URL.canParse(url));
  const found = await Promise.all(
    urls.map(async (url): Promise<AdvertisedAddress[]> => {
      const isNew = !advertisedBy(running).includes(url);
      if (!isNew) {
        const before = await checkDirectly(await findAccessesAt([url], running, configured, signal), { identity, raftIndex: 0n }, signal);
        if (before.responder === undefined) return [];
      }
      return (await findAccessesAt([url], next, configured, signal)).map((access) => ({ access, isNew }));
    }),
  );
  return found.flat();
}

/** @throws WardenError `surprise` if one of the addresses does not respond in time */
export async function waitForAddresses(
  addresses: readonly AdvertisedAddress[],
  { label, identity, timeoutMs }: Pick<EtcdInstance, 'label' | 'identity'> & { readonly timeoutMs: number },
  { signal }: Pick<JobContext, 'signal'>,
): Promise<void> {
  for (const address of addresses)
    await poll({ timeoutMs: Math.min(timeoutMs, GRACE_MS), intervalMs: POLL_MS, signal }, async ({ isOverdue }) => {
      const result = await checkDirectly([address.access], { identity, raftIndex: 0n }, signal);
      if (isReached(address, result)) return;
      if (!isOverdue()) return AGAIN;
      const message = `${label} was restarted, but does not respond at its advertised address ${address.access.endpoints[0]}: ${result.message}`;
      throw new WardenError('surprise', message, {
        hint: 'restart no other member until listen-client-urls and advertise-client-urls match',
      });
    });
}

/** An address that worked before may be a load balancer, which has chosen another member. */
function isReached({ isNew }: AdvertisedAddress, { responder }: DirectResult): boolean {
  return responder === 'member' || (responder === 'peer' && !isNew);
}
