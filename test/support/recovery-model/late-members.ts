/** How a modelled rebuild finds the members that have joined its old cluster since the confirmation. */
import { addsHosts, othersOf, possibleJoinersOf, withLateMembers } from '../../../src/recover/decide/members.ts';
import { evaluateLateList } from '../../../src/recover/decide/quorum.ts';
import { describe, responds } from './facts.ts';
import { type Data, type Host, type ModelRebuild, reaches, type World } from './world.ts';

interface Place {
  readonly world: World;
  readonly host: Host;
}

export function addLateMembers(journal: ModelRebuild, { world, host }: Place): string[] {
  const { rebuild, earlier, old } = journal;
  const listed = addMemberList(journal, old, { world, host });
  const found = possibleJoinersOf(rebuild.clusters, earlier)
    .filter(({ name }) => responds(host, world.host(name)))
    .map((member) => ({ clusterId: world.host(member.name).data!.clusterId, member }));
  const known = othersOf(rebuild.clusters);
  rebuild.clusters = withLateMembers(rebuild.clusters, found);
  return [...listed, ...othersOf(rebuild.clusters).flatMap((other) => (known.includes(other) ? [] : other.name))];
}

export function addReportedMembers(journal: ModelRebuild, { world, host }: Place): string[] {
  const asked = world.hosts.filter((each) => responds(host, each) && (each === host || isListed(journal, each)));
  return asked.flatMap(({ data }) => addMemberList(journal, data, { world, host }));
}

function isListed({ rebuild }: ModelRebuild, { name }: Pick<Host, 'name'>): boolean {
  return rebuild.clusters.some(({ members }) => members.some((member) => member.name === name));
}

function addMemberList(journal: ModelRebuild, data: Data | undefined, { world, host }: Place): string[] {
  const { rebuild } = journal;
  if (data === undefined || data.clusterId !== rebuild.clusters[0]!.clusterId) return [];
  if (data.members.every((seat) => isListed(journal, seat))) return [];
  journal.seen = [...new Set([...(journal.seen ?? []), ...data.members])];
  const list = describe(world, host, data.clusterId, data.members);
  if (!addsHosts(list.members, rebuild.clusters)) return [];
  const { running, refusal } = evaluateLateList(list, rebuild);
  if (running.length > 0 || refusal !== undefined) rebuild.clusters = [...rebuild.clusters, list];
  if (refusal !== undefined) throw refusal;
  return running;
}

/** Returns the data of the old members that this host cannot reach, and that no member list in its reach has named. */
export function unseenMembersOf(journal: ModelRebuild, { world, host, hasStore }: Place & { readonly hasStore: boolean }): Data[] {
  const { rebuild } = journal;
  const backup = hasStore ? world.store.backups.at(-1) : undefined;
  const inBackup = rebuild.clusters.some(({ clusterId }) => clusterId === backup?.clusterId) ? (backup?.members ?? []) : [];
  const seen = [...(journal.seen ?? []), ...inBackup];
  const isShown = ({ name, data }: Host): boolean => {
    // A learner that starts on an empty directory votes again, as its initial flags say.
    const hasStartedEmpty = journal.old !== undefined && data !== undefined && data.history > journal.old.history;
    const isLearner = rebuild.clusters[0]!.members.some((seat) => seat.name === name && seat.learner);
    if (isLearner && hasStartedEmpty) return false;
    return isListed(journal, { name }) || seen.some((seat) => seat.name === name);
  };
  const unseen = world.hosts.filter((each) => !reaches(host, each) && !isShown(each));
  return unseen.flatMap(({ data }) => data ?? []).filter((data) => rebuild.clusters.some(({ clusterId }) => clusterId === data.clusterId));
}
