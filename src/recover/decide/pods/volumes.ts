/** Compares the volumes of a StatefulSet with each other. */
import { isBeforeFirstElection, rankSources } from '../../../restore/candidates/rank.ts';
import type { DataSource } from '../../../restore/candidates/types.ts';
import { command } from '../../../util/quote.ts';
import { Refusal } from '../refusal.ts';
import type { PastPodRun, PodFacts, RebuildVerdict } from './types.ts';

export function diskOf({ volume }: PodFacts): DataSource | undefined {
  return volume.kind === 'data' ? volume.disk : undefined;
}

export function usableDiskOf({ volume }: PodFacts): DataSource | undefined {
  if (volume.kind !== 'data') return undefined;
  const isUsable = volume.disk.unfit !== true && volume.objection === undefined;
  return isUsable ? volume.disk : undefined;
}

/** Restored data that was never used is no source for another recovery, but etcd can start on it. */
export function hasStartableData({ volume }: PodFacts): boolean {
  if (volume.kind !== 'data' || volume.objection !== undefined) return false;
  return volume.disk.unfit !== true || isBeforeFirstElection(volume.disk);
}

export function needsNewPvc({ volume }: Pick<PodFacts, 'volume'>): boolean {
  return volume.kind === 'absent' || volume.kind === 'unknown';
}

export function isMajority(some: readonly PodFacts[], all: readonly PodFacts[]): boolean {
  return some.length * 2 > all.length;
}

/** `--force-new-cluster` keeps the cluster ID. Only the member lists show that two volumes have parted. */
export function haveParted(one: PodFacts, other: PodFacts): boolean {
  return omits(one, other) || omits(other, one);
}

function omits({ volume }: PodFacts, other: PodFacts): boolean {
  const otherId = diskOf(other)?.memberId;
  if (volume.kind !== 'data' || otherId === undefined) return false;
  const { disk, memberIds = [] } = volume;
  // A database on which etcd has not run yet may lack its list.
  const listsItself = memberIds.some((id) => id === disk.memberId);
  return listsItself && !memberIds.includes(otherId);
}

/** A member that started on an empty volume can be in a later term, but has no revision. */
export function hasWrites({ revision, waiting = 0 }: DataSource): boolean {
  return BigInt(revision ?? 0) > 1n || waiting > 0;
}

/**
 * Returns the pods with the newest data first. Damaged data follows, because a part of it may still be usable. So does
 * data that the backups contradict: only an operator may prefer them to it.
 */
export function newestFirst<Pod extends PodFacts>(pods: readonly Pod[]): Pod[] {
  const { sources } = rankSources(pods.flatMap((pod) => usableDiskOf(pod) ?? []));
  const ranked = sources.toSorted((a, b) => Number(hasWrites(b)) - Number(hasWrites(a)));
  const rankOf = (pod: Pod): number => {
    const disk = usableDiskOf(pod);
    const { volume } = pod;
    if (disk !== undefined) return ranked.indexOf(disk);
    const kind = (volume.kind === 'data' ? volume.objection : undefined) ?? volume.kind;
    return ranked.length + ['data', 'other-history', 'empty', 'absent', 'superseded', 'unknown'].indexOf(kind);
  };
  return pods.toSorted((a, b) => rankOf(a) - rankOf(b));
}

/**
 * Members that lost their data can form a new cluster with the old IDs. Its term may be the highest, so the order of
 * raft holds only within one history.
 */
export function findTwoHistories(
  chosen: PodFacts,
  pods: readonly PodFacts[],
  comparisons: RebuildVerdict['comparisons'],
): Refusal | undefined {
  const own = usableDiskOf(chosen);
  if (own === undefined) return undefined;
  for (const other of pods) {
    const disk = usableDiskOf(other);
    if (disk === undefined || !hasWrites(disk)) continue;
    const differs = comparisons[other.name]?.kind === 'differs';
    if (mayContain(own, disk) && !differs) continue;
    return new Refusal(
      'other-history',
      `${describe(chosen, own)} and ${describe(other, disk)} have different histories: members may have started without their data`,
      `name the data to keep: ${[chosen, other].map(({ claim }) => command('--from-data-dir', claim)).join(' or ')}`,
    );
  }
  return undefined;
}

/** Whether the IDs and revisions allow that one disk has all that the other has applied. They never prove it. */
export function mayContain(one: DataSource, other: DataSource): boolean {
  const reach = BigInt(one.revision ?? 0) + BigInt(one.waiting ?? 0);
  return other.clusterId === one.clusterId && BigInt(other.revision ?? 0) <= reach;
}

function describe({ claim }: PodFacts, { clusterId, revision, time }: DataSource): string {
  return `${claim} (cluster ${clusterId}, revision ${revision}, last written at ${time})`;
}

/** Whether raft would prefer the first log: the higher term, then the higher index. */
export function isNewerLog(one: DataSource, other: DataSource): boolean {
  if (one.term !== other.term) return BigInt(one.term ?? 0) > BigInt(other.term ?? 0);
  return BigInt(one.index ?? 0) > BigInt(other.index ?? 0);
}

/**
 * The members run between the screen and the stop, and may have had a quorum meanwhile.
 * @param shown the pods as the screen has shown them
 * @returns a pod that has received writes since, which the builder lacks
 */
export function findOvertaker(
  { builder, rebuild }: Pick<PastPodRun, 'builder' | 'rebuild'>,
  shown: readonly PodFacts[],
  stopped: readonly PodFacts[],
): string | undefined {
  // In both cases, the screen has said that later writes are lost.
  const goesBack = rebuild.named !== '' && rebuild.source.kind !== 'disk';
  if (rebuild.hadQuorum || goesBack) return undefined;
  const diskIn = (pods: readonly PodFacts[], member: string): DataSource | undefined =>
    pods.filter(({ name }) => name === member).map(diskOf)[0];
  const source = rebuild.source.kind === 'disk' ? diskIn(stopped, builder) : undefined;
  const overtaker = stopped.find(({ name }) => {
    const now = diskIn(stopped, name);
    const then = diskIn(shown, name);
    if (now === undefined || !hasWrites(now) || now.index === then?.index) return false;
    // A volume that was empty has not got its writes from the source.
    if (source === undefined || then === undefined) return true;
    return !mayContain(source, now) || isNewerLog(now, source);
  });
  return overtaker?.name;
}
