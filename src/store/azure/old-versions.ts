/** Checks once whether the account keeps deleted blobs as old versions, which still cost money. */
import type { Logger } from '../../telemetry/logger.ts';
import { asError } from '../../errors.ts';
import type { Container } from './container.ts';
import type { BackupWarning } from '../../format/backup-warnings.ts';

export interface OldVersions {
  readonly notes: readonly BackupWarning[];
  /** @param name the name of a blob that was just deleted */
  check(name: string, signal: AbortSignal): Promise<void>;
}

export function watchOldVersions(container: Container, containerName: string, logger: Logger): OldVersions {
  const notes: BackupWarning[] = [];
  let checked = false;
  return {
    notes,
    async check(name, signal) {
      if (checked) return;
      checked = true;
      try {
        const stays = await container.call(
          'LIST of old versions',
          async (client, abortSignal) => {
            const { value } = await client.listBlobsFlat({ prefix: name, includeVersions: true, abortSignal }).byPage().next();
            return value?.segment.blobItems.some((blob: { name: string; versionId?: string }) => blob.name === name && blob.versionId);
          },
          { signal },
        );
        if (stays === true)
          notes.push({
            code: 'old-versions-stay',
            message: `${container.location}: the account keeps old versions, so deleted backups still use space; add a rule that removes them to the existing lifecycle rules. It counts from the creation of a backup, so only soft delete lets you undo the deletion of an older one. The rule: ${lifecycleRule(`${containerName}/${container.prefix}`)}`,
          });
      } catch (error) {
        signal.throwIfAborted();
        logger.debug({ error: asError(error) }, 'cannot list the old versions of a deleted blob');
      }
    },
  };
}

/** Returns one entry for the list `rules` of a management policy. A whole policy would replace the other rules of the account. */
function lifecycleRule(prefix: string): string {
  const definition = {
    actions: { version: { delete: { daysAfterCreationGreaterThan: 7 } } },
    filters: { blobTypes: ['blockBlob'], prefixMatch: [prefix] },
  };
  return JSON.stringify({ enabled: true, name: 'etcd-warden-old-versions', type: 'Lifecycle', definition });
}
