/** Says that the service will discard etcd's history, which an operator who sets up backups may not expect. */
import type { ClusterConfig } from '../config/types.ts';
import { formatHistory } from '../util/units.ts';

/** @returns sentences for the screen and for the configuration file; none if the service does not compact regularly */
export function describeCompaction({ maintenance }: ClusterConfig): string[] {
  const { enabled, compaction, keep } = maintenance;
  if (!enabled || compaction === 'off') return [];
  const kept = formatHistory(keep).replace(/^\d+$/, '$& revisions');
  const condition = compaction === 'auto' ? ', unless etcd or Kubernetes already compacts' : '';
  return [
    `The service compacts etcd's history to the last ${kept} (maintenance.keep)${condition}.`,
    'Near the quota it keeps less, whoever compacts. Older revisions can then be neither read nor watched.',
    'NOSPACE recovery can remove all history. To keep it, set maintenance.compaction to off.',
  ];
}
