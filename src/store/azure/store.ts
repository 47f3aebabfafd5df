/** A store in an Azure Blob Storage container. */
import type { AzureStoreConfig } from '../../config/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Tuning } from '../tuning.ts';
import { getObject, streamObject } from '../read/objects.ts';
import type { RemoteStore } from '../request-size.ts';
import { checkBlockSize, uploadFile } from './blocks.ts';
import { openContainer } from './container.ts';
import { deleteBlob } from './delete.ts';
import { headBlob } from './head.ts';
import { listBlobs, probe } from './list.ts';
import { watchOldVersions } from './old-versions.ts';
import { putBlob } from './put.ts';
import { sourceOf } from './read.ts';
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
      uploadFile(container, key, source, config.maxRate > 0 ? { maxRate: config.maxRate, ...options } : options),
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
