/** Says whether a command without a configuration file covers all cluster names in its stores. */
import type { Coverage } from '../../all-clusters/plan.ts';
import { traitsOf } from '../../config/command-traits.ts';
import type { NamedCommand } from '../command.ts';

/** Flags describe only one etcd and one set of retention rules, so a command that uses those needs its name. */
export function nameCoverageOf(
  definition: Pick<NamedCommand, 'name' | 'allClusters'>,
  args: readonly string[],
  options: Readonly<Record<string, unknown>>,
): Coverage | undefined {
  return traitsOf(definition.name).etcd === 'unused' ? definition.allClusters?.(args, options) : undefined;
}
