/** Sends the GET requests of store/read to a bucket. */
import type { Readable } from 'node:stream';
import { GetObjectCommand } from '@aws-sdk/client-s3';
import type { ObjectSource } from '../read/source.ts';
import type { Bucket } from './bucket.ts';
import { diagnose } from './faults.ts';

export function sourceOf(bucket: Bucket): ObjectSource {
  return {
    ...bucket,
    diagnose,
    async request({ key, version, range, ifMatch }, settings) {
      const input = {
        ...bucket.toUse(key),
        ...(version === undefined ? {} : { VersionId: version }),
        ...(range === undefined ? {} : { Range: `bytes=${range.offset}-${range.offset + range.length - 1}` }),
        ...(ifMatch === undefined ? {} : { IfMatch: ifMatch }),
      };
      const what = `GET of ${version === undefined ? '' : 'a version of '}${key}`;
      const { Body, ETag, ContentLength, ContentRange } = await bucket.call(what, (send) => send(new GetObjectCommand(input)), settings);
      return { body: Body as Readable, etag: ETag, contentLength: ContentLength, contentRange: ContentRange };
    },
  };
}
