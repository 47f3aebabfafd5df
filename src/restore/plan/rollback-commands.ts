/** Builds the commands before and after the swap of a rollback. This module is pure. */
import { serviceCommands } from '../../platform/platform-table.ts';
import { killPods, unparkPods } from '../../platform/static-pods.ts';
import { oneLine } from '../../util/quote.ts';
import { hasApiServers, manualStartOf, unitsOf, usesOtherKubernetes } from './steps.ts';
import type { PlanInput } from './types.ts';

export interface AroundSwap {
  readonly stop: string;
  readonly start: string;
}

/** @returns undefined if no known command starts etcd on the restored directory */
export function aroundSwap(input: PlanInput): AroundSwap | undefined {
  const { platform, host, targets } = input;
  const usesOtherDirectory = targets.some(({ movedFrom }) => movedFrom !== undefined);
  if (platform === 'plain' || usesOtherDirectory || manualStartOf(input) !== undefined) return undefined;

  const services = unitsOf(input).map((unit) => serviceCommands(platform, unit));
  // The control plane caches revisions, which a rollback lowers.
  const pods = hasApiServers(input) && !usesOtherKubernetes(input) ? (host?.knownPods ?? []) : [];
  return {
    stop: oneLine([...(pods.length > 0 ? killPods(pods) : []), ...services.map(({ stop }) => stop)]),
    start: oneLine([...services.map(({ start }) => start), ...unparkPods(...pods)]),
  };
}
