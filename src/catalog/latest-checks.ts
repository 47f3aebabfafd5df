/**
 * Notices when the latest backup is of another cluster. A schedule backs up whatever runs at its endpoints, so another
 * cluster can write the newest backup under this name. Pure.
 */
import { refused, type WardenError } from '../errors.ts';
import { optionalFlag } from '../util/quote.ts';
import { newestAcceptedBackup } from './choice.ts';
import { isAccepted } from './generations/states.ts';
import type { Backup, Catalog } from './types.ts';

type Generations = Pick<Catalog, 'backups' | 'generations'>;

/** @returns the newest backup of the accepted cluster, if this backup is of a cluster that nobody has accepted */
export function acceptedAlternativeTo({ generationId }: Backup, catalog: Generations): Backup | undefined {
  const generation = catalog.generations.find(({ id }) => id === generationId);
  if (generation === undefined || isAccepted(generation)) return undefined;
  return newestAcceptedBackup(catalog);
}

/** A backup, or another revision that starts from it. */
export interface Point {
  readonly backup: Backup;
  readonly revision?: bigint | undefined;
}

/**
 * Refuses a point that was chosen as `latest`, or by a time or a revision. There is no fallback to the accepted cluster,
 * because the other one may have replaced it.
 * @param accepted what the same request means in the accepted cluster
 * @param rerun formats the current command with another source
 */
export function unacceptedError(chosen: Point, accepted: Point, rerun: (...source: string[]) => string): WardenError {
  const commandFor = ({ backup, revision }: Point): string => rerun(backup.id, ...optionalFlag('--revision', revision?.toString()));
  return refused(
    `backup ${describe(chosen.backup)} may be of a different cluster: it does not continue backup ${describe(accepted.backup)}, and nobody has accepted it`,
    `for the data of the accepted cluster, run \`${commandFor(accepted)}\`. If that cluster was rebuilt or rolled back, and the other data is right, run \`${commandFor(chosen)}\`. Only then, \`etcd-warden accept-cluster\` ends this refusal`,
  );
}

function describe({ id, manifest: { clusterId, time } }: Backup): string {
  return `${id} (cluster ${clusterId}, ${time})`;
}
