/** Compares the fingerprints of a backup with the history of a member, without a snapshot. */
import { saltOf } from '../../catalog/history/fingerprints.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { watchMember } from '../../etcd/client/watch.ts';
import type { Manifest } from '../../format/types.ts';
import { RevisionChain } from './revision-chain.ts';
import { Tail } from '../segments/frames.ts';

const PROGRESS_INTERVAL_MS = 500;

/**
 * @returns the first revision at which the member has a different change than the backup, if there is one, and whether any
 * fingerprinted revision was left to compare: etcd may have compacted them all
 * @throws WardenError if the member does not respond
 */
export async function compareLiveRecords(
  access: ClusterAccess,
  endpoint: string,
  manifest: Manifest,
  signal: AbortSignal,
): Promise<{ readonly difference: bigint | undefined; readonly hasMatch: boolean }> {
  const tail = new Tail(saltOf(manifest), manifest.history?.records);
  const chain = new RevisionChain(BigInt(`0x${manifest.clusterId}`), BigInt(manifest.revision), tail);
  let found: bigint | undefined;
  let isDone = false;
  while (!isDone && chain.from <= chain.last) {
    isDone = true;
    chain.restart();
    await watchMember(access, {
      endpoint,
      from: chain.from,
      signal,
      progressIntervalMs: PROGRESS_INTERVAL_MS,
      onResponse(response) {
        const { broken, restartWatch, records } = chain.take(response);
        if (broken?.differs === true) found = broken.next;
        if (restartWatch === true) isDone = false;
        // A response without events arrives only after all older changes.
        const isEnd = !response.created && response.events.length === 0;
        return broken !== undefined || restartWatch === true || records > 0 || isEnd ? 'stop' : undefined;
      },
    });
  }
  return { difference: found, hasMatch: chain.hasMatch };
}
