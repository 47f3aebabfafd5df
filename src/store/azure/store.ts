/** A store in an Azure Blob Storage container. */
import type { Readable } from 'node:stream';
import type { BlobDownloadResponseParsed } from '@azure/storage-blob';
import type { AzureStoreConfig } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import type { BackupWarning } from '../../format/backup-warnings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { CallFault } from '../calls.ts';
import type { Diagnosis } from '../faults.ts';
import type { ObjectSource } from '../read/download.ts';
import { getObject, streamObject } from '../read/objects.ts';
import { uploadAsOnePart, uploadInParts } from '../part-upload.ts';
import type { RemoteStore } from '../request-size.ts';
import type { Tuning } from '../tuning.ts';
import type { CallOptions, DeleteResult } from '../types.ts';
import { type Attempt, type Container, openContainer } from './container.ts';
import { diagnose } from './faults.ts';
import { headBlob, isListed, listBlobs, probe } from './list.ts';
import { checkBlockSize, putBlob, destinationOf } from './upload.ts';
import { openVersions } from './versions.ts';

/**
 * Opens the store without connecting to it.
 * @throws WardenError `config-invalid`
 */
export function openAzureStore(
  config: AzureStoreConfig,
  tools: { readonly logger: Logger; readonly tuning?: Partial<Tuning> },
): RemoteStore {
  const container = openContainer(config, tools);
  const source = sourceOf(container);
  const versions = watchOldVersions(container, config.container, tools.logger);
  return {
    name: config.name,
    kind: 'azure',
    location: container.location,
    spoolDirectory: undefined,
    remarks: versions.notes,
    versions: openVersions(container, config.container),
    async check(_neededBytes, { signal, wasListed }) {
      if (wasListed !== true) await probe(container, signal);
    },
    checkRequestSize: (options) => checkBlockSize(container, options),
    put: (key, body, options) => putBlob(container, key, body, false, options),
    upload: (key, source, options) =>
      uploadInParts(source, config.maxRate > 0 ? { maxRate: config.maxRate, ...options } : options, destinationOf(container, key, options)),
    putInParts: (key, body, options) => uploadAsOnePart(body, destinationOf(container, key, options), options.signal),
    get: (key, options) => getObject(source, key, options),
    stream: (key, options) => streamObject(source, key, options),
    async head(key, options) {
      const head = await container.reads.withSlot((slot) => headBlob(container, key, options, slot));
      return head === undefined ? undefined : { key, size: head.size, modified: head.modified, crc32: head.crc32 };
    },
    list: (prefix, options) => listBlobs(container, prefix, options),
    delete: (key, options) => deleteBlob(container, versions, key, options),
    // Azure removes the blocks of unfinished uploads automatically.
    sweep: async () => ({ removed: [] }),
    retryReason: () => container.retryReason(),
    close: async () => container.close(),
  };
}

export function sourceOf(container: Container): ObjectSource {
  return {
    ...container,
    diagnose,
    isListed: (key, signal) => isListed(container, key, signal),
    async request({ key, version, range, ifMatch }, settings) {
      const download: Attempt<BlobDownloadResponseParsed> = (client, abortSignal) => {
        const current = client.getBlobClient(container.nameOf(key));
        const blob = version === undefined ? current : current.withVersion(version);
        const conditions = ifMatch === undefined ? {} : { ifMatch };
        return blob.download(range?.offset, range?.length, { abortSignal, maxRetryRequests: 0, conditions });
      };
      const { readableStreamBody, etag, contentLength, contentRange } = await container.call(`GET of ${key}`, download, settings);
      return { body: readableStreamBody as Readable, etag, contentLength, contentRange };
    },
  };
}

/**
 * Deletes a blob unless it is immutable. In an account with versioning, deleting an immutable blob could succeed: it
 * would hide the backup among the old versions and free no space.
 */
async function deleteBlob(container: Container, versions: OldVersions, key: string, options: CallOptions): Promise<DeleteResult> {
  const { signal } = options;
  const name = container.nameOf(key);
  const head = await headBlob(container, key, options);
  if (head === undefined) return { outcome: 'absent' };
  const { lock } = head;
  if (lock !== undefined && (lock.until === undefined || lock.until.getTime() > Date.now())) return { outcome: 'kept', ...lock };
  let attempts = 0;
  const attempt: Attempt<unknown> = (client, abortSignal) => {
    attempts++;
    return client.getBlobClient(name).delete({ abortSignal });
  };
  try {
    await container.call(`DELETE of ${key}`, attempt, { signal, expects: ['missing', 'leased', 'immutable', 'permanent'] });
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

// Checks once whether the account keeps deleted blobs as old versions, which still cost money.

interface OldVersions {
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
