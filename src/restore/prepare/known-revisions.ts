/** Gathers the revisions that clients may have seen: those of the stores, of the replaced data, and of running members. */
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { restoreRecordsIn } from '../../catalog/generations/announcements.ts';
import { factsOfKind } from '../../catalog/generations/facts.ts';
import type { Catalog } from '../../catalog/types.ts';
import { type DataPaths, readWalIdentity } from '../../data-dir/data-dir.ts';
import { databaseOf } from '../../data-dir/hold-link.ts';
import { hex } from '../../etcd/ids.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { readHead } from '../../mvcc/head.ts';
import { readRecords } from '../../platform/attempts/records.ts';
import type { RunningCheck } from '../running-members.ts';
import type { KnownRevision } from './bump-rules.ts';

interface Places {
  readonly catalog: Catalog | undefined;
  /** The directories on this host that the restore replaces. */
  readonly replaced: readonly DataPaths[];
  readonly running: RunningCheck;
}

/** What cannot be read shows nothing. */
export async function readKnownRevisions({ catalog, replaced, running }: Places, signal: AbortSignal): Promise<KnownRevision[]> {
  const onDisks = await Promise.all(replaced.map((paths) => readFromDisk(paths, signal)));
  signal.throwIfAborted();
  return [...(catalog === undefined ? [] : knownInStores(catalog)), ...onDisks.flat(), ...knownOfMembers(running)];
}

function knownInStores({ backups, facts, everyRestore = facts }: Catalog): KnownRevision[] {
  const ofBackups = backups.map(({ id, manifest }): KnownRevision => ({
    kind: 'data',
    place: `backup ${id}`,
    revision: BigInt(manifest.revision),
    clusterId: manifest.clusterId,
  }));
  const ofRecoveries = factsOfKind(facts, 'succession').map(({ record }): KnownRevision => ({
    kind: 'data',
    place: `the recovery of ${record.time}`,
    revision: BigInt(record.revision),
    clusterId: record.successor,
  }));
  return [...ofBackups, ...ofRecoveries, ...restoreRecordsIn(everyRestore).map(knownOfRecord)];
}

function knownOfRecord({ time, revision, clusterId, members }: RestoreRecord): KnownRevision {
  const peerUrls = members.flatMap((member) => member.peerUrls);
  return { kind: 'record', place: `the restore of ${time}`, revision: BigInt(revision), clusterId, peerUrls };
}

function knownOfMembers({ found, foreign }: RunningCheck): KnownRevision[] {
  return found.endpoints
    .filter(({ endpoint }) => !foreign.includes(endpoint))
    .map(({ endpoint, revision = 0n, clusterId }) => ({
      kind: 'data',
      place: `the member at ${endpoint}`,
      revision,
      clusterId: hex(clusterId),
    }));
}

/** The records next to a data directory outlast the loss of its database. */
async function readFromDisk(paths: DataPaths, signal: AbortSignal): Promise<KnownRevision[]> {
  const [head, identity, records] = await Promise.all([
    withFile(databaseOf(paths), async (file) => readHead(await openBolt(file, signal), signal)).catch(() => undefined),
    readWalIdentity(paths).catch(() => undefined),
    readRecords(paths.dataDir).catch(() => []),
  ]);
  const known = records.map(knownOfRecord);
  if (head === undefined) return known;
  const clusterId = identity?.kind === 'known' ? hex(identity.clusterId) : undefined;
  return [{ kind: 'replaced', place: `the data in ${paths.dataDir}`, revision: head.revision, clusterId }, ...known];
}
