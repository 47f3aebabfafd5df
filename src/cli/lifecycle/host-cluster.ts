/** Selects the cluster of this host's member, if the file has several and the command works on that member. */
import { silentLogger } from '../../telemetry/logger.ts';
import { printNote } from '../output/terminal.ts';
import type { CommandConfig } from './configure.ts';
import type { CommandRequest } from './request.ts';

/** @throws ConfigError if a file of that cluster cannot be read */
export async function withHostCluster(
  config: CommandConfig,
  { definition, args, options, output }: CommandRequest,
): Promise<CommandConfig> {
  const { loaded } = config;
  const member = definition.hostMember?.(args, options);
  if (member === undefined || loaded.byCluster === undefined || loaded.selected.cluster !== undefined) return config;
  const { findHostClusters } = await import('../../recover/host/host-cluster.ts');
  // The command handles no signals yet, so they end the process.
  const context = { config: loaded.config, logger: silentLogger, signal: new AbortController().signal };
  const [cluster, another] = await findHostClusters(member, context);
  if (cluster === undefined || another !== undefined) return config;

  const { error, warnings = [] } = loaded.byCluster.get(cluster) ?? {};
  if (error !== undefined) throw error;
  printNote(output, `this host's member belongs to cluster ${cluster}; --cluster selects another`);
  const selected = { ...loaded.selected, cluster, isInferred: true } as const;
  return { ...config, loaded: { ...loaded, selected, warnings: [...loaded.warnings, ...warnings] } };
}
