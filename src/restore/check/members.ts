/** Compares the members with the restore record, and looks for members of the replaced cluster that still run. */
import { withoutLogin } from '../../etcd/client/access.ts';
import { type MemberAddresses, probeEndpoints, probePeers } from '../../etcd/cluster/address-probes.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ListedMember } from '../../etcd/types.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { pushAll } from '../../util/values.ts';
import { memberText } from '../../util/names.ts';
import { readDataVersions } from '../disk-clusters.ts';
import { distinctMembers, isListed } from '../membership.ts';
import { PROBE_TIMEOUT_MS } from '../running-members.ts';
import type { ObservedMember, RestoredClusterProbe } from './probe.ts';
import type { RestoredCheck } from './types.ts';

export interface Comparison {
  /** Differences that waiting cannot resolve. */
  readonly different: readonly string[];
  /** Transient conditions, such as a member that is still starting or a leader election. */
  readonly late: readonly string[];
  /** Names and peer URLs that have changed since the restore. They do not affect the data. */
  readonly renamed: readonly string[];
  /** The recorded members that responded, by hexadecimal ID. */
  readonly present: ReadonlyMap<string, ObservedMember>;
}

export function compareMembers(record: RestoreRecord, probe: RestoredClusterProbe, { ignoresNoSpace = false } = {}): Comparison {
  const different: string[] = [];
  const late: string[] = [];
  const renamed: string[] = [];
  const present = new Map<string, ObservedMember>();
  for (const each of probe.observed) {
    const id = hex(each.status.memberId);
    const member = record.members.find((one) => one.id === id);
    if (member === undefined) different.push(`${each.status.endpoint} is member ${id}, which is not in the restore record`);
    else {
      present.set(id, each);
      pushAll(different, memberDifferences(record, member.name, each, ignoresNoSpace));
      pushAll(late, pendingConditions(record, member.name, each));
      pushAll(renamed, renameNotes(record, each.listed ?? []));
    }
  }
  for (const { endpoint, clusterId, memberId, removed } of probe.strays)
    different.push(
      removed
        ? `${endpoint} is member ${hex(memberId)}, which is not in the member list`
        : `${endpoint} belongs to cluster ${hex(clusterId)}, not to ${record.clusterId}, which this restore created: check the --data-dir of that etcd`,
    );
  const missing = record.members.filter(({ id }) => !present.has(id));
  if (missing.length > 0) {
    const why = probe.silent.length === 0 ? 'not reachable through any of the endpoints' : [...new Set(probe.silent)].join('; ');
    late.push(`${missing.map(({ name, id }) => `${name} (${id})`).join(', ')} did not respond: ${why}`);
  }
  const leaders = new Set([...present.values()].map(({ status }) => status.leader).filter((leader) => leader !== 0n));
  if (leaders.size > 1) late.push(`the members report ${leaders.size} different leaders`);
  return { different: [...new Set(different)], late, renamed: [...new Set(renamed)], present };
}

function memberDifferences(record: RestoreRecord, name: string, { status, listed }: ObservedMember, ignoresNoSpace: boolean): string[] {
  const differences: string[] = [];
  if (status.role === 'learner') differences.push(`${name} is a learner, but a restore creates only voters`);
  const alarms = ignoresNoSpace ? status.alarms.filter(({ type }) => type !== 'NOSPACE') : status.alarms;
  for (const { type, memberId } of alarms)
    differences.push(`the ${type} alarm is active${memberId === 0n ? '' : ` for member ${nameOf(record, hex(memberId))}`}`);
  if (status.revision < BigInt(record.revision))
    differences.push(`${memberText(name)} is at revision ${status.revision}, below the restored revision ${record.revision}`);
  return listed === undefined ? differences : [...differences, ...memberListDifferences(record, name, listed)];
}

function memberListDifferences(record: RestoreRecord, reporter: string, listed: readonly ListedMember[]): string[] {
  const differences: string[] = [];
  for (const member of listed) {
    const id = hex(member.id);
    const recorded = record.members.find((one) => one.id === id);
    if (recorded === undefined) differences.push(`${reporter} lists member ${member.name || id}, which is not in the restore record`);
    else if (member.learner) differences.push(`${recorded.name} is listed as a learner`);
  }
  const unlisted = record.members.filter(({ id }) => !listed.some((member) => hex(member.id) === id));
  return [...differences, ...unlisted.map(({ name }) => `${reporter} does not list ${name}`)];
}

/** etcd takes its name from `--name` on every start, and `etcdctl member update` changes the peer URLs. */
function renameNotes(record: RestoreRecord, listed: readonly ListedMember[]): string[] {
  return listed.flatMap((member) => {
    const recorded = record.members.find(({ id }) => id === hex(member.id));
    if (recorded === undefined) return [];
    const { name, peerUrls } = recorded;
    return [
      // A name is empty until the member has been started.
      member.name === name || member.name === ''
        ? []
        : `${name} is now named ${member.name} by its etcd --name flag; it has the data that was restored for ${name}`,
      sameUrls(member.peerUrls, peerUrls)
        ? []
        : `the peer URLs of ${memberText(name)} are now ${member.peerUrls.join(', ')}; the restore set them to ${peerUrls.join(', ')}`,
    ].flat();
  });
}

function pendingConditions(record: RestoreRecord, name: string, { status, listed, failures }: ObservedMember): string[] {
  const late = failures.map((failure) => `${memberText(name)}: ${failure}`);
  if (status.leader === 0n) late.push(`${memberText(name)} has no leader`);
  else if (!record.members.some(({ id }) => id === hex(status.leader)))
    late.push(`${name} follows leader ${hex(status.leader)}, which is not in the restore record`);
  // A member publishes its client URLs once it is ready to serve clients.
  const unpublished = (listed ?? []).filter((member) => member.clientUrls.length === 0 || member.name === '');
  const unpublishedNotes = unpublished.map(
    (member) => `${nameOf(record, hex(member.id))} has not published its client URLs to ${name} yet`,
  );
  pushAll(late, unpublishedNotes);
  return late;
}

export function nameOf(record: RestoreRecord, id: string): string {
  return record.members.find((one) => one.id === id)?.name ?? id;
}

function sameUrls(a: readonly string[], b: readonly string[]): boolean {
  return a.toSorted().join(' ') === b.toSorted().join(' ');
}

// Looks for members of the replaced cluster that still run. The restored members know nothing of them.

interface OldMemberSearch {
  readonly record: RestoreRecord;
  /** Has the endpoints that were checked. */
  readonly access: ClusterAccess;
  /** The endpoints of the configuration file, which may still list the old members. */
  readonly configured: readonly string[];
  /** The restored directory on this host. Default: that of the etcd that has the restored data. */
  readonly dataDir: string | undefined;
}

/** Clients may return only if they cannot reach the old cluster. A failed check keeps its own outcome. */
export function withOldMembers(check: RestoredCheck, serving: readonly string[]): RestoredCheck {
  const admitsClients = check.outcome === 'restored' || check.outcome === 'agreed';
  return admitsClients && serving.length > 0 ? { ...check, outcome: 'old-members' } : check;
}

/** @returns a sentence for each old member that responds */
export async function findServingOldMembers(search: OldMemberSearch, signal: AbortSignal): Promise<string[]> {
  const { record, access, configured } = search;
  const isRestored = (member: MemberAddresses): boolean =>
    isListed(member, record.members) || member.clientUrls.some((url) => access.endpoints.includes(url));
  // The original of a clone has no member at a restored address.
  const wasReplaced = (members: readonly MemberAddresses[]): boolean => members.some(isRestored);

  const dataDirs = await findDataDirs(search, signal);
  const dataPaths = dataDirs.map((dataDir) => ({ dataDir, walDir: undefined }));
  const versions = await readDataVersions(dataPaths, signal);
  const former = versions.flatMap(({ members, isSetAside }) => (isSetAside && wasReplaced(members) ? members : []));
  const omitted = distinctMembers(former.filter((member) => !isRestored(member)));

  // The peer port may need another certificate than the client port, so both are tried.
  const clientUrls = new Set([...configured, ...omitted.flatMap((member) => member.clientUrls)]);
  const endpoints = [...clientUrls].filter((url) => !access.endpoints.includes(url));
  const limits = { signal, timeoutMs: PROBE_TIMEOUT_MS };
  const [atEndpoints, atPeers] = await Promise.all([
    probeEndpoints({ ...withoutLogin(access), endpoints }, limits),
    probePeers(omitted, access.tls, limits),
  ]);
  signal.throwIfAborted();

  const responses = [
    ...atEndpoints.map((each) => ({ ...each, url: each.endpoint })),
    ...atPeers.map((each) => ({ ...each, peerUrls: [each.url] })),
  ];
  const serving = responses.flatMap((response) => {
    const { clusterId, url, members = [] } = response;
    if (clusterId === undefined || hex(clusterId) === record.clusterId) return [];
    // With authentication, etcd may not list its members.
    const isUnrelated = members.length > 0 && !wasReplaced(members);
    const member = [...members, ...omitted].find((each) => isListed(response, [each]) || each.clientUrls.includes(url));
    return isUnrelated || member === undefined ? [] : [{ ...member, url, clusterId }];
  });
  return distinctMembers(serving).map(
    ({ name, url, clusterId }) =>
      `${memberText(name)} STILL SERVES THE OLD CLUSTER ${hex(clusterId)} at ${url}. Stop it before clients return, and keep it stopped: what they write there does not reach the restored cluster`,
  );
}

async function findDataDirs({ record, dataDir }: OldMemberSearch, signal: AbortSignal): Promise<string[]> {
  if (dataDir !== undefined) return [dataDir];
  const instances = await listInstances(signal);
  return instances.filter(({ identity }) => identity?.clusterId === record.clusterId).flatMap(({ effective }) => effective.dataDir ?? []);
}
