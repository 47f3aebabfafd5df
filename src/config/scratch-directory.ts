/** Directories for temporary files. */
import { join } from 'node:path';
import type { Config } from './types.ts';

export function scratchDirectory({ stateDir }: Pick<Config, 'stateDir'>): string {
  return join(stateDir, 'scratch');
}

/** Returns the directory in which the drills of a cluster create their private subdirectories. */
export function drillDirectory(
  { stateDir, clusters, watched }: Pick<Config, 'stateDir' | 'clusters' | 'watched'>,
  cluster: string,
): string {
  return (clusters[cluster] ?? watched)?.drill.folder ?? stateDir;
}
