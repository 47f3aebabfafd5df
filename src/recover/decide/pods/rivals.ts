/** Applies the rules about rivals to a StatefulSet. A pod has no host to join from, so the advice differs. */
import { evaluateOthers } from '../gates.ts';
import { lostCluster } from '../members.ts';
import { Refusal } from '../refusal.ts';
import { isDeclaredLost, isLeftRunning, rivalRefusal, rivalsOf } from '../rivals.ts';
import type { Observation, OldCluster } from '../types.ts';
import type { PastPodRun } from './types.ts';

/**
 * @param lost the values of `--lost`
 * @returns the clusters of the run, and the rivals that are declared lost. It supersedes them too, so that their return is noticed
 */
export function settleRivals(observed: Observation, run: PastPodRun, lost: readonly string[]): OldCluster[] | Refusal {
  const rivals = rivalsOf(observed, run.successor).filter((each) => !isLeftRunning(each));
  const rival = rivals.find((each) => !isDeclaredLost(each, lost));
  if (rival === undefined) return [...run.rebuild.clusters, ...rivals.map(lostCluster)];
  const { clusterId } = rival;
  return new Refusal(
    'rival',
    rivalRefusal(rival).message,
    `to keep cluster ${clusterId}, keep this StatefulSet at 0 replicas. If that cluster is off and stays off, add --lost ${clusterId}`,
  );
}

/**
 * Decides whether the pods may start on the new data, after the claim of the run was published.
 * @returns `mayGiveWay` if all rivals will withdraw when they see that claim
 */
export function findRivalAtStart(
  recorded: Pick<Observation, 'claims' | 'successions'>,
  run: PastPodRun,
): { readonly refusal: Refusal; readonly mayGiveWay: boolean } | undefined {
  const observed = { ...recorded, clusters: run.rebuild.clusters, reads: [], running: [] };
  const refusal = settleRivals(observed, run, []);
  if (!(refusal instanceof Refusal)) return undefined;
  return { refusal, mayGiveWay: evaluateOthers(observed, run, []).action === 'await-withdrawal' };
}
