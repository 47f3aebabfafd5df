/** Plans each member: its addresses, its commands and its etcd settings. */
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import type { NewMember } from '../../etcd/types.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { writtenSettings } from '../../platform/settings.ts';
import { hostOf } from '../../util/net/host.ts';
import { initialClusterOf } from '../build/identity.ts';
import { previousInitialCluster } from '../build/targets.ts';
import { etcdutlProcedure, fetchCommands, restoreArgv, sourceCommandOn } from './commands.ts';
import { endpointsFromContainer } from './docker.ts';
import { command } from './step.ts';
import type { MemberPlan, MemberSettings, PlanInput, PlanTarget } from './types.ts';

export function memberPlans(input: PlanInput): MemberPlan[] {
  return membersByName(input).map(([member, target]) => {
    const { dataDir, walDir, here, occupied } = target;
    const locations = { members: [member.name], dataDir, walDir, here: here === true, replace: occupied !== false };
    return {
      ...settingsOf(input, member, target),
      fetch: fetchCommands(input, member, target),
      restore: sourceCommandOn(input, locations.here, restoreArgv(input, locations).slice(1)),
      etcdutl: etcdutlProcedure(input, member, target),
    };
  });
}

export function memberSettings(input: PlanInput): MemberSettings[] {
  return membersByName(input).map(([member, target]) => settingsOf(input, member, target));
}

function membersByName({ cluster, targets }: PlanInput): [NewMember, PlanTarget][] {
  const byName = cluster.members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  return byName.flatMap((member) => {
    const target = targets.find(({ member: name }) => name === member.name);
    return target === undefined ? [] : [[member, target]];
  });
}

function settingsOf(input: PlanInput, member: NewMember, target: PlanTarget): MemberSettings {
  const { dataDir, walDir, here } = target;
  const clientUrls = clientUrlsOf(input, target);
  return {
    name: member.name,
    id: input.areIdsUnknown === true ? undefined : member.id.toString(16),
    peerUrls: member.peerUrls,
    clientUrls,
    host: hostOf(member.peerUrls[0] ?? ''),
    here,
    dataDir,
    walDir,
    ...writtenSettings(etcdSettings(input, member, target, clientUrls)),
  };
}

/**
 * etcd reads the `initial-*` settings only if it finds no WAL, that is, if the data directory is empty or the wrong
 * one. With `new` and this token, it then creates an empty member with the IDs that the other members expect. They
 * accept that member and never send it the data (tested on 3.4 to 3.7: revision 2 next to revision 12, without any
 * error). With `existing`, the member either copies the data from the other members or fails to start.
 */
function etcdSettings(
  { cluster }: PlanInput,
  { name, peerUrls }: NewMember,
  target: PlanTarget,
  clientUrls: readonly string[],
): [string, string][] {
  const { dataDir, walDir } = target.inside ?? target;
  return [
    ['name', name],
    ['data-dir', dataDir],
    ...(walDir === undefined ? [] : [['wal-dir', walDir] satisfies [string, string]]),
    ['listen-peer-urls', listenUrls(peerUrls)],
    ['listen-client-urls', listenUrls(target.listenClientUrls ?? [...clientUrls, ...keptLoopbackUrls(target, clientUrls)])],
    ['advertise-client-urls', clientUrls.join(',')],
    ['initial-advertise-peer-urls', peerUrls.join(',')],
    ['initial-cluster', initialClusterOf(cluster)],
    ['initial-cluster-token', cluster.token],
    ['initial-cluster-state', 'existing'],
  ];
}

/** Local clients must still reach a member that gets a new address. etcd cannot listen on the loopback address twice. */
function keptLoopbackUrls({ formerListenClientUrls = [] }: PlanTarget, clientUrls: readonly string[]): readonly string[] {
  const coversLoopback = clientUrls.some((url) => areLocal([url]) || listensOnWildcard(url));
  return coversLoopback ? [] : formerListenClientUrls.filter((url) => areLocal([url]));
}

function listensOnWildcard(url: string): boolean {
  return ['0.0.0.0', '::'].includes(hostOf(listenUrls([url])));
}

/** Falls back to the configured endpoints, and then to a guess. */
function clientUrlsOf(input: PlanInput, { member, clientUrls }: PlanTarget): readonly string[] {
  return clientUrls ?? knownClientUrls(input, member) ?? guessedClientUrls(input, member);
}

/**
 * By convention, the client port is one below the peer port. Members on the same host must not get the same client
 * port, or another member's peer port. A host that has served clients with TLS keeps it.
 */
function guessedClientUrls({ cluster, oldMembers = [] }: PlanInput, wanted: string): readonly string[] {
  const peers = cluster.members.flatMap(({ name, peerUrls }) => {
    const [, before, port] = /^(.*):(\d+)$/u.exec(peerUrls[0] ?? '') ?? [];
    return before === undefined ? [] : [{ name, before, host: hostOf(before), port: Number(port) }];
  });
  const own = peers.find(({ name }) => name === wanted);
  if (own === undefined) return [];
  const sameHost = peers.filter(({ host }) => host === own.host);
  const oldOnHost = oldMembers.filter(({ peerUrls, clientUrls }) => [...peerUrls, ...clientUrls].map(hostOf).includes(own.host));
  // Every host is localhost.
  const hadTls = own.host !== 'localhost' && oldOnHost.some(({ clientUrls }) => clientUrls.some((url) => url.startsWith('https:')));
  const taken = new Set(sameHost.map(({ port }) => port));
  for (const { name, before, port: peerPort } of sameHost) {
    let port = Math.max(1, peerPort - 1);
    while (taken.has(port)) port += 1;
    taken.add(port);
    if (name === wanted) return [`${hadTls ? before.replace(/^http:/u, 'https:') : before}:${port}`];
  }
  return [];
}

export function guessedUrlWarnings(input: PlanInput): string[] {
  const isGuessed = ({ member, clientUrls }: PlanTarget): boolean => (clientUrls ?? knownClientUrls(input, member)) === undefined;
  return input.targets.some(isGuessed) ? ['the client URLs are guessed from the peer ports: change them if needed'] : [];
}

/** @returns the configured endpoints on the member's host; undefined if there are none, or if several members share the host */
function knownClientUrls(input: PlanInput, member: string): readonly string[] | undefined {
  const hosts = urlsOf(input, member).map(hostOf);
  const shared = input.cluster.members.some(({ name, peerUrls }) => name !== member && peerUrls.some((url) => hosts.includes(hostOf(url))));
  const found = shared ? [] : (input.endpoints ?? []).filter((url) => hosts.includes(hostOf(url)));
  return found.length === 0 ? endpointsFromContainer(input) : found;
}

function urlsOf({ cluster }: PlanInput, member: string): readonly string[] {
  return cluster.members.find(({ name }) => name === member)?.peerUrls ?? [];
}

/** etcd can listen only on IP addresses, not on host names. */
export function listenUrls(urls: readonly string[]): string {
  const addresses = urls.map((url) => {
    const host = hostOf(url);
    return /^[\d.]+$|:/u.test(host) || host === 'localhost' ? url : url.replace(`://${host}`, '://0.0.0.0');
  });
  return [...new Set(addresses)].join(',');
}

// Warns if the restored members would serve over plain HTTP what the old members served over TLS.

export const LOST_TLS_NOTE = 'this command serves the data WITHOUT TLS: see the warning above';

export function includesHttps(urls: readonly string[]): boolean {
  return urls.some((url) => url.startsWith('https:'));
}

export function losesTls({ oldMembers = [] }: PlanInput, newClientUrls: readonly string[]): boolean {
  const hadTls = oldMembers.some(({ clientUrls }) => includesHttps(clientUrls));
  return hadTls && newClientUrls.length > 0 && !includesHttps(newClientUrls);
}

export function lostTlsWarnings(input: PlanInput): string[] {
  const { platform, oldMembers = [] } = input;
  const keepsOwnUrls = platform === 'statefulset' || PLATFORM_TABLE[platform].rancher !== undefined;
  if (keepsOwnUrls) return [];
  const plainUrls = memberSettings(input).flatMap(({ clientUrls }) => (losesTls(input, clientUrls) ? clientUrls : []));
  if (plainUrls.length === 0) return [];
  const risk = `the old cluster used https, but these steps serve its data at ${plainUrls.join(', ')}, without TLS and without checking client certificates`;
  const certificates = 'start etcd with its certificate flags';
  const initialCluster = previousInitialCluster(oldMembers);
  if (initialCluster === undefined) return [`${risk}. Change the client URLs to https, and ${certificates}`];
  const [first, ...others] = oldMembers.filter(({ isLearner }) => !isLearner);
  const member = others.length === 0 ? first!.name : 'NAME';
  const isRestored = input.host !== undefined;
  const flags = command('--member', member, '--initial-cluster', initialCluster, ...(isRestored ? ['--replace'] : []));
  return [`${risk}. To keep the old names and URLs, ${isRestored ? 'restore again with' : 'use'} \`${flags}\`, and ${certificates}`];
}
