/** Collects what is known about the cluster from this host's disk, its settings, the members and the stores. Changes nothing. */
import { join } from 'node:path';
import { withFile } from '../archive/file-access.ts';
import type { KeyOptions } from '../backup/succession/in-etcd.ts';
import type { MemberResponse } from '../backup/succession/member-responses.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { isNewestAcceptedUnconfirmed, newestAcceptedBackup, newestFor } from '../catalog/choice.ts';
import { chosenClusterIds } from '../catalog/generations/chosen-clusters.ts';
import { acceptedClusterIds } from '../catalog/generations/cluster-ids.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import { findMemberDirectory } from '../data-dir/moved-away.ts';
import { refuseUntrustedDataLinks } from '../data-dir/paths.ts';
import { WardenError } from '../errors.ts';
import { isListed } from '../etcd/cluster/split.ts';
import { ownKey } from '../etcd/kv/own-keys.ts';
import type { ListedMember } from '../etcd/types.ts';
import { differenceIn } from '../format/history-comparison.ts';
import { graphOf } from '../format/succession-graph.ts';
import { decodeSuccessions, mergeSuccessions, type Succession } from '../format/succession.ts';
import { readStoredMembers, type StoredMember } from '../mvcc/members.ts';
import { readNewestValue } from '../mvcc/records.ts';
import { settingOf } from '../platform/settings.ts';
import { parseInitialCluster } from '../restore/build/identity.ts';
import { type DataDirectory, endsBefore, inspectMemberData } from '../restore/from-member/inspect.ts';
import { traceMembers } from '../restore/from-member/member-traces.ts';
import { EMPTY_REVISION } from '../restore/loss/account/account.ts';
import { openBase } from '../restore/prepare/open-member.ts';
import { maxOf } from '../util/values.ts';
import type { RecoverContext } from './context.ts';
import { lateListIn, othersOf, possibleJoinersOf } from './decide/members.ts';
import type { DiskFacts, OldCluster, OldMember, PastRun, SituationFacts, StoredCluster } from './decide/types.ts';
import { compareWithBackup } from './history.ts';
import { serviceOf } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { AddressProbe, listedOf, type Reads, type Recorded } from './old-cluster.ts';

export interface Situation extends SituationFacts, Reads {
  readonly member: LocalMember;
  readonly probe: AddressProbe;
  /** Undefined if this host has no readable database. */
  readonly disk: DataDirectory | undefined;
  readonly current: OldCluster;
  /** The hosts that `initial-cluster` or the newest backup names, and `current` does not list. */
  readonly unlisted: readonly OldMember[];
  /** The members of `current` that respond. */
  readonly memberResponses: readonly MemberResponse[];
  /** The highest revision that this host's disk or a responding member has. */
  readonly revision: bigint;
}

/** What names the cluster and its members, before any of them responds. */
interface Evidence extends Pick<Situation, 'member' | 'disk'> {
  readonly newestBackup: Backup | undefined;
  readonly membersOnDisk: readonly ListedMember[];
  /** Empty if the disk has reached that backup, which is then not read. */
  readonly membersInBackup: readonly ListedMember[];
  readonly configuredMembers: readonly ListedMember[];
  /** What a disk with a damaged database and a damaged raft log names instead. */
  readonly staleMembers: readonly ListedMember[];
}

interface IdentifiedCluster extends Pick<Situation, 'current' | 'memberResponses'> {
  readonly successions: readonly Succession[];
}

export async function readSituation(
  member: LocalMember,
  journal: PastRun | undefined,
  given: Recorded,
  context: RecoverContext,
): Promise<Situation> {
  context.progress({ step: 'look', message: 'probing the members' });
  const probe = new AddressProbe(member, context);
  const evidence = await readEvidence(member, probe, context);
  const recorded = { ...given, successions: [...given.successions, ...(await readUnservedRecords(evidence, probe, context))] };
  const cluster = await identifyCluster(evidence, recorded, probe);
  const { current, memberResponses } = cluster;
  const revisions = revisionsOf(evidence, cluster);
  const stored = await probeStoredCluster(evidence, { ...cluster, revision: revisions.highest }, probe, context);
  const { reads, quorum } = await probe.readThrough(current);
  const own = await checkOwnDisk(evidence, current, context);
  const unlisted = await probeUnlisted(evidence, current, probe);
  const staleMembers = await probeStaleMembers(evidence, journal, cluster, probe);
  // An earlier cluster can run again on hosts that have never joined this one. A recovery takes them out of `initial-cluster`.
  await probe.probeMembers(possibleJoinersOf([current], cluster.successions));
  const observed = await probe.observe([current], reads, recorded);

  const servesData = revisions.local !== undefined && revisions.local > EMPTY_REVISION;
  return {
    ...observed,
    stored,
    unlisted,
    staleMembers,
    twins: unlisted.filter(({ state }) => state === 'responds'),
    own,
    displaced: displacedDataOf(evidence, current, context.inputs.catalog),
    reported: revisions.reported,
    runsOnDeletedFiles: servesData && !member.hasData,
    hasAlarm: quorum !== undefined && quorum.view.alarms.length > 0,
    member,
    probe,
    disk: evidence.disk,
    current,
    memberResponses,
    quorum,
    revision: revisions.highest,
  };
}

async function readEvidence(member: LocalMember, probe: AddressProbe, context: RecoverContext): Promise<Evidence> {
  const { signal, inputs } = context;
  // Data behind a refused link must not count as lost.
  await refuseUntrustedDataLinks(member);
  const disk = await inspectMemberData(member.dataDir, member.walDir, signal).catch(() => undefined);
  signal.throwIfAborted();
  const { membersOnDisk, staleMembers } = await readMembersOnDisk(member, disk, signal);
  const newestBackup = newestFor('restore', inputs.catalog?.backups ?? []);
  const needsBackup = newestBackup !== undefined && !hasReached(newestBackup, member.identity?.clusterId, estimatedRevisionOf(disk));
  const [membersInBackup, configuredMembers] = await Promise.all([
    needsBackup ? readMembersOf(newestBackup, context) : [],
    readConfiguredPeers(member, signal),
    // Start these probes now, so that the dead hosts time out meanwhile.
    probe.probeMembers(membersOnDisk),
  ]);
  return { member, disk, newestBackup, membersOnDisk, membersInBackup, configuredMembers, staleMembers };
}

/** If the stores have missed the recovery that built this host's cluster, only its own records relate it to its rivals. */
async function readUnservedRecords(
  { member, disk }: Evidence,
  probe: AddressProbe,
  { cluster, signal }: RecoverContext,
): Promise<Succession[]> {
  const clusterId = member.identity?.clusterId;
  const responses = await probe.responses();
  const isServed = responses.some((each) => each.clusterId === clusterId && each.records !== undefined);
  if (clusterId === undefined || isServed) return [];
  return readSuccessionsOnDisk(disk?.database, clusterId, { keyPrefix: cluster.keyPrefix, signal });
}

async function readMembersOnDisk(
  member: LocalMember,
  disk: DataDirectory | undefined,
  signal: AbortSignal,
): Promise<Pick<Evidence, 'membersOnDisk' | 'staleMembers'>> {
  const inDatabase = disk?.summary.members ?? [];
  if (inDatabase.length > 0) return { membersOnDisk: inDatabase.map(listedFrom), staleMembers: [] };
  const { members, isCurrent } = await traceMembers(member, signal);
  const traced = members.map(listedFrom);
  return isCurrent ? { membersOnDisk: traced, staleMembers: [] } : { membersOnDisk: [], staleMembers: traced };
}

/** A member that reports its status also has the current list. */
async function probeStaleMembers(
  { staleMembers }: Evidence,
  journal: PastRun | undefined,
  { current, memberResponses }: IdentifiedCluster,
  probe: AddressProbe,
): Promise<readonly OldMember[]> {
  if (memberResponses.some(({ status }) => status !== undefined)) return [];
  const late = lateListIn(journal, current.clusterId).map(listedOf);
  const { members } = await probe.describe(current.clusterId, late.length > 0 ? late : staleMembers);
  return members;
}

/** Finds the cluster of this host. Running members know it best, then the disk, then the newest backup. */
async function identifyCluster(evidence: Evidence, recorded: Recorded, probe: AddressProbe): Promise<IdentifiedCluster> {
  const { member, newestBackup, membersInBackup, configuredMembers, staleMembers } = evidence;
  const seen = await probe.probeMembers([...membersInBackup, ...configuredMembers, ...staleMembers]);
  const successions = mergeSuccessions([...recorded.successions, ...(await probe.successions())]);
  const responding = await fetchClusters(await probe.withoutDuplicatesOfSelf(seen), probe);
  const running = chooseCluster(member, responding, { probe, successions });

  const clusterId = running?.clusterId ?? member.identity?.clusterId ?? newestBackup?.manifest.clusterId;
  const current = await probe.describe(clusterId, bestMemberList(clusterId, running, evidence));
  const responses = await probe.responses();
  return { current, memberResponses: responses.filter((each) => each.clusterId === clusterId), successions };
}

function bestMemberList(
  clusterId: string | undefined,
  running: RespondingCluster | undefined,
  evidence: Evidence,
): readonly ListedMember[] {
  const { newestBackup, membersOnDisk, membersInBackup, configuredMembers } = evidence;
  if (running !== undefined && running.members.length > 0) return running.members;
  if (membersOnDisk.length > 0) return membersOnDisk;
  if (clusterId === newestBackup?.manifest.clusterId && membersInBackup.length > 0) return membersInBackup;
  return configuredMembers;
}

interface Revisions {
  /** Undefined if the member of this host reports no status. */
  readonly local: bigint | undefined;
  readonly reported: bigint;
  /** Includes the disk of this host. */
  readonly highest: bigint;
}

function revisionsOf({ member, disk }: Evidence, { current, memberResponses }: IdentifiedCluster): Revisions {
  const local = memberResponses.find(({ endpoint }) => endpoint === member.localUrl)?.status?.revision;
  const reported = maxOf(0n, ...memberResponses.flatMap(({ status }) => status?.revision ?? []));
  const isForeignDisk = member.identity !== undefined && member.identity.clusterId !== current.clusterId;
  if (isForeignDisk || local !== undefined) return { local, reported, highest: reported };
  return { local, reported, highest: maxOf(reported, estimatedRevisionOf(disk)) };
}

/** The disk gives only an estimate, because some raft entries create no revision. */
function estimatedRevisionOf(disk: DataDirectory | undefined): bigint {
  if (disk === undefined) return 0n;
  return disk.summary.head.revision + BigInt(disk.log?.entries.length ?? 0);
}

/** Whether the backup is of this cluster, and not beyond this revision. */
function hasReached({ manifest }: Backup, clusterId: string | undefined, revision: bigint): boolean {
  return manifest.clusterId === clusterId && BigInt(manifest.revision) <= revision;
}

/** Probes the cluster of the newest accepted backup, unless the cluster of this host continues or supersedes it. */
async function probeStoredCluster(
  { newestBackup, membersInBackup }: Evidence,
  { current: { clusterId }, successions, revision }: IdentifiedCluster & Pick<Situation, 'revision'>,
  probe: AddressProbe,
  context: RecoverContext,
): Promise<StoredCluster | undefined> {
  const { catalog } = context.inputs;
  const accepted = catalog && newestAcceptedBackup(catalog);
  if (accepted === undefined || hasReached(accepted, clusterId, revision)) return undefined;
  const { id, manifest } = accepted;
  const isSuperseded = clusterId !== undefined && graphOf(successions).supersededBy(manifest.clusterId) === clusterId;
  if (isSuperseded) return undefined;

  const restores = catalog?.everyRestore ?? catalog?.facts ?? [];
  const isRestored = clusterId !== manifest.clusterId && restores.some((each) => each.kind !== 'clone' && each.clusterId === clusterId);
  const members = accepted === newestBackup ? membersInBackup : await readMembersOf(accepted, context);
  const cluster = await probe.describe(manifest.clusterId, members);
  return { ...cluster, backupId: id, revision: BigInt(manifest.revision), isRestored };
}

/** @returns undefined if this host has no readable database of that cluster */
async function checkOwnDisk(
  { member, disk }: Evidence,
  { clusterId }: OldCluster,
  { inputs, signal }: RecoverContext,
): Promise<DiskFacts | undefined> {
  if (disk === undefined || clusterId !== member.identity?.clusterId) return undefined;
  return {
    revision: disk.summary.head.revision,
    isIntact: disk.log !== undefined && disk.warnings.length === 0 && !endsBefore(disk.log, disk.summary.head),
    differsFromBackup: differenceIn(await compareWithBackup(disk, inputs.catalog, clusterId, signal)),
    isBackupUnconfirmed: inputs.catalog !== undefined && isNewestAcceptedUnconfirmed(inputs.catalog),
  };
}

/** Hosts that lost their data can form a new cluster that lists this host, whose disk then has the only real data. */
function displacedDataOf({ member, disk }: Evidence, current: OldCluster, catalog: Catalog | undefined): Situation['displaced'] {
  // A StatefulSet's recovery compares all volumes itself.
  if (disk === undefined || member.identity === undefined || member.pod !== undefined) return undefined;
  const started = disk.summary.members.filter(({ clientUrls }) => clientUrls.length > 0);
  if (started.length < 2) return undefined;
  const { clusterId } = member.identity;
  if (clusterId === current.clusterId) return undefined;
  const chosenIds = catalog === undefined ? [] : chosenClusterIds(acceptedClusterIds(catalog));
  return chosenIds.at(-1) === current.clusterId ? undefined : { clusterId, revision: disk.summary.head.revision };
}

/** Probes former members. A manual restore, or `--force-new-cluster`, removes them from the list, but does not stop them. */
async function probeUnlisted(
  { member, configuredMembers, membersInBackup }: Evidence,
  current: OldCluster,
  probe: AddressProbe,
): Promise<OldMember[]> {
  // All pods of a StatefulSet are read and stopped anyway.
  if (member.pod !== undefined) return [];
  const listed = othersOf([current]);
  const unlisted: OldMember[] = [];
  const candidates = await probe.describe(current.clusterId, [...configuredMembers, ...membersInBackup]);
  for (const other of othersOf([candidates])) {
    const memberId = (await probe.responseAt(other.clientUrls))?.memberId;
    const isMember = isListed(other, listed) || listed.some(({ id }) => id === memberId);
    const isThisHost = other.name === member.name || other.clientUrls.includes(member.clientUrl);
    if (!isThisHost && !isMember) unlisted.push(other);
  }
  return unlisted;
}

export function listedFrom({ isLearner, ...member }: StoredMember): ListedMember {
  return { ...member, learner: isLearner };
}

/** A survivor recovers without its backups, so an unreadable one lists no members. */
export async function readMembersOf({ id }: Backup, context: RecoverContext): Promise<ListedMember[]> {
  try {
    const { source, summary } = await openBase(id, context.inputs, context);
    await source.close();
    return summary.members.map(listedFrom);
  } catch (error) {
    context.signal.throwIfAborted();
    if (!(error instanceof WardenError)) throw error;
    return [];
  }
}

/** `initial-cluster` can be out of date, and has no IDs. Without other data, it is the only trace of the other members. */
async function readConfiguredPeers(member: LocalMember, signal: AbortSignal): Promise<ListedMember[]> {
  try {
    const text = settingOf(await serviceOf(member).readLaunch(signal), 'initial-cluster');
    return [...parseInitialCluster(text ?? '')].map(([name, peerUrls]) => ({ id: 0n, name, peerUrls, clientUrls: [], learner: false }));
  } catch {
    return [];
  }
}

interface RespondingCluster {
  readonly clusterId: string;
  readonly members: readonly ListedMember[];
}

/** Fetches the member list of each cluster from its member with the highest applied index, which has the newest one. */
function fetchClusters(memberResponses: readonly MemberResponse[], probe: AddressProbe): Promise<RespondingCluster[]> {
  const appliedOf = ({ status }: MemberResponse): bigint => status?.raftAppliedIndex ?? 0n;
  const newestFirst = memberResponses.toSorted((a, b) => Number(appliedOf(b) - appliedOf(a)));
  const onePerCluster = newestFirst.filter((each) => each === newestFirst.find(({ clusterId }) => clusterId === each.clusterId));
  return Promise.all(onePerCluster.map(async (each) => ({ clusterId: each.clusterId, members: await probe.fetchMembers(each) })));
}

/**
 * Prefers a cluster that lists this host among other members, because the local etcd may have started as a new cluster.
 * @returns undefined if the cluster of this host does not respond
 */
function chooseCluster(
  { identity }: LocalMember,
  clusters: readonly RespondingCluster[],
  { probe, successions }: Pick<Situation, 'probe' | 'successions'>,
): RespondingCluster | undefined {
  const isSuperseded = (clusterId: string): boolean => graphOf(successions).isSuperseded(clusterId);
  const isThisHost = (listed: ListedMember): boolean => listed.id !== 0n && probe.isSelf(listed);
  const own = clusters.find(({ clusterId }) => clusterId === identity?.clusterId);
  const others = clusters.filter((each) => each !== own && !isSuperseded(each.clusterId));
  const listingThisHost = others.find(({ members }) => members.length > 1 && members.some(isThisHost));
  if (identity === undefined) return listingThisHost ?? others[0];
  const hasPeers = own !== undefined && own.members.length > 1;
  if (hasPeers || isSuperseded(identity.clusterId)) return own;
  return listingThisHost ?? own;
}

// Reads from a member's database what the member would report if it were running. A damaged database shows nothing.

/** Returns the succession records that concern this cluster. This reads the whole file. */
export async function readSuccessionsOnDisk(
  database: string | undefined,
  clusterId: string,
  { keyPrefix, signal }: KeyOptions,
): Promise<Succession[]> {
  if (database === undefined) return [];
  const key = Buffer.from(ownKey(keyPrefix, 'succession'));
  try {
    const value = await withFile(database, async (file) => readNewestValue(await openBolt(file, signal), key, signal));
    return value === undefined ? [] : graphOf(decodeSuccessions(value)).familyOf(clusterId).records;
  } catch {
    signal.throwIfAborted();
    return [];
  }
}

export async function readMembersIn(dataDir: string, signal: AbortSignal): Promise<readonly StoredMember[]> {
  try {
    const database = join(findMemberDirectory(dataDir), 'snap', 'db');
    const { members } = await withFile(database, async (file) => readStoredMembers(await openBolt(file, signal), signal));
    return members;
  } catch {
    signal.throwIfAborted();
    return [];
  }
}
