/** The steps that make members reach each other again. Both the members check and the diagnosis of a host use them. Pure. */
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

/** @param etcdctl builds a command that reaches a member of the quorum */
export function memberUpdateStep(id: string, peerUrls: readonly string[], etcdctl: (...args: string[]) => string): Step {
  return {
    title: 'put the new peer URL into the member list',
    commands: [etcdctl('member', 'update', id, `--peer-urls=${peerUrls.join(',')}`)],
    answer: `"Member ${id} updated"`,
  };
}

/** For a member whose settings do not show its new address yet. */
export function laterUpdateStep(id: string): Step {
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
