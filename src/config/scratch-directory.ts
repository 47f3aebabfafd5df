import { resolve } from 'node:path';
import { statePath } from './state-directory.ts';
import type { ClusterConfig, Config } from './types.ts';

export function scratchDirectory({ stateDir }: Pick<Config, 'stateDir'>): string {
  return statePath(stateDir, 'scratch');
}

export function drillDirectory(
  { stateDir, clusters, watched }: Pick<Config, 'stateDir' | 'clusters' | 'watched'>,
  cluster: string,
): string {
  return (clusters[cluster] ?? watched)?.drill.folder ?? stateDir;
}

/** Returns the directory below which the changes of a cluster wait for their upload. */
export function changesRoot({ stateDir }: Pick<Config, 'stateDir'>, { changes }: Pick<ClusterConfig, 'changes'>): string {
  return changes.folder ?? `${resolve(stateDir)}-changes`;
}
