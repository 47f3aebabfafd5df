/** Collects what is known about the cluster from this host's disk, its settings, the members and the stores. Changes nothing. */
import { acceptedClusterIds } from '../catalog/history/generations.ts';
import { type Backup, type Catalog, isImported } from '../catalog/types.ts';
import { WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import type { ListedMember } from '../etcd/types.ts';
import { mergeSuccessions, supersededBy } from '../format/succession.ts';
import type { StoredMember } from '../mvcc/members.ts';
import { valueOf } from '../platform/settings.ts';
import { isEligible } from '../restore/choose-backup.ts';
import { type DataDirectory, inspectDataDir } from '../member-data/inspect.ts';
import { parseInitialCluster } from '../restore-build/identity.ts';
import { openBase } from '../restore/prepare/open-member.ts';
import type { Sighting } from '../succession/sightings.ts';
import type { RecoverContext } from './context.ts';
import { othersOf } from './decide/members.ts';
import type { OldCluster, OldMember, SituationFacts } from './decide/types.ts';
import { compareWithBackup } from './history.ts';
import { serviceOf } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { AddressProbe, type Reads, type Recorded } from './old-cluster.ts';

export interface Situation extends SituationFacts, Reads {
  readonly member: LocalMember;
  readonly probe: AddressProbe;
  /** Undefined if this host has no readable database. */
  readonly disk: DataDirectory | undefined;
  readonly current: OldCluster;
  /** The hosts that `initial-cluster` or the newest backup names, and `current` does not list. */
  readonly unlisted: readonly OldMember[];
  /** The members of `current` that respond. */
  readonly sightings: readonly Sighting[];
  /** The highest revision that this host's disk or a responding member has. */
  readonly revision: bigint;
}

export async function readSituation(member: LocalMember, recorded: Recorded, context: RecoverContext): Promise<Situation> {
  const { signal, progress, inputs } = context;
  progress({ step: 'look', message: 'probing the members' });
  const probe = new AddressProbe(member, context);
  const disk = await inspectDataDir(member.dataDir, member.walDir, signal).catch(() => undefined);
  signal.throwIfAborted();
  const onDisk = (disk?.summary.members ?? []).map(listedFrom);
  const backup = inputs.catalog?.backups.findLast((each) => isEligible(each) && !isImported(each));
  const diskRevision = (disk?.summary.head.revision ?? 0n) + BigInt(disk?.log?.entries.length ?? 0);
  const isExplained = (clusterId: string | undefined, revision: bigint): boolean =>
    backup === undefined || (backup.manifest.clusterId === clusterId && BigInt(backup.manifest.revision) <= revision);
  const [inBackup, configured] = await Promise.all([
    backup === undefined || isExplained(member.identity?.clusterId, diskRevision) ? [] : readMembersOf(backup, context),
    readConfiguredPeers(member, signal),
    // The dead hosts time out meanwhile.
    probe.sight(onDisk),
  ]);
  const seen = await probe.sight([...inBackup, ...configured]);
  const successions = mergeSuccessions([...recorded.successions, ...(await probe.successions())]);
  const running = await chooseCluster(member, await probe.withoutNamesakes(seen), { probe, successions });
  const clusterId = running?.clusterId ?? member.identity?.clusterId ?? backup?.manifest.clusterId;
  const fallback = clusterId === backup?.manifest.clusterId && inBackup.length > 0 ? inBackup : configured;
  const current = await probe.describe(clusterId, [running?.members ?? [], onDisk].find(({ length }) => length > 0) ?? fallback);
  const sightings = (await probe.sight([])).filter((each) => each.clusterId === clusterId);
  const reported = sightings.reduce((most, { status }) => (status !== undefined && status.revision > most ? status.revision : most), 0n);
  const isOwnDisk = clusterId === member.identity?.clusterId;
  const localRevision = sightings.find(({ endpoint }) => endpoint === member.localUrl)?.status?.revision;
  // The disk gives only an estimate, because some raft entries create no revision.
  const isAhead = (isOwnDisk || member.identity === undefined) && localRevision === undefined && diskRevision > reported;
  const revision = isAhead ? diskRevision : reported;
  const isSuperseded =
    backup !== undefined && clusterId !== undefined && supersededBy(successions, backup.manifest.clusterId) === clusterId;
  const isRestored =
    clusterId !== backup?.manifest.clusterId &&
    (inputs.catalog?.everyRestore ?? inputs.catalog?.acceptances ?? []).some((each) => each.clusterId === clusterId);
  const stored =
    backup === undefined || isSuperseded || isExplained(clusterId, revision)
      ? undefined
      : {
          ...(await probe.describe(backup.manifest.clusterId, inBackup)),
          backupId: backup.id,
          revision: BigInt(backup.manifest.revision),
          isRestored,
        };
  const { reads, quorum } = await probe.readThrough(current);
  const own =
    disk === undefined || !isOwnDisk
      ? undefined
      : {
          revision: disk.summary.head.revision,
          isIntact: disk.log !== undefined && disk.warnings.length === 0,
          differsFromBackup: await compareWithBackup(disk, inputs.catalog, clusterId, signal),
        };
  const unlisted = await describeUnlisted([...configured, ...inBackup], { member, probe, current });
  return {
    ...(await probe.observe([current], reads, recorded)),
    stored,
    unlisted,
    twins: unlisted.filter(({ state }) => state === 'responds'),
    own,
    displaced: isOwnDisk ? undefined : displacedDataOf({ member, disk, current }, inputs.catalog),
    reported,
    runsOnDeletedFiles: !member.hasData && (localRevision ?? 0n) > 1n,
    hasAlarm: (quorum?.view.alarms.length ?? 0) > 0,
    member,
    probe,
    disk,
    current,
    sightings,
    quorum,
    revision,
  };
}

/** Hosts that lost their data can form a new cluster that lists this host, whose disk then has the only real data. */
function displacedDataOf(
  { member, disk, current }: Pick<Situation, 'member' | 'disk' | 'current'>,
  catalog: Catalog | undefined,
): Situation['displaced'] {
  // A StatefulSet's recovery compares all volumes itself.
  if (disk === undefined || member.identity === undefined || member.pod !== undefined) return undefined;
  const started = disk.summary.members.filter(({ clientUrls }) => clientUrls.length > 0);
  if (started.length < 2) return undefined;
  const { clusterId } = member.identity;
  // An empty store accepts whichever cluster is backed up first, so only a later one shows an operator's choice.
  const [, ...chosenIds] = catalog === undefined ? [] : acceptedClusterIds(catalog);
  return chosenIds.at(-1) === current.clusterId ? undefined : { clusterId, revision: disk.summary.head.revision };
}

/** A manual restore, or `--force-new-cluster`, removes the other members from the list, but does not stop them. */
async function describeUnlisted(
  named: readonly ListedMember[],
  { member, probe, current }: Pick<Situation, 'member' | 'probe' | 'current'>,
): Promise<OldMember[]> {
  // All pods of a StatefulSet are read and stopped anyway.
  if (member.pod !== undefined) return [];
  const listed = othersOf([current]);
  const unlisted: OldMember[] = [];
  for (const other of othersOf([await probe.describe(current.clusterId, named)])) {
    const memberId = (await probe.sightingAt(other.clientUrls))?.memberId;
    const isSame = ({ id, name, peerUrls }: OldMember): boolean =>
      id === memberId || name === other.name || peerUrls.some((url) => other.peerUrls.includes(url));
    const isThisHost = other.name === member.name || other.clientUrls.includes(member.clientUrl);
    if (!isThisHost && !listed.some(isSame)) unlisted.push(other);
  }
  return unlisted;
}

export function listedFrom({ isLearner, ...member }: StoredMember): ListedMember {
  return { ...member, learner: isLearner };
}

/** A survivor recovers without its backups, so an unreadable one lists no members. */
async function readMembersOf({ id }: Backup, context: RecoverContext): Promise<ListedMember[]> {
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
    const text = valueOf(await serviceOf(member).readLaunch(signal), 'initial-cluster');
    return [...parseInitialCluster(text ?? '')].map(([name, peerUrls]) => ({ id: 0n, name, peerUrls, clientUrls: [], learner: false }));
  } catch {
    return [];
  }
}

/**
 * Prefers a cluster that lists this host among other members, because the local etcd may have started as a new cluster.
 * @returns undefined if the cluster of this host does not respond
 */
async function chooseCluster(
  { identity }: LocalMember,
  sightings: readonly Sighting[],
  { probe, successions }: Pick<Situation, 'probe' | 'successions'>,
): Promise<{ readonly clusterId: string; readonly members: readonly ListedMember[] } | undefined> {
  // The member with the highest applied index has the newest list.
  const appliedOf = ({ status }: Sighting): bigint => status?.raftAppliedIndex ?? 0n;
  const newestFirst = sightings.toSorted((a, b) => Number(appliedOf(b) - appliedOf(a)));
  const clusters = await Promise.all(
    Array.from(
      Map.groupBy(newestFirst, ({ clusterId }) => clusterId),
      async ([clusterId, [first]]) => ({
        clusterId,
        members: await probe.fetchMembers(first!),
      }),
    ),
  );
  const candidates = clusters.filter(({ clusterId }) => clusterId === identity?.clusterId || !supersededBy(successions, clusterId));
  const own = candidates.find(({ clusterId }) => clusterId === identity?.clusterId);
  const listing = candidates.find(
    (each) => each !== own && each.members.length > 1 && each.members.some((member) => probe.isSelf(member) && hex(member.id) !== '0'),
  );
  if (identity === undefined) return listing ?? candidates[0];
  return supersededBy(successions, identity.clusterId) === undefined && (own?.members.length ?? 0) < 2 ? (listing ?? own) : own;
}
