/** etcd rejects Defragment on a learner. But a learner applies every write, and its NOSPACE alarm stops the whole cluster. */
import { memberArgument, nameText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { formatBytes } from '../../util/units.ts';
import { refusedCheck, type RuleCheck } from './check.ts';
import { freeBytes, isNearQuota, quotaShareOf, safeLimitOf, shareText, sizesOf, wouldFill } from './thresholds.ts';
import type { MemberState, Policy } from './types.ts';

/** Whether the member is a learner that is near its quota, and that maintenance would shrink if it could. */
export function isBloatedLearner(member: MemberState, policy: Policy): boolean {
  const sizes = sizesOf(member);
  if (member.voter || !isNearQuota(sizes, policy)) return false;
  const safeLimit = safeLimitOf(policy);
  if (!isNearQuota(sizes, safeLimit)) return !wouldFill(sizes.dbSizeInUse, sizes, policy);
  return freeBytes(sizes) >= policy.minGain || !wouldFill(sizes.dbSizeInUse, sizes, safeLimit);
}

export function learnerRefusal(learner: MemberState, policy: Policy): RuleCheck {
  const { name } = learner;
  const parts = [`${name} is a learner, and etcd does not defragment learners`];
  if (isBloatedLearner(learner, policy))
    parts.push(`it uses ${shareText(quotaShareOf(sizesOf(learner)))} of its quota, with ${formatBytes(freeBytes(learner))} free`);
  return refusedCheck('learner', parts.join('; '), { member: name, hint: learnerRemedy(learner) });
}

/** A learner does not vote, so stopping it does not affect quorum. */
export function learnerRemedy({ id, name, version }: MemberState): string {
  const tool = version.startsWith('3.4.') ? 'etcdctl' : 'etcdutl';
  const offline = `stop ${nameText(name)}, run \`${tool} defrag --data-dir DIRECTORY\` as the user of etcd, and start it again`;
  return `${offline}; or make it a voter first: \`${command('etcd-warden', 'member', 'promote', memberArgument(name, id))}\``;
}
