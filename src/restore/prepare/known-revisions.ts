/** Gathers what shows the earlier clusters and their revisions: the stores, the data on this host, and running members. */
import { restoreRecordsIn } from '../../catalog/generations/announcements.ts';
import { factsOfKind } from '../../catalog/generations/facts.ts';
import type { Catalog } from '../../catalog/types.ts';
import { hex } from '../../etcd/ids.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { readRecords } from '../../platform/attempts/read.ts';
import { compareBigints } from '../../util/values.ts';
import { clusterIdOf } from '../build/identity.ts';
import type { BuildTarget } from '../build/types.ts';
import type { DataVersion } from '../disk-clusters.ts';
import type { RunningCheck } from '../running-members.ts';
import type { KnownRevision } from './bump.ts';

interface Places {
  readonly catalog: Catalog | undefined;
  /** What the restore writes on this host. The records of these directories outlast the loss of the data. */
  readonly targets: readonly Pick<BuildTarget, 'member' | 'dataDir'>[];
  readonly disks: readonly DataVersion[];
  readonly running: RunningCheck;
}

/** What cannot be read shows nothing. */
export async function readKnownRevisions({ catalog, targets, disks, running }: Places): Promise<KnownRevision[]> {
  const records = await Promise.all(targets.map(({ dataDir }) => readRecords(dataDir).catch(() => [])));
  return [
    ...disks.map((disk) => knownOfDisk(disk, targets)),
    ...(catalog === undefined ? [] : knownInStores(catalog)),
    ...records.flat().map(knownOfRecord),
    ...knownOfMembers(running),
  ];
}

function knownInStores({ backups, facts, everyRestore = facts }: Catalog): KnownRevision[] {
  const ofBackups = backups.map(({ id, manifest }) => knownData(`backup ${id}`, manifest.clusterId, BigInt(manifest.revision)));
  const ofRecoveries = factsOfKind(facts, 'succession').flatMap(({ record: { time, predecessor, successor, revision } }) => [
    knownData(`the recovery of ${time}`, successor, BigInt(revision)),
    knownData(`the recovery of ${time}`, predecessor),
  ]);
  return [...ofBackups, ...ofRecoveries, ...restoreRecordsIn(everyRestore).map(knownOfRecord)];
}

function knownOfMembers({ found, foreign }: RunningCheck): KnownRevision[] {
  const endpoints = found.endpoints.filter(({ endpoint }) => !foreign.includes(endpoint));
  return [
    ...endpoints.map(({ endpoint, clusterId, revision }) => knownData(`the member at ${endpoint}`, hex(clusterId), revision)),
    ...found.peers.flatMap(({ url, clusterId }) => (clusterId === undefined ? [] : knownData(`the member at ${url}`, hex(clusterId)))),
  ];
}

function knownData(place: string, clusterId: string, revision?: bigint): KnownRevision {
  return { kind: 'data', place, clusterId, revision };
}

function knownOfRecord({ time, revision, raisedFrom = revision, clusterId, members }: RestoreRecord): KnownRevision {
  const peerUrls = members.flatMap((member) => member.peerUrls);
  const built = { revision: BigInt(revision), source: BigInt(raisedFrom), timeMs: Date.parse(time) };
  return { kind: 'record', place: `the restore of ${time}`, clusterId, peerUrls, ...built };
}

function knownOfDisk(
  { dataDir, clusterId, members, own, revision, hasRun, isRecent }: DataVersion,
  targets: Places['targets'],
): KnownRevision {
  // Without the WAL, the members give the cluster ID, unless they have changed.
  const id = clusterId ?? hex(clusterIdOf(members.toSorted((a, b) => compareBigints(a.id, b.id))));
  // Data that was moved aside has the name of its directory, with a suffix.
  const isReplaced = targets.some((target) => target.member === own?.name || `${dataDir}.`.startsWith(`${target.dataDir}.`));
  const isOfPeer = own !== undefined && !isReplaced;
  return { kind: 'disk', place: `the data in ${dataDir}`, clusterId: id, revision, hasRun, isRecent, isOfPeer, members: members.length };
}
