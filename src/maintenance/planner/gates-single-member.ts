/** With one or two voters, a defragmentation pauses the whole cluster. These rules decide when that is acceptable. */
import { maximum } from '../../util/arrays.ts';
import { plural } from '../../util/plural.ts';
import { formatDurationShort } from '../../util/units.ts';
import { checkOf, refusedCheck, type RuleCheck } from './check.ts';
import { predictedPauseMs, worstPauseMs } from './defrag-rate.ts';
import { cannotWait } from './free-pages.ts';
import { isNearQuota, sizesOf } from './thresholds.ts';
import { isConfirmed, type View } from './view.ts';

/** Patroni demotes its primary after `retry_timeout`, which by default is a third of its lease. */
const LEASE_SHARE = 1 / 3;
/** kube-vip before 1.1 gives up its address if it cannot renew its Lease object in this time. That is not an etcd lease. */
const KUBERNETES_DEADLINE_MS = 3_000;
/** By default, etcd grants no shorter lease. */
const UNKNOWN_LEASES_DEADLINE_MS = 2_000;

/** The time after which a client gives up. */
interface Deadline {
  readonly ms: number;
  readonly what: string;
}

export function singleMember(view: View): RuleCheck {
  const { voters, policy, recovering, request, up, state } = view;
  const message = `the cluster has ${plural(voters.length, 'one voter', `${voters.length} voters`)}, so defragmentation pauses the whole cluster`;
  const allow = (why: string): RuleCheck => checkOf('single-member', 'overridden', `${message}; ${why}`);
  const refuse = (why: string): RuleCheck =>
    refusedCheck('single-member', `${message}${why}`, {
      hint: ({ all }) => `${all === undefined ? '' : `manually: ${all}; `}for the daemon: \`maintenance.allowSingleMember: true\``,
    });

  if (policy.allowSingleMember) return allow('maintenance.allowSingleMember allows this');
  if (isConfirmed(view)) return allow('--yes allows this');
  if (policy.binding.allowSingleMember) return refuse(', and maintenance.allowSingleMember is set to false');
  if (recovering) return allow('the cluster already rejects writes');

  const full = up.filter((member) => isNearQuota(sizesOf(member), policy));
  if (request.kind !== 'routine' || full.length === 0) return refuse('');
  if (full.some((member) => cannotWait(member, state, policy))) return allow('etcd is about to raise NOSPACE');
  const predictedMs = maximum(full.map(predictedPauseMs));
  const worstMs = maximum(full.map(worstPauseMs));
  const pause = `about ${formatDurationShort(predictedMs)} (up to ${formatDurationShort(worstMs)} on a busy host)`;
  const missed = deadlinesOf(view).find(({ ms }) => worstMs > ms);
  if (missed !== undefined) return refuse(` for ${pause}, and the limit for ${missed.what} is ${formatDurationShort(missed.ms)}`);
  return allow(`it is near its quota, and ${pause} is short enough for the leases of its clients`);
}

/** The shortest comes first. */
function deadlinesOf({ state: { leases, kubernetes } }: View): readonly Deadline[] {
  const deadlines: Deadline[] = [];
  if (leases === undefined) deadlines.push({ ms: UNKNOWN_LEASES_DEADLINE_MS, what: 'leases that could not be read' });
  else if (leases.shortestTtlMs !== undefined)
    deadlines.push({ ms: LEASE_SHARE * leases.shortestTtlMs, what: `a client's lease of ${formatDurationShort(leases.shortestTtlMs)}` });
  if (kubernetes !== false) deadlines.push({ ms: KUBERNETES_DEADLINE_MS, what: 'the leader elections of Kubernetes' });
  return deadlines.sort((a, b) => a.ms - b.ms);
}
