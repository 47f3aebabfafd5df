/** A schedule backs up whatever runs at its endpoints, so another cluster can write the newest backup under this name. Pure. */
import { refused } from '../../errors.ts';
import { command } from '../../util/quote.ts';
import { newestAcceptedBackup } from '../eligible.ts';
import type { Backup, Catalog } from '../types.ts';
import { isAccepted } from './states.ts';

type Generations = Pick<Catalog, 'backups' | 'generations'>;

/** @returns the newest backup of the accepted cluster, if this backup is of a cluster that nobody has accepted */
export function acceptedAlternativeTo({ generationId }: Backup, catalog: Generations): Backup | undefined {
  const generation = catalog.generations.find(({ id }) => id === generationId);
  if (generation === undefined || isAccepted(generation)) return undefined;
  return newestAcceptedBackup(catalog);
}

/**
 * Guards a backup that was chosen as `latest`, or by a time or a revision. There is no fallback to the accepted backup,
 * because the other cluster may have replaced that one.
 * @param revision the revision that was chosen, unless it is that of the backup
 * @throws WardenError `refused`
 */
export function requireAcceptedCluster(catalog: Generations, backup: Backup, revision?: string): void {
  const accepted = acceptedAlternativeTo(backup, catalog);
  if (accepted === undefined) return;
  const point = command(backup.id, ...(revision === undefined ? [] : ['--revision', revision]));
  throw refused(
    `backup ${describe(backup)} may be of a different cluster: it does not continue backup ${describe(accepted)}, and nobody has accepted it`,
    `rerun the command with a backup ID instead of \`latest\`, a time or a revision: ${accepted.id} for the accepted cluster, or ${point} for the other. Only if the other cluster has replaced it, run \`etcd-warden accept-cluster\``,
  );
}

function describe({ id, manifest: { clusterId, time } }: Backup): string {
  return `${id} (cluster ${clusterId}, ${time})`;
}
