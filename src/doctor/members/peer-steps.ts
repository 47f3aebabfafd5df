/** The steps that make members reach each other again. Both the members check and the diagnosis of a host use them. Pure. */
import { bugAffecting } from '../../etcd/known-bugs.ts';
import type { Step } from '../../step.ts';
import { command } from '../../util/quote.ts';

export const PEER_CODES: ReadonlySet<string> = new Set(['peer-port-unreachable', 'peer-url-stale']);

export function firewallStep(peerUrls: readonly string[]): Step {
  const ports = [...new Set(peerUrls.flatMap((url) => /:(\d+)$/.exec(url)?.[1] ?? []))];
  return {
    title: `open the peer port ${ports.join(', ')} (TCP) between all members, in both directions`,
    commands: [],
    notes: [
      'check the firewall of each host (`nft list ruleset`, `iptables -S`, `firewall-cmd --list-all`), and any security group',
      'the members then reconnect automatically. Replacing a member does not help',
    ],
    decision: true,
  };
}

export interface MovedMember {
  readonly id: string;
  /** From {@link findUpdateBug}. */
  readonly updateBug: string | undefined;
}

/** Returns why `member update` would harm this member. Every member applies the update, so one old release is enough. */
export function findUpdateBug(isLearner: boolean, versions: readonly string[]): string | undefined {
  if (!isLearner) return undefined;
  return (versions.length === 0 ? [''] : versions).map((version) => bugAffecting('learnerUpdate', version)).find(Boolean);
}

function addAgainStep({ id, updateBug }: MovedMember, peerUrls: string): Step {
  return {
    title: 'remove this learner, and add it again with its new peer URL and an empty data directory',
    why: updateBug,
    commands: [],
    notes: [
      `the commands are \`${command('etcd-warden', 'member', 'remove', id)}\` and \`${command('etcd-warden', 'member', 'add', 'NAME', '--peer-urls', peerUrls)}\``,
    ],
    decision: true,
  };
}

/** @param etcdctl builds a command that reaches a member of the quorum */
export function memberUpdateStep(member: MovedMember, peerUrls: readonly string[], etcdctl: (...args: string[]) => string): Step {
  const { id, updateBug } = member;
  if (updateBug !== undefined) return addAgainStep(member, peerUrls.join(','));
  return {
    title: 'put the new peer URL into the member list',
    commands: [etcdctl('member', 'update', id, `--peer-urls=${peerUrls.join(',')}`)],
    answer: `"Member ${id} updated"`,
  };
}

/** For a member whose settings do not show its new address yet. */
export function laterUpdateStep(member: MovedMember): Step {
  const { id, updateBug } = member;
  if (updateBug !== undefined) {
    const step = addAgainStep(member, 'NEW_URL');
    return { ...step, title: `if the address has changed: ${step.title}` };
  }
  return {
    title: 'if the address has changed: also change the peer URL in the member list, which the settings do not affect',
    commands: [],
    notes: [
      `the command is \`${command('etcdctl', 'member', 'update', id, '--peer-urls=NEW_URL')}\`. After the start, \`etcd-warden doctor\` prints it in full`,
      'with TLS, the certificates must name the new address too',
    ],
    decision: true,
  };
}
