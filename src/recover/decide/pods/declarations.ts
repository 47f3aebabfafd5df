/** What an operator has to declare with `--lost` before pods are stopped. A pod can be stopped from anywhere, so none waits for another. */
import { command } from '../../../util/quote.ts';
import { allMembersOf, lostCluster } from '../members.ts';
import { Refusal } from '../refusal.ts';
import type { OldCluster, OldMember } from '../types.ts';
import type { PastPodRun, PodFacts, SetChange } from './types.ts';

const CLUSTER_ID = /^[0-9a-f]{12,16}$/i;

export interface Declarations {
  /** The clusters in which the values of `--lost` are looked up. */
  readonly clusters: readonly OldCluster[];
  readonly findRefusal: (lost: readonly OldMember[]) => Refusal | undefined;
}

/** Lets `--lost` name a pod by its member, its pod, its PVC or its node. */
export function asOldMember({ name, peerUrls, podName, claim, node }: PodFacts): OldMember {
  const aliases = [podName, claim, node ?? podName].map((alias) => `http://${alias}`);
  return { ...memberNamed(name), peerUrls: [...peerUrls, ...aliases] };
}

function memberNamed(name: string): OldMember {
  return { id: name, name, peerUrls: [], clientUrls: [], learner: false, state: 'unknown' };
}

/** A repeated command means the same members as before, although a stopped pod no longer shows its node. */
export function lostOf(given: readonly string[], run: PastPodRun | undefined): readonly string[] {
  const isRepeated = run?.state === 'running' && given.length > 0 && given.join() === run.lostAs.join();
  if (!isRepeated) return given;
  const words = run.lostAs.flatMap((value) => value.split(/[\s,;]+/));
  return [...run.rebuild.lost, ...words.filter((word) => CLUSTER_ID.test(word))];
}

export function declarationsOf(plan: SetChange, pods: readonly PodFacts[], run: PastPodRun | undefined): Declarations {
  const clusters = 'clusters' in plan ? plan.clusters : [];
  // Only a new rebuild has just listed the members.
  const listed = plan.action === 'rebuild' ? allMembersOf(clusters, clusters[0]?.clusterId) : [];
  const outsiders = listed.filter((member) => !member.learner && !pods.some((pod) => isMemberOf(pod, member)));
  const declaredEarlier = (run?.rebuild.lost ?? []).map(memberNamed);
  const members = [...pods.map((pod) => declarableOf(pod, listed)), ...outsiders, ...declaredEarlier];
  return {
    clusters: [{ clusterId: undefined, members }, ...clusters.map(lostCluster)],
    findRefusal(lost) {
      const names = lost.map(({ name }) => name);
      return findOutsiders(outsiders, listed, names) ?? findUndeclaredPods(plan.touched, names);
    },
  };
}

function isMemberOf(pod: PodFacts, { name, peerUrls }: OldMember): boolean {
  return pod.name === name || pod.peerUrls.some((url) => peerUrls.includes(url));
}

/** A member that responds from a node that is not ready is not off, and nothing can stop it. */
function declarableOf(pod: PodFacts, listed: readonly OldMember[]): OldMember {
  const responds = listed.some(({ name, state }) => name === pod.name && state === 'responds');
  const isOutOfControl = responds && pod.volume.kind === 'unknown';
  return { ...asOldMember(pod), state: isOutOfControl ? 'responds' : 'unknown' };
}

/** @param needed the pods that a step would stop or write to */
function findUndeclaredPods(needed: readonly PodFacts[], lost: readonly string[]): Refusal | undefined {
  const unknown = needed.flatMap(({ name, claim, volume }) => (volume.kind === 'unknown' ? [{ name, claim, ...volume }] : []));
  if (unknown.every(({ name }) => lost.includes(name))) return undefined;
  const names = unknown.map(({ name }) => name);
  const reasons = unknown.map(({ claim, reason }) => `the PVC ${claim} cannot be read, because ${reason}`).join('; ');
  const flag = command('--lost', names.join(','));
  if (unknown.every(({ isNodeUp }) => isNodeUp === true))
    return new Refusal(
      'quorum-unknown',
      `${names.join(', ')} may have newer data: ${reasons}`,
      `repair the volume, or give its data up with ${flag}. If the pod has moved here from an unreachable node, first make sure that it cannot still run there`,
    );
  return new Refusal(
    'quorum-unknown',
    `${names.join(', ')} may still be running, or have newer data: ${reasons}`,
    `fix that, or make sure that the node is off and stays off, and add ${flag}. Deleting a pod does not stop it on an unreachable node`,
  );
}

/** A member that is no pod is not stopped, and its data was not compared. A scale-down leaves such members. */
function findOutsiders(outsiders: readonly OldMember[], all: readonly OldMember[], lost: readonly string[]): Refusal | undefined {
  if (outsiders.every(({ name }) => lost.includes(name))) return undefined;
  const names = outsiders.map(({ name }) => name);
  const initialCluster = all.flatMap(({ name, peerUrls, learner }) => (learner ? [] : peerUrls.map((url) => `${name}=${url}`))).join(',');
  return new Refusal(
    'quorum-unknown',
    `${names.join(', ')} belong to the cluster, but not to the pods of the StatefulSet. They may have newer data, or form the old cluster again`,
    `if it was scaled down, add ${command('--initial-cluster', initialCluster)}. If they are gone and stay gone, add ${command('--lost', names.join(','))}`,
  );
}
