/** With one or two voters, a defragmentation pauses the whole cluster. These rules decide when that is acceptable. */
import { plural } from '../../util/plural.ts';
import { formatDurationShort } from '../../util/units.ts';
import { checkOf, refused, type Check } from './check.ts';
import { predictedPauseMs } from './defrag-rate.ts';
import { isAboutToRaiseNoSpace, isNearQuota, sizesOf } from './thresholds.ts';
import { isConfirmed, type View } from './view.ts';

/** etcd's client renews a lease after a third of its TTL. A pause of another third may take twice as long as predicted. */
const LEASE_SHARE = 1 / 3;
/** Kubernetes controllers exit if they cannot renew their Lease object for 10 seconds. Those are not etcd leases. */
const KUBERNETES_PAUSE_MS = 4_000;
const UNKNOWN_LEASES_PAUSE_MS = 1_000;

export function pausesWholeCluster({ voters }: Pick<View, 'voters'>): boolean {
  return voters.length <= 2;
}

export function singleMember(view: View): Check {
  const { voters, policy, recovering, request, up } = view;
  const message = `the cluster has ${plural(voters.length, 'one voter', `${voters.length} voters`)}, so defragmentation pauses the whole cluster`;
  const allow = (why: string): Check => checkOf('single-member', 'overridden', `${message}; ${why}`);
  const refuse = (why: string): Check =>
    refused('single-member', `${message}${why}`, {
      hint: ({ all }) => `${all === undefined ? '' : `manually: ${all}; `}for the daemon: \`maintenance.allowSingleMember: true\``,
    });

  if (policy.allowSingleMember) return allow('maintenance.allowSingleMember allows this');
  if (isConfirmed(view)) return allow('--yes allows this');
  if (policy.binding.allowSingleMember) return refuse(', and maintenance.allowSingleMember is set to false');
  if (recovering) return allow('the cluster already rejects writes');

  const full = up.filter((member) => isNearQuota(sizesOf(member), policy));
  if (request.kind !== 'routine' || full.length === 0) return refuse('');
  if (full.every((member) => isAboutToRaiseNoSpace(sizesOf(member), policy))) return allow('the next write would raise NOSPACE');
  const pauseMs = Math.max(...full.map(predictedPauseMs));
  const exceeded = pauseLimitsOf(view).find(({ ms }) => pauseMs > ms);
  const pause = formatDurationShort(pauseMs);
  if (exceeded !== undefined) return refuse(` for about ${pause}, which is too long for ${exceeded.what}`);
  return allow(`it is near its quota, and about ${pause} is short enough for the leases of its clients`);
}

function pauseLimitsOf({ state: { leases, kubernetes } }: View): readonly { readonly ms: number; readonly what: string }[] {
  const limits = [];
  if (leases === undefined) limits.push({ ms: UNKNOWN_LEASES_PAUSE_MS, what: 'leases that could not be read' });
  else if (leases.shortestTtlMs !== undefined)
    limits.push({ ms: LEASE_SHARE * leases.shortestTtlMs, what: `a client's lease of ${formatDurationShort(leases.shortestTtlMs)}` });
  if (kubernetes !== false) limits.push({ ms: KUBERNETES_PAUSE_MS, what: 'the leader elections of Kubernetes' });
  return limits;
}
