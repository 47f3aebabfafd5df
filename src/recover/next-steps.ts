/** The steps that are left to the operator after a recovery. Pure. */
import { parseEndpoint } from '../etcd/transport/endpoint.ts';
import { restartCaches } from '../restore/plan/steps.ts';
import { hostOf } from '../restore/plan/shell.ts';
import { type Step, WHERE_PHRASES } from '../step.ts';
import { command } from '../util/quote.ts';
import { locationOf, othersOf } from './decide/members.ts';
import type { OldMember } from './decide/types.ts';
import type { LocalMember } from './host/types.ts';
import { copiesDirectoryOf, type Journal, type RebuildJournal } from './journal.ts';
import type { EndpointCheck } from './kubeadm/api-server.ts';
import { newHostCommands } from './kubeadm/new-hosts.ts';
import { stepsAfterNewControlPlane } from './kubeadm/rebuild-text.ts';

/** A bare host is enough if both members use the same scheme and port. */
export function joinCommandOf({ clientUrl }: LocalMember, other: OldMember, flags: readonly string[]): string {
  const own = parseEndpoint(clientUrl, false);
  const theirs = other.clientUrls.map((url) => parseEndpoint(url, false));
  const isAlike = theirs.length > 0 && theirs.every(({ port, secure }) => port === own.port && secure === own.secure);
  const isSameHost = theirs.some(({ host }) => host === own.host);
  return command(
    'etcd-warden',
    'recover',
    '--join',
    isAlike ? own.host : clientUrl,
    ...(isSameHost ? ['--member', other.name] : []),
    ...flags,
  );
}

export interface Aftermath {
  readonly endpoint: EndpointCheck | undefined;
  /** The flags that a command on another host needs. */
  readonly flags: readonly string[];
}

export function stepsAfterRebuild(journal: RebuildJournal, { endpoint, flags }: Aftermath): { next: Step[]; later: Step[] } {
  const { member } = journal;
  const { clusters, running, controlPlane } = journal.rebuild;
  const others = othersOf(clusters);
  const absent = others.filter(({ name }) => !running.includes(name));
  const later = absent.length === 0 ? [] : newHostSteps(member, absent, endpoint, flags);
  const next = [
    ...endpointSteps(endpoint, absent, member),
    ...(controlPlane === undefined ? [] : stepsAfterNewControlPlane(controlPlane)),
    ...restartSteps(journal, 'recovered'),
    // With a new CA, the certificates of the old hosts no longer fit.
    ...(controlPlane?.createdKeys.some((key) => key !== 'sa') === true ? [] : absent).map((other) => ({
      title: 'join each old host as soon as it returns',
      why: 'until then, keep it off: old members that start can form the old cluster again, and accept writes',
      where: locationOf(other),
      commands: [joinCommandOf(member, other, flags)],
    })),
    ...others
      .filter((other) => !absent.includes(other))
      .map((other) => ({
        title: 'the stopped members join now; run their command again if it is no longer waiting',
        where: locationOf(other),
        commands: [joinCommandOf(member, other, flags)],
      })),
  ];
  return { next, later };
}

function endpointSteps(check: EndpointCheck | undefined, absent: readonly OldMember[], { peerUrls }: LocalMember): Step[] {
  if (check === undefined || check.outcome === 'none') return [];
  const { outcome, endpoint, others, failure } = check;
  const hosts = [...new Set([...absent.map((each) => hostOf(each.peerUrls[0] ?? '')), ...others.map((each) => hostOf(each))])];
  const found = {
    reaches: `${endpoint} reaches this API server, but the API server of an old host would serve the old data`,
    sometimes: `${endpoint} reaches this API server only sometimes${failure === undefined ? '' : `: ${failure}`}`,
    other: `${endpoint} reaches another API server, which serves the old data`,
    unreachable: `${endpoint} does not respond: ${failure}`,
  }[outcome];
  const actions = [
    ...(outcome === 'reaches' || outcome === 'sometimes' ? [] : [`point ${endpoint} at ${hostOf(peerUrls[0]!)}`]),
    ...(hosts.length === 0 ? [] : [`take ${hosts.join(', ')} out of the load balancer until each has joined`]),
  ];
  return actions.length === 0
    ? []
    : [{ title: actions.join(', and '), why: found, where: 'the load balancer or DNS', commands: [], decision: true }];
}

export function restartSteps({ member, rebuild, restoreRecord }: RebuildJournal, after: 'recovered' | 'undone'): Step[] {
  const isBumped = after === 'recovered' && restoreRecord?.raisedFrom !== undefined;
  const others: Step = {
    title: `restart ${rebuild.kubernetes ? 'the API servers, controller managers and schedulers of other hosts' : 'the clients that watch or cache keys'}`,
    why: isBumped ? 'they hold the state of the old cluster' : 'they may have seen higher revisions, and would miss changes',
    where: WHERE_PHRASES.sameClients,
    commands: [],
    decision: true,
  };
  if (!rebuild.kubernetes) return [others];
  const { title, why, where, commands, notes } = restartCaches({ raised: isBumped ? 'yes' : 'no' }, 'API servers');
  const caches = { title, why, where, commands, notes: rebuild.source.kind === 'disk' || after === 'undone' ? [] : notes.slice(1) };
  return member.platform === 'kubeadm' && after === 'recovered' ? [caches] : [others, caches];
}

function newHostSteps(
  member: LocalMember,
  absent: readonly OldMember[],
  check: EndpointCheck | undefined,
  flags: readonly string[],
): Step[] {
  // A new host can have the name of a lost one.
  const lost = absent.map(({ name }) => name).filter((name) => name !== member.name);
  if (member.platform === 'kubeadm' && member.pods.length > 0)
    return newHostCommands({ here: 'this host', lost, hasEndpoint: check?.source === 'controlPlaneEndpoint' });
  const { secure, port } = parseEndpoint(member.peerUrls[0]!, false);
  return [
    {
      title: 'add a new host for each one that will not return, one at a time',
      where: 'this host',
      commands: [command('etcd-warden', 'member', 'add', 'NAME', '--peer-urls', `${secure ? 'https' : 'http'}://HOST:${port}`, ...flags)],
      answer: 'the settings with which to start etcd there',
      decision: true,
    },
  ];
}

export function cleanUpSteps(journal: Journal, kept: readonly string[]): Step[] {
  if (kept.length === 0) return [];
  return [
    {
      title: 'after a few days, if the cluster is healthy: remove the old data',
      why: '`recover --undo` needs it. It holds all data of the old cluster, unencrypted',
      where: 'this host',
      commands: [command('rm', '-r', ...kept, ...(journal.files.length > 0 ? [copiesDirectoryOf(journal)] : []))],
      decision: true,
    },
  ];
}
