/** Hosts that `initial-cluster` names can run as clusters of their own. `doctor` and `recover` share the rule and its advice. Pure. */
import { memberLocation } from '../../step.ts';
import { hostOf } from '../../util/net/host.ts';

interface NamedHost {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/** Members can be renamed and moved, so either the name or a peer URL is enough. */
export function isListed(host: NamedHost, members: readonly NamedHost[]): boolean {
  return members.some(({ name, peerUrls }) => name === host.name || peerUrls.some((url) => host.peerUrls.includes(url)));
}

/** @param own the name of this host's member */
export function describeSplit(others: readonly NamedHost[], own: string): string {
  const locations = others.map(({ name, peerUrls: [url = ''] }) => memberLocation(name, hostOf(url))).join(', ');
  return `etcd runs separately on ${locations}, apart from ${own}: the hosts were started or restored on their own, or with --force-new-cluster`;
}

/** @param toRecover how to run `recover` with the data directory as its source */
export function howToEndSplit(toRecover: string): string {
  return `on the host whose data you keep, ${toRecover}. It shows what the others lose, and waits until they have stopped`;
}
