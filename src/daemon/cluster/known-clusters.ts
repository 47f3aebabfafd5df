import { join } from 'node:path';
import { NO_CLUSTER } from '../jobs/registry.ts';
import type { StateFile } from '../../disk/state-file.ts';
import { clusterStateFile } from './state-files.ts';

/** Persists the names of the watched clusters. Otherwise a restarted daemon would not notice a cluster that has lost all its backups. */
export function knownClustersFile(stateDir: string): StateFile<readonly string[]> {
  return clusterStateFile<readonly string[]>(join(stateDir, 'watched.json'), NO_CLUSTER, {
    empty: [],
    encode: (names) => ({ names }),
    decode: ({ names }) => (Array.isArray(names) ? names.filter((name) => typeof name === 'string') : undefined),
  });
}
