/** Lists the previous versions and the soft-deleted blobs in a container. */
import type { BlobItem, ContainerListBlobFlatSegmentResponse } from '@azure/storage-blob';
import { WardenError } from '../../errors.ts';
import { command } from '../../util/quote.ts';
import { CallFault } from '../calls.ts';
import { validPrefix } from '../keys.ts';
import type { ObjectVersion, Versions } from '../types.ts';
import type { Container } from './container.ts';

export function openVersions(container: Container, containerName: string): Versions {
  let account = '';

  async function* listPages(prefix: string, includeVersions: boolean, signal: AbortSignal): AsyncGenerator<readonly BlobItem[]> {
    for (let continuationToken: string | undefined; ;) {
      const position = continuationToken === undefined ? {} : { continuationToken };
      const page: ContainerListBlobFlatSegmentResponse = await container.call(
        'LIST of versions',
        async (client, abortSignal) => {
          account = client.accountName;
          const pages = client.listBlobsFlat({ prefix, includeVersions, includeDeleted: true, abortSignal }).byPage(position);
          return (await pages.next()).value as ContainerListBlobFlatSegmentResponse;
        },
        { signal, expects: includeVersions ? ['permanent'] : [] },
      );
      yield page.segment.blobItems;
      if (!page.continuationToken) return;
      if (page.continuationToken === continuationToken)
        throw new WardenError('store-misbehaves', `${container.location}: LIST of versions returned the same page again`);
      continuationToken = page.continuationToken;
    }
  }

  /** Azure lists the versions of a blob oldest first. */
  async function* listNewestFirst(prefix: string, includeVersions: boolean, signal: AbortSignal): AsyncGenerator<ObjectVersion> {
    let ofBlob: ObjectVersion[] = [];
    for await (const items of listPages(prefix, includeVersions, signal))
      for (const { name, deleted, versionId: version, isCurrentVersion, properties } of items) {
        const key = name.slice(container.prefix.length);
        if (ofBlob[0]?.key !== key) {
          yield* ofBlob;
          ofBlob = [];
        }
        const state = deleted ? 'soft-deleted' : version === undefined || isCurrentVersion === true ? 'current' : 'old';
        const digest = properties.contentMD5 === undefined ? properties.etag : Buffer.from(properties.contentMD5).toString('hex');
        ofBlob.unshift({ key, size: properties.contentLength ?? 0, modified: properties.lastModified, version, state, digest });
      }
    yield* ofBlob;
  }

  return {
    async *list(prefix, { signal }) {
      const fullPrefix = container.prefix + validPrefix(prefix);
      try {
        yield* listNewestFirst(fullPrefix, true, signal);
      } catch (error) {
        // An account without support for versioning may still have soft delete.
        if (!(error instanceof CallFault)) throw error;
        yield* listNewestFirst(fullPrefix, false, signal);
      }
    },
    async isLocked({ key, version, state }, { signal }) {
      // A locked version cannot be deleted.
      if (state === 'soft-deleted' || version === undefined) return false;
      const { legalHold, immutabilityPolicyExpiresOn: until } = await container.call(
        `HEAD of a version of ${key}`,
        (client, abortSignal) => client.getBlobClient(container.nameOf(key)).withVersion(version).getProperties({ abortSignal }),
        { signal },
      );
      return legalHold === true || (until?.getTime() ?? 0) > Date.now();
    },
    undeleteCommand(key) {
      const location = ['--account-name', account, '--container-name', containerName];
      return command('az', 'storage', 'blob', 'undelete', ...location, '--name', container.nameOf(key));
    },
  };
}
