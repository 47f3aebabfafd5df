/** Compares the journal of a StatefulSet with what its volumes have now. Anyone may have changed them since the last run. */
import { parseFingerprint } from '../../../format/fingerprint.ts';
import type { DataSource } from '../../../restore/candidates/types.ts';
import type { HistoryMark, PastPodRun, PodFacts, Volume, VolumeBefore } from './types.ts';
import { diskOf, hasWrites } from './volumes.ts';

/**
 * `new`: the data that the run has built. `old`: the data that it found. `advanced`: that data, with later raft entries.
 * `foreign`: writes that the journal does not explain. `none`: no write can be read.
 */
export type Content = 'new' | 'old' | 'advanced' | 'foreign' | 'none';

export function contentOf(pod: PodFacts, run: PastPodRun): Content {
  const disk = diskOf(pod);
  if (disk?.clusterId === undefined) return 'none';
  // The copies follow the record of the build. Before that, only a manual start can have spread the new cluster ID.
  const mayBeBuilt = pod.name === run.builder || run.restoreRecord !== undefined;
  if (disk.clusterId === run.successor) return mayBeBuilt ? 'new' : 'foreign';
  if (!hasWrites(disk)) return 'none';
  if (run.before === undefined) return 'old';

  const before = run.before[pod.name];
  if (before === undefined || before.isEmpty) return 'foreign';
  // A manual restore can have the old cluster ID, but then the old data is not in its place.
  const isOldDataAside = pod.moved.some((path) => !before.movedBefore.includes(path));
  if (isOldDataAside || hasOtherHistory(pod, before)) return 'foreign';
  const oldIds = [before, ...run.rebuild.clusters].map(({ clusterId }) => clusterId);
  return oldIds.includes(disk.clusterId) ? compareIndexes(disk, before.index) : 'foreign';
}

export function historyMarkOf(volume: Volume): HistoryMark | undefined {
  if (volume.kind !== 'data' || volume.fingerprints.length === 0) return undefined;
  const { revision, waiting = 0 } = volume.disk;
  return revision === undefined ? undefined : { revision, unapplied: waiting, fingerprints: volume.fingerprints };
}

/** An empty start or a manual restore can reuse the cluster ID, and reach the same raft index. */
function hasOtherHistory(pod: PodFacts, { index, history: then }: VolumeBefore): boolean {
  const now = historyMarkOf(pod.volume);
  if (then === undefined || now === undefined) return false;
  const newRevisions = BigInt(now.revision) - BigInt(then.revision);
  // Each raft log entry creates at most one revision.
  const exceedsLog = diskOf(pod)?.index === index && newRevisions > then.unapplied;
  return newRevisions < 0n || exceedsLog || haveDifferentRecords(then, now);
}

function haveDifferentRecords(one: HistoryMark, other: HistoryMark): boolean {
  const ours = one.fingerprints.flatMap((text) => parseFingerprint(text) ?? []);
  const theirs = other.fingerprints.flatMap((text) => parseFingerprint(text) ?? []);
  return ours.some(({ main, sub, digest }) => theirs.some((each) => each.main === main && each.sub === sub && each.digest !== digest));
}

function compareIndexes({ index }: DataSource, indexAtStop: string | undefined): Content {
  if (index === indexAtStop) return 'old';
  return BigInt(index ?? 0) > BigInt(indexAtStop ?? 0) ? 'advanced' : 'foreign';
}

export function podsWith(content: Content, pods: readonly PodFacts[], run: PastPodRun): PodFacts[] {
  return pods.filter((pod) => contentOf(pod, run) === content);
}

/** @returns why the steps of the run would now move data that it knows nothing about */
export function findOvertaking(run: PastPodRun, pods: readonly PodFacts[]): string | undefined {
  // After this step, an undo moves no data.
  if (run.done.includes('undo-restore')) return undefined;
  const [pod] = podsWith('foreign', pods, run);
  if (pod === undefined) return undefined;
  return `${pod.claim} holds data of cluster ${diskOf(pod)?.clusterId} by now, which that run has neither found nor built`;
}

/** Whether GitOps is still paused, or the retention policy of the PVCs is still changed. */
export function hasChangedSettings({ paused, retention }: Pick<PastPodRun, 'paused' | 'retention'>): boolean {
  return paused.length > 0 || retention !== undefined;
}

/** Whether the run has moved the old data of this pod aside, and it is still there. */
export function hasOldDataAside({ name, moved }: PodFacts, { oldData }: PastPodRun): boolean {
  return moved.some((path) => oldData[name]?.includes(path));
}
