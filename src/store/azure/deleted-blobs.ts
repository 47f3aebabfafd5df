/** Checks whether a container retains deleted blobs. This file loads the SDK, so import it only when an Azure store is configured. */
import type { ContainerGetPropertiesResponse } from '@azure/storage-blob';
import type { AzureStoreConfig } from '../../config/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { StoreNote } from '../types.ts';
import { CallFault } from '../calls.ts';
import { type Container, openContainer } from './container.ts';

export interface DeletedBlobs {
  /**
   * Whether blobs remain, as old versions or because they cannot be deleted. Soft delete does not count, because it
   * expires automatically.
   */
  readonly stay: boolean;
  /** Set if the credentials may not query whether blobs are immutable. A container-scoped SAS token can never have this permission. */
  readonly note?: StoreNote;
}

/** @throws WardenError if the container cannot be queried */
export async function probeDeletedBlobs(
  config: AzureStoreConfig,
  tools: { readonly logger: Logger },
  signal: AbortSignal,
): Promise<DeletedBlobs> {
  const container = openContainer(config, tools);
  try {
    const settings = await fetchProperties(container, signal);
    if (settings?.hasImmutabilityPolicy === true || settings?.hasLegalHold === true) return { stay: true };
    // In an account with versioning, each blob has the ID of its current version.
    const page = await container.call(
      'LIST of versions',
      async (client, abortSignal) => {
        const pages = client.listBlobsFlat({ prefix: container.prefix, includeVersions: true, abortSignal });
        return (await pages.byPage({ maxPageSize: 1 }).next()).value?.segment.blobItems as
          | readonly { readonly versionId?: string }[]
          | undefined;
      },
      { signal },
    );
    const stay = page?.some(({ versionId }) => versionId !== undefined) === true;
    return settings === undefined && !stay ? { stay, note: unknownPolicy(container) } : { stay };
  } finally {
    container.close();
  }
}

/** Returns undefined if the credentials may not read the container properties. */
async function fetchProperties(container: Container, signal: AbortSignal): Promise<ContainerGetPropertiesResponse | undefined> {
  try {
    return await container.call('HEAD of the container', (client, abortSignal) => client.getProperties({ abortSignal }), {
      signal,
      expects: ['denied'],
    });
  } catch (error) {
    if (error instanceof CallFault) return undefined;
    throw error;
  }
}

function unknownPolicy({ location }: Container): StoreNote {
  return {
    code: 'policy-unknown',
    message: `${location}: the credentials may not check whether this container is immutable, so change log segments are joined there; if it is immutable, they use twice the space. A role needs the action Microsoft.Storage/storageAccounts/blobServices/containers/read`,
  };
}
