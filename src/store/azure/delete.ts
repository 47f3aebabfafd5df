import type { CallOptions, DeleteResult } from '../types.ts';
import { CallFault } from '../calls.ts';
import type { Container } from './container.ts';
import type { Diagnosis } from '../faults.ts';
import { headBlob } from './head.ts';
import type { OldVersions } from './old-versions.ts';

/**
 * Deletes a blob unless it is immutable. In an account with versioning, deleting an immutable blob could succeed: it
 * would hide the backup among the old versions and free no space.
 */
export async function deleteBlob(container: Container, versions: OldVersions, key: string, options: CallOptions): Promise<DeleteResult> {
  const { signal } = options;
  const name = container.nameOf(key);
  const head = await headBlob(container, key, options);
  if (head === undefined) return { outcome: 'absent' };
  const { lock } = head;
  if (lock !== undefined && (lock.until === undefined || lock.until.getTime() > Date.now())) return { outcome: 'kept', ...lock };
  let attempts = 0;
  try {
    await container.call(
      `DELETE of ${key}`,
      (client, abortSignal) => {
        attempts++;
        return client.getBlobClient(name).delete({ abortSignal });
      },
      { signal, expects: ['missing', 'leased', 'immutable', 'permanent'] },
    );
  } catch (error) {
    if (!(error instanceof CallFault)) throw error;
    const { diagnosis, cause } = error;
    const kept = keptReasonOf(diagnosis);
    if (kept !== undefined) return { outcome: 'kept', until: lock?.until, reason: kept };
    if (diagnosis.fault !== 'missing') throw container.errorOf(diagnosis, `DELETE of ${key}`, attempts, cause);
    // The response to an earlier attempt may have been lost.
    if (attempts === 1) return { outcome: 'absent' };
  }
  if (head.isVersion) await versions.check(name, signal);
  return { outcome: 'deleted' };
}

function keptReasonOf({ fault, code, message }: Diagnosis): string | undefined {
  if (fault === 'leased') return 'the blob has a lease; `az storage blob lease break` breaks it';
  if (code === 'BlobImmutableDueToLegalHold') return 'legal hold';
  if (fault === 'immutable') return `the store rejects the deletion: ${message}`;
  // Another tool created the snapshots, so etcd-warden must not delete them.
  return code === 'SnapshotsPresent'
    ? 'the blob has snapshots; `az storage blob delete --delete-snapshots include` deletes both'
    : undefined;
}
