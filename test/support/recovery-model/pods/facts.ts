/** What the helper pods find in a modelled StatefulSet. Their verdicts are modelled too; the hosts' stories test the real ones. */
import { accountOf } from '../../../../src/restore/loss/account/account.ts';
import type { Evidence, History, OtherHistory } from '../../../../src/restore/loss/account/types.ts';
import type { PodFacts, SetCommand, SetShape, Surroundings, Verdict, Volume } from '../../../../src/recover/decide/pods/types.ts';
import { Refusal } from '../../../../src/recover/decide/refusal.ts';
import { type Data, type ModelRun, type Pod, revisionOf, type SetWorld, FIRST_ID } from './world.ts';
import type { ModelCatalog } from '../catalog.ts';
import { findEmptiedQuorum } from '../../../../src/recover/decide/data.ts';

export function shapeOf({ replicas, deletesPvcs, hasGitOps }: SetWorld): SetShape {
  return { name: 'etcd', replicas, deletesPvcs, hasGitOps };
}

export function readPods(world: SetWorld): PodFacts[] {
  return world.pods.map((pod) => {
    const { name, claim, aside, isNodeUp } = pod;
    const moved = isNodeUp ? [...aside.keys()] : [];
    return {
      name,
      claim,
      podName: name,
      node: undefined,
      peerUrls: [],
      isRunning: world.isRunning(pod),
      volume: volumeOf(pod, world),
      moved,
    };
  });
}

export function volumeOf({ name, isNodeUp, hasVolume, data }: Pod, { pods }: SetWorld): Volume {
  if (!hasVolume) return { kind: 'absent' };
  if (!isNodeUp) return { kind: 'unknown', reason: 'its node is not ready' };
  if (data === undefined) return { kind: 'empty' };
  const end = { clusterId: data.clusterId, term: '2', index: String(data.index), revision: revisionOf(data) };
  // Members that join after `--force-new-cluster` get new IDs.
  const idOf = (member: string): string => `${member} ${data.history}`;
  const disk = { kind: 'disk', name, memberId: idOf(name), place: '/data', time: undefined, doubts: [], ...end } as const;
  return { kind: 'data', disk, fingerprints: fingerprintsOf(data), memberIds: pods.map((pod) => idOf(pod.name)), objection: undefined };
}

/** The product samples older records too. */
function fingerprintsOf(data: Data): string[] {
  return data.writes.slice(-1).map((write) => `${revisionOf(data)}.0:${write.toString(16).padStart(4, '0')}`);
}

export function readSurroundings({ rivals }: SetWorld, { rebuild }: ModelRun): Surroundings {
  const claims = rivals.map((claim) => ({ ...claim, isLive: false }));
  return { clusters: rebuild.clusters, reads: [], running: [], successions: [], claims, stored: [] };
}

function compare(one: Data, other: Data): Evidence {
  const differs = one.writes.some((write, at) => write !== (other.writes[at] ?? write));
  return differs ? { kind: 'differs', reason: 'its records differ' } : { kind: 'same' };
}

function readableDataOf({ isNodeUp, data }: Pod): Data | undefined {
  return isNodeUp ? data : undefined;
}

function ownHistoryOf(pod: Pod, kept: Data): OtherHistory[] {
  const data = readableDataOf(pod);
  return data === undefined ? [] : [{ kind: 'disk', name: pod.claim, revision: revisionOf(data), evidence: compare(kept, data) }];
}

export function readVerdict(world: SetWorld, pod: Pod, command: SetCommand): Verdict {
  const quorum = world.quorum();
  if (quorum === undefined || command.named !== '') return proposeRebuild(world, pod, command);
  const emptied = findEmptied(world, pod, quorum.data);
  if (emptied !== undefined) throw emptied;
  const broken = world.pods.filter((each) => !quorum.pods.includes(each)).map(({ name }) => name);
  if (quorum.pods.includes(pod)) return { action: 'none', broken };
  const kept: History = { kind: 'cluster', name: quorum.data.clusterId, revision: revisionOf(quorum.data) };
  return { action: 'repair', loss: accountOf(kept, ownHistoryOf(pod, quorum.data)) };
}

/** A plan and a recovery announce their new cluster ID. Nobody accepts another history with the first ID. */
function catalogOf({ backups, catalogs }: SetWorld): ModelCatalog<Data> {
  return catalogs.list(backups, ({ clusterId }) => clusterId !== FIRST_ID);
}

function namedBackupOf(world: SetWorld, named: string): Data | undefined {
  return named === '--latest' ? catalogOf(world).latest() : world.backups.find((_, index) => named === `backup-${index}`);
}

/** Applies the guard of the hosts to a cluster that is behind its backups. */
function findEmptied(world: SetWorld, { name, claim }: Pod, running: Data): Refusal | undefined {
  const backup = catalogOf(world).accepted()!;
  const [revision, reported] = [BigInt(revisionOf(backup)), BigInt(revisionOf(running))];
  if (backup.clusterId === running.clusterId && revision <= reported) return undefined;
  const backupId = `backup-${world.backups.lastIndexOf(backup)}`;
  const stored = { clusterId: backup.clusterId, members: [], backupId, revision, isRestored: running.clusterId !== FIRST_ID };
  return findEmptiedQuorum(
    { clusters: [{ clusterId: running.clusterId, members: [] }], own: undefined, stored, reported },
    { name, dataDir: claim, isPod: true },
  );
}

function proposeRebuild(world: SetWorld, pod: Pod, { named, lost }: SetCommand): Verdict {
  const rival = world.rivals.find(({ successor }) => !lost.includes(successor));
  if (rival !== undefined) throw new Refusal('rival', 'another recovery has claimed the cluster', `add --lost ${rival.successor}`);
  const own = readableDataOf(pod);
  const backup = namedBackupOf(world, named);
  const usesBackup = backup !== undefined || own === undefined;
  const source = backup ?? own ?? catalogOf(world).newest()!;
  const origin = usesBackup
    ? ({ kind: 'backup', name: String(world.backups.lastIndexOf(source)) } as const)
    : ({ kind: 'disk', name: pod.claim } as const);
  const others = ownHistoryOf(pod, source);
  const quorum = world.quorum();
  if (quorum !== undefined) others.push(...ownHistoryOf(quorum.pods[0]!, source).map((each) => ({ ...each, isWritable: true })));
  const comparisons: Record<string, Evidence> = {};
  for (const other of world.pods) {
    const theirs = readableDataOf(other);
    if (own !== undefined && theirs !== undefined) comparisons[other.name] = compare(own, theirs);
  }
  const clusterIds = [(own ?? source).clusterId, ...world.rivals.map(({ successor }) => successor)];
  return {
    action: 'rebuild',
    clusters: clusterIds.map((clusterId) => ({ clusterId, members: [] })),
    quorum: quorum === undefined ? 'no' : 'yes',
    histories: { kept: { ...origin, revision: revisionOf(source) }, others, omissions: [] },
    comparisons,
  };
}
