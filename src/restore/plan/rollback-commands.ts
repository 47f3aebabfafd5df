/** Builds the commands before and after the swap of a rollback. This module is pure. */
import type { Command } from '../../step.ts';
import { PLATFORM_TABLE, STOP_PURPOSE } from '../../platform/platform-table.ts';
import { killPods, unparkPods } from '../../platform/static-pods.ts';
import { described, sequence } from '../../util/script.ts';
import { hasApiServers, manualStartOf, unitsOf, usesOtherKubernetes } from './steps.ts';
import type { PlanInput } from './types.ts';

export interface AroundSwap {
  readonly stop: Command;
  readonly start: Command;
}

/** @returns undefined if no known command starts etcd on the restored directory */
export function aroundSwap(input: PlanInput): AroundSwap | undefined {
  const { platform, host, targets } = input;
  const usesOtherDirectory = targets.some(({ movedFrom }) => movedFrom !== undefined);
  if (platform === 'plain' || usesOtherDirectory || manualStartOf(input) !== undefined) return undefined;

  const { stop, start } = PLATFORM_TABLE[platform];
  const stops = unitsOf(input).flatMap((unit) => stop(unit).commands);
  const starts = unitsOf(input).flatMap(start);
  // The control plane caches revisions, which a rollback lowers.
  const pods = hasApiServers(input) && !usesOtherKubernetes(input) ? (host?.knownPods ?? []) : [];
  if (pods.length === 0) return { stop: described(STOP_PURPOSE, sequence(stops)), start: described('Start etcd.', sequence(starts)) };
  return {
    stop: described(
      'Stop the control plane and etcd, and wait until their processes have exited.',
      sequence([...killPods(pods), ...stops]),
    ),
    start: described('Start etcd and the control plane.', sequence([...starts, ...unparkPods(...pods)])),
  };
}
