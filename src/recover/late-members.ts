/**
 * Adds to a rebuild the members that have joined its old cluster since the confirmation. Each function returns the names
 * of the members that the rebuild now has to wait for, and refuses if others have to be declared lost.
 */
import { hex } from '../etcd/ids.ts';
import type { ListedMember } from '../etcd/types.ts';
import { pushAll } from '../util/arrays.ts';
import type { RecoverContext } from './context.ts';
import { addsHosts, evaluateLateList, type LateMember, possibleJoinersOf, withLateMembers } from './decide/late-members.ts';
import { othersOf, ownClusterOf } from './decide/members.ts';
import { locateOldData } from './host/old-data.ts';
import { readMembersIn } from './host/stopped-database.ts';
import { type RebuildJournal, saveJournal } from './journal.ts';
import { AddressProbe } from './old-cluster.ts';
import { listedFrom } from './situation.ts';

/** Reads the member list of the old data, and asks the hosts of earlier clusters. */
export async function addLateMembers(journal: RebuildJournal, context: RecoverContext): Promise<string[]> {
  const { member, rebuild } = journal;
  const probe = new AddressProbe(member, context);
  const wasMember = member.identity?.clusterId === ownClusterOf(rebuild).clusterId;
  const oldData = wasMember ? await locateOldData(journal) : undefined;
  const onDisk = oldData === undefined ? [] : await readMembersIn(oldData.dataDir, context.signal);
  const listed = await addMemberList(journal, onDisk.map(listedFrom), probe);
  return [...listed, ...(await addRespondingJoiners(journal, probe))];
}

/** Fetches the member list from each old member that has responded to the probe. */
export async function addReportedMembers(journal: RebuildJournal, probe: AddressProbe): Promise<string[]> {
  const { clusterId } = ownClusterOf(journal.rebuild);
  const responding = (await probe.responses()).filter((each) => each.clusterId === clusterId && each.status !== undefined);
  const lists = await Promise.all(responding.map((each) => probe.fetchMembers(each)));
  const names: string[] = [];
  for (const list of lists) pushAll(names, await addMemberList(journal, list, probe));
  return names;
}

async function addMemberList(journal: RebuildJournal, members: readonly ListedMember[], probe: AddressProbe): Promise<string[]> {
  const { rebuild } = journal;
  const identities = members.map(({ id, peerUrls }) => ({ id: hex(id), peerUrls }));
  if (!addsHosts(identities, rebuild.clusters)) return [];
  const list = await probe.describe(ownClusterOf(rebuild).clusterId, members);
  const { running, refusal } = evaluateLateList(list, rebuild);
  if (running.length === 0 && refusal === undefined) return [];
  rebuild.clusters = [...rebuild.clusters, list];
  await saveJournal(journal);
  if (refusal !== undefined) throw refusal;
  return running;
}

async function addRespondingJoiners({ rebuild, earlier }: RebuildJournal, probe: AddressProbe): Promise<string[]> {
  const found = await Promise.all(
    possibleJoinersOf(rebuild.clusters, earlier).map(async (former): Promise<LateMember[]> => {
      const clientUrls = probe.clientUrlsOf(former);
      const response = await probe.responseAt(clientUrls);
      return response === undefined ? [] : [{ clusterId: response.clusterId, member: { ...former, id: response.memberId, clientUrls } }];
    }),
  );
  const known = othersOf(rebuild.clusters);
  rebuild.clusters = withLateMembers(rebuild.clusters, found.flat());
  return othersOf(rebuild.clusters)
    .filter((other) => !known.includes(other))
    .map(({ name }) => name);
}
