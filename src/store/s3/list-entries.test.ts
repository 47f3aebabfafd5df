import { Readable } from 'node:stream';
import { ListObjectsV2Command, ListObjectVersionsCommand, S3Client } from '@aws-sdk/client-s3';
import { expect, test } from 'vitest';
import { takeEntries } from './list-entries.ts';

function serving(xml: string): S3Client {
  const response = () => ({ statusCode: 200, headers: {}, body: Readable.from([Buffer.from(xml)], { objectMode: false }) });
  return new S3Client({
    region: 'us-east-1',
    credentials: { accessKeyId: 'a', secretAccessKey: 'b' },
    requestHandler: { handle: () => Promise.resolve({ response: response() }) },
  });
}

const TIME = '<LastModified>2026-11-22T10:00:00.000Z</LastModified>';
const PLAIN = `<Key>a b/c</Key>${TIME}<ETag>&quot;1f&quot;</ETag><Size>12</Size><StorageClass>STANDARD</StorageClass>`;

test.each([
  ['as Amazon writes it', PLAIN, 2],
  ['in another order', `\n <ETag>&#34;1f-2&#34;</ETag>\n <Size>0</Size><Key>k</Key>${TIME.replace('.000', '')}`, 2],
  ['with a reference in the key', PLAIN.replace('a b', 'a&amp;b'), 0],
  ['with a key that is not ASCII', PLAIN.replace('a b', 'ä'), 0],
  ['with a space before the key', PLAIN.replace('a b', ' a'), 0],
  ['with CDATA', PLAIN.replace('a b/c', '<![CDATA[a]]>'), 0],
  ['with microseconds', PLAIN.replace('.000', '.000123'), 0],
  ['without a size', `<Key>k</Key>${TIME}`, 0],
])('an entry %s yields what the SDK yields', async (_, entry, count) => {
  const client = serving(
    `<?xml version="1.0"?><ListBucketResult><Prefix>ä</Prefix><Contents>${PLAIN}</Contents><Contents>${entry}</Contents><IsTruncated>true</IsTruncated><NextContinuationToken>n</NextContinuationToken></ListBucketResult>`,
  );
  const command = new ListObjectsV2Command({ Bucket: 'b' });
  const taken = takeEntries(command, 'Contents');
  // A retry sends the same command again.
  await client.send(command);
  const page = await client.send(command);
  expect(taken).toHaveLength(count);
  expect({ ...page, Contents: [...taken, ...(page.Contents ?? [])] }).toEqual(await client.send(new ListObjectsV2Command({ Bucket: 'b' })));
});

test('versions keep their order, and delete markers are not versions', async () => {
  const version = (id: string, isLatest: boolean): string => `${PLAIN}<VersionId>${id}</VersionId><IsLatest>${isLatest}</IsLatest>`;
  const client = serving(
    `<ListVersionsResult><Version>${version('3', true)}</Version><DeleteMarker>${version('2', false)}</DeleteMarker><Version>${version('null', false)}</Version></ListVersionsResult>`,
  );
  const command = new ListObjectVersionsCommand({ Bucket: 'b' });
  const taken = takeEntries(command, 'Version');
  await client.send(command);
  expect(taken).toHaveLength(2);
  expect(taken).toEqual((await client.send(new ListObjectVersionsCommand({ Bucket: 'b' }))).Versions);
});
