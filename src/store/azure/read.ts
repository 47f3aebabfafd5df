/** Sends the GET requests of store/read to a container. */
import type { Readable } from 'node:stream';
import type { BlobDownloadResponseParsed } from '@azure/storage-blob';
import type { ObjectSource } from '../read/source.ts';
import type { Attempt } from './calls.ts';
import type { Container } from './container.ts';
import { diagnose } from './faults.ts';
import { isListed } from './list.ts';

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
