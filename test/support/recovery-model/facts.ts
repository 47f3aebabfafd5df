/** What `recover` can find out from one modelled host. */
import { standingClaimsOf } from '../../../src/format/claim.ts';
import { mergeSuccessions, type Succession } from '../../../src/format/succession.ts';
import { graphOf } from '../../../src/format/succession-graph.ts';
import { lateListIn } from '../../../src/recover/decide/members.ts';
import { isTakenBack } from '../../../src/recover/decide/progress.ts';
import type { Observation, OldCluster, OldMember, SituationFacts } from '../../../src/recover/decide/types.ts';
import type { ModelCatalog } from './catalog.ts';
import { clientUrlOf, type Data, type Host, isPublic, peerUrlOf, reaches, type Seat, type World } from './world.ts';

export type Recorded = Pick<Observation, 'successions'> & { readonly claims: World['store']['claims'] };

export const NOTHING_RECORDED: Recorded = { successions: [], claims: [] };

export function readStore({ store }: World, host: Host): Recorded {
  return host.reachesStore ? { successions: [...store.records], claims: standingClaimsOf(store.claims) } : NOTHING_RECORDED;
}

export function responds(viewer: Host, host: Host): boolean {
  return reaches(viewer, host) && isPublic(host) && host.hasServed;
}

export function describe(world: World, viewer: Host, clusterId: string | undefined, seats: readonly Seat[]): OldCluster {
  const stateOf = (host: Host): OldMember['state'] => {
    if (host === viewer) return 'self';
    if (!reaches(viewer, host)) return 'unknown';
    if (responds(viewer, host)) return host.data!.clusterId === clusterId ? 'responds' : 'replaced';
    if (host.claim !== undefined) return 'replaced';
    return isPublic(host) || host.isPrivate ? 'listens' : 'stopped';
  };
  const members = seats.map(({ name, learner }) => {
    const state = stateOf(world.host(name));
    return { id: `f${name.slice(1)}`, name, learner, peerUrls: [peerUrlOf(name)], clientUrls: [clientUrlOf(name)], state };
  });
  return { clusterId, members };
}

/** An undo also asks the peer ports for their cluster IDs. */
export function withPeersIdentified(world: World, { clusterId, members }: OldCluster): OldCluster {
  const isReplaced = ({ name, state }: OldMember): boolean => state === 'listens' && world.host(name).data?.clusterId !== clusterId;
  return { clusterId, members: members.map((member) => (isReplaced(member) ? { ...member, state: 'replaced' } : member)) };
}

/** @param also the names of further hosts that are queried */
export function observe(world: World, viewer: Host, known: readonly OldCluster[], recorded: Recorded, also: string[] = []): Observation {
  const clusters = known.map(({ clusterId, members }) => describe(world, viewer, clusterId, members));
  const names = new Set([viewer.name, ...also, ...clusters.flatMap(({ members }) => members.map(({ name }) => name))]);
  const asked = [...names].map((name) => world.host(name)).filter((host) => reaches(viewer, host));
  const responding = asked.filter((host) => responds(viewer, host));
  const voters = clusters[0]!.members.filter(({ learner }) => !learner).map(({ name }) => name);
  return {
    clusters,
    reads: responding
      .filter(({ name, data }) => data!.clusterId === clusters[0]!.clusterId && voters.includes(name))
      .map((host) => ({ member: host.name, outcome: world.quorumOf(host) === undefined ? 'no-quorum' : 'ok' })),
    running: responding.map(({ name, data }) => ({ clusterId: data!.clusterId, endpoint: clientUrlOf(name), isIdentified: true })),
    successions: mergeSuccessions([...recorded.successions, ...responding.flatMap(({ data }) => data!.records)]),
    claims: [
      ...asked.flatMap(({ claim, name }) => (claim === undefined || name === viewer.name ? [] : [{ ...claim, isLive: true }])),
      ...recorded.claims.map((claim) => ({ ...claim, isLive: false })),
    ],
  };
}

export function revisionOf({ writes }: Data): bigint {
  return BigInt(writes.length + 1);
}

/** If the cluster of its data is silent, `recover` takes a working cluster that lists this host for its own. */
function findDisplacing(world: World, viewer: Host, successions: readonly Succession[]): Data | undefined {
  const isCurrent = ({ clusterId }: Data): boolean => !graphOf(successions).isSuperseded(clusterId);
  if (viewer.data === undefined || viewer.data.members.length < 2 || !isCurrent(viewer.data)) return undefined;
  const working = world.quorums().flatMap(([leader]) => (responds(viewer, leader!) ? leader!.data! : []));
  return working.find((data) => isCurrent(data) && data.members.some(({ name }) => name === viewer.name));
}

/** @param newest need not be accepted */
export function readSituation(
  world: World,
  viewer: Host,
  given: Recorded,
  catalog: ModelCatalog<Data>,
  newest: Data | undefined,
): SituationFacts {
  const { data } = viewer;
  const backup = catalog.accepted();
  const responding = world.hosts.filter((host) => responds(viewer, host)).toSorted((a, b) => b.data!.index - a.data!.index);
  const isServed = responding.some((host) => host.data!.clusterId === data?.clusterId);
  const recorded = data === undefined || isServed ? given : { ...given, successions: [...given.successions, ...data.records] };
  const successions = mergeSuccessions([...recorded.successions, ...responding.flatMap((host) => host.data!.records)]);
  const running = responding.find((host) =>
    data === undefined ? !graphOf(successions).isSuperseded(host.data!.clusterId) : host.data!.clusterId === data.clusterId,
  )?.data;
  const displacing = running === undefined ? findDisplacing(world, viewer, successions) : undefined;
  const { clusterId, members = world.initial } = running ?? displacing ?? data ?? newest ?? {};
  const configured = world.initial.map(({ name }) => name);
  const observed = observe(world, viewer, [describe(world, viewer, clusterId, members)], recorded, configured);
  const revisions = responding.flatMap((host) => (host.data!.clusterId === clusterId ? [revisionOf(host.data!)] : []));
  const reported = revisions.reduce((most, each) => (each > most ? each : most), 0n);
  const isBehind = (of: Data): boolean => revisionOf(of) > reported && (data === undefined || revisionOf(of) > revisionOf(data));
  const isUnexplained =
    backup !== undefined &&
    graphOf(successions).supersededBy(backup.clusterId) !== clusterId &&
    (backup.clusterId !== clusterId || isBehind(backup));
  const unlisted = world.initial.filter(({ name }) => members.every((seat) => seat.name !== name));
  const differs = data !== undefined && backup?.clusterId === data.clusterId && backup.history !== data.history;
  const own = data && {
    revision: revisionOf(data),
    isIntact: true,
    differsFromBackup: differs ? 'its records differ' : undefined,
    isBackupUnconfirmed: differs && catalog.isAcceptedUnconfirmed(),
  };
  return {
    ...observed,
    stored: isUnexplained
      ? {
          ...describe(world, viewer, backup.clusterId, backup.members),
          backupId: world.idOf(backup),
          revision: revisionOf(backup),
          isRestored: false,
        }
      : undefined,
    own: displacing === undefined ? own : undefined,
    displaced: displacing && data && { clusterId: data.clusterId, revision: revisionOf(data) },
    staleMembers: revisions.length > 0 ? [] : describe(world, viewer, clusterId, lateListIn(viewer.journal, clusterId)).members,
    twins: describe(world, viewer, clusterId, unlisted).members.filter(({ state }) => state === 'responds'),
    reported,
    runsOnDeletedFiles: false,
    hasAlarm: false,
  };
}

export function withdrawnOn({ journal }: Host): Succession[] {
  const isUndone = journal?.mode === 'rebuild' && isTakenBack(journal);
  const own = isUndone ? journal.successions.map((each) => ({ ...each, withdrawn: true as const })) : [];
  return [...(journal?.earlier ?? []).filter(({ withdrawn }) => withdrawn === true), ...own];
}
