/**
 * Uploads changes that this host recorded before another daemon became active, for example during a store outage. The
 * other daemon may have recorded only what etcd still had.
 */
import { readdir } from 'node:fs/promises';
import { loadSignerIfReadable } from '../../catalog/signing.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { clusterOf, withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { refuseUntrustedLinks } from '../../util/links.ts';
import { changesDirectory } from '../local-directory.ts';
import { abandonedAfterMs, Leftovers } from './leftovers.ts';
import { RecorderGate } from './recorder-gate.ts';
import { LOCAL_SEGMENT_SUFFIX, Uploads } from './uploads.ts';

export interface DeliveryResult {
  /** Number of files that are still missing from a store, including those that were too recent to upload. */
  readonly waiting: number;
}

export async function deliverChanges({ cluster: name }: { readonly cluster: string }, context: JobContext): Promise<DeliveryResult> {
  const cluster = clusterOf(context.config, name);
  await refuseUntrustedLinks(changesDirectory(context.config, cluster));
  return withStores(context.config, cluster.changes.stores, context.logger, async (stores) => {
    const uploads = openUploads(cluster, stores, new RecorderGate(cluster, context), context);
    await uploads.recover(abandonedAfterMs(cluster));
    const undecided = await new Leftovers(cluster, uploads, 'standby', context).collect();
    await uploads.send();
    const left = await readdir(changesDirectory(context.config, cluster)).catch((): string[] => []);
    return { waiting: undecided + uploads.queued.length + left.filter((file) => file.endsWith(LOCAL_SEGMENT_SUFFIX)).length };
  });
}

export function openUploads(
  cluster: ClusterConfig,
  stores: readonly Store[],
  gate: RecorderGate,
  { config, logger, signal }: Pick<JobContext, 'config' | 'logger' | 'signal'>,
): Uploads {
  const { name, encryption } = cluster;
  return new Uploads({
    cluster: name,
    directory: changesDirectory(config, cluster),
    stores,
    gate,
    loadSigner: () => loadSignerIfReadable(cluster, logger),
    logger,
    signal,
    // Without an identity, this host cannot read its own segments to join them.
    keepPlain: encryption.recipients.length > 0 && encryption.identity === undefined,
  });
}
