/** A command that waited while another process took a backup can often reuse that backup. */
import type { ClusterConfig } from '../config/types.ts';
import type { ClusterView } from '../etcd/types.ts';
import { type Belonging, seenOf } from './generation.ts';

/**
 * Whether the newest backup satisfies the command's request. Every backup ends with a write to etcd, which releases its
 * lock. So a backup from before the command never has the revision that the command first observed.
 * @param seen the cluster state when the command started
 */
export function servesToo(
  { parent: newest, accepts }: Pick<Belonging, 'parent' | 'accepts'>,
  seen: ClusterView,
  { backup, encryption }: Pick<ClusterConfig, 'backup' | 'encryption'>,
  label: string | undefined = backup.label,
): boolean {
  // Only a backup taken by this command records that the operator accepts the cluster.
  if (newest === undefined || accepts !== undefined) return false;
  const { manifest, state, suspect, copies } = newest;
  const isWhole = (store: string): boolean => copies.some((copy) => copy.store === store && copy.manifest === 'present' && copy.verified);
  return (
    state === 'complete' &&
    suspect === undefined &&
    backup.stores.every(isWhole) &&
    // An unreachable member may have had the newest revision.
    seen.members.every(({ reachable }) => reachable) &&
    BigInt(manifest.revision) >= seenOf(seen).revision &&
    manifest.label === label &&
    // The files are specific to one host.
    backup.files.length === 0 &&
    (manifest.stored.encryption !== 'none') === encryption.recipients.length > 0
  );
}
