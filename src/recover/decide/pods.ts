/**
 * What `recover --statefulset` decides across the pods: on which member the common decision is made, and what an
 * operator has to declare first. A pod can be stopped from anywhere, so no member waits for another.
 */
import { rankSources } from '../../restore/candidates/rank.ts';
import type { DataSource } from '../../restore/candidates/types.ts';
import { command } from '../../util/quote.ts';
import { Refusal } from './refusal.ts';
import type { OldMember } from './types.ts';

export interface VolumeData {
  readonly kind: 'data';
  readonly disk: DataSource;
  readonly fingerprints: readonly string[];
  /** What the stores say against it: the newest backup has another history, or a recovery has superseded this cluster. */
  readonly objection: 'other-history' | 'superseded' | undefined;
}

/** `absent`: the PVC does not exist, or has no volume yet. `unknown`: no pod could read it, so it may have any data. */
export type Volume = VolumeData | { readonly kind: 'absent' | 'empty' } | { readonly kind: 'unknown'; readonly reason: string };

export interface PodFacts {
  readonly name: string;
  readonly claim: string;
  readonly volume: Volume;
}

/** What the journal says about a rebuild that has begun to replace data. */
interface StartedRun {
  readonly successor?: string | undefined;
  readonly mayHaveServed?: boolean | undefined;
  readonly rebuild: { readonly named: string };
  readonly before?: Readonly<Record<string, { readonly index: string | undefined }>> | undefined;
}

export function usableDiskOf({ volume }: PodFacts): DataSource | undefined {
  return volume.kind === 'data' && volume.disk.unfit !== true && volume.objection === undefined ? volume.disk : undefined;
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
  const ranked = [...sources.filter(hasWrites), ...sources.filter((disk) => !hasWrites(disk))];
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
 * @param differing the members whose fingerprints the data of `chosen` does not have
 */
export function findTwoHistories(chosen: PodFacts, pods: readonly PodFacts[], differing: readonly string[]): Refusal | undefined {
  const own = usableDiskOf(chosen);
  if (own === undefined) return undefined;
  const reach = BigInt(own.revision ?? 0) + BigInt(own.waiting ?? 0);
  const other = pods.find((pod) => {
    const disk = usableDiskOf(pod);
    if (disk === undefined || pod === chosen || !hasWrites(disk)) return false;
    return disk.clusterId !== own.clusterId || BigInt(disk.revision ?? 0) > reach || differing.includes(pod.name);
  });
  if (other === undefined) return undefined;
  const describe = (pod: PodFacts): string => {
    const { clusterId, revision, time } = usableDiskOf(pod)!;
    return `${pod.claim} (cluster ${clusterId}, revision ${revision}, last written at ${time})`;
  };
  return new Refusal(
    'other-history',
    `${describe(chosen)} and ${describe(other)} have different histories: members may have started without their data`,
    `name the data to keep: ${[chosen, other].map(({ claim }) => command('--from-data-dir', claim)).join(' or ')}`,
  );
}

/** @param needed the pods that a step would stop or write to */
export function findUndeclaredPods(needed: readonly PodFacts[], lost: readonly string[]): Refusal | undefined {
  const unknown = needed.flatMap(({ name, claim, volume }) => (volume.kind === 'unknown' ? [{ name, claim, ...volume }] : []));
  if (unknown.every(({ name }) => lost.includes(name))) return undefined;
  const names = unknown.map(({ name }) => name);
  return new Refusal(
    'quorum-unknown',
    `${names.join(', ')} may still be running, or have newer data: ${unknown.map(({ claim, reason }) => `the PVC ${claim} cannot be read, because ${reason}`).join('; ')}`,
    `fix that, or make sure that the node is off and stays off, and add ${command('--lost', names.join(','))}. Deleting a pod does not stop it on an unreachable node`,
  );
}

/** A member that is no pod is not stopped, and its data was not compared. A scale-down leaves such members. */
export function findOutsiders(outsiders: readonly OldMember[], all: readonly OldMember[], lost: readonly string[]): Refusal | undefined {
  if (outsiders.every(({ name }) => lost.includes(name))) return undefined;
  const names = outsiders.map(({ name }) => name);
  const initialCluster = all.flatMap(({ name, peerUrls, learner }) => (learner ? [] : peerUrls.map((url) => `${name}=${url}`))).join(',');
  return new Refusal(
    'quorum-unknown',
    `${names.join(', ')} belong to the cluster, but not to the pods of the StatefulSet. They may have newer data, or form the old cluster again`,
    `if it was scaled down, add ${command('--initial-cluster', initialCluster)}. If they are gone and stay gone, add ${command('--lost', names.join(','))}`,
  );
}

/** `gone`: the new cluster has served, and has lost most of its volumes since. That is a new disaster. */
export function progressOf(run: StartedRun, pods: readonly PodFacts[]): 'intact' | 'gone' | Refusal {
  const diskOf = ({ volume }: PodFacts): DataSource | undefined => (volume.kind === 'data' ? volume.disk : undefined);
  const built = pods.filter((pod) => diskOf(pod)?.clusterId === run.successor);
  if (run.mayHaveServed === true) return built.length * 2 > pods.length ? 'intact' : 'gone';
  const advanced = pods.find(
    (pod) => !built.includes(pod) && BigInt(diskOf(pod)?.index ?? 0) > BigInt(run.before?.[pod.name]?.index ?? Number.MAX_SAFE_INTEGER),
  );
  if (advanced === undefined || run.rebuild.named !== '') return 'intact';
  return new Refusal(
    'quorum-returned',
    `${advanced.claim} has received newer data since this recovery stopped the pods`,
    'run `etcd-warden recover --undo`, and then `etcd-warden recover` again',
  );
}

/** The members run until the confirmation, and may have had a quorum meanwhile. @returns a pod that is now ahead of `chosen` */
export function findOvertaker(chosen: string, pods: readonly PodFacts[]): string | undefined {
  const [newest] = newestFirst(pods);
  const [best, own] = [newest, pods.find(({ name }) => name === chosen)].map((pod) => pod && usableDiskOf(pod));
  return best === undefined || own === undefined || (best.term === own.term && best.index === own.index) ? undefined : newest!.name;
}
