import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { CallSettings } from '../calls.ts';
import { createObject, type Creation } from '../create.ts';
import { crcHex } from '../spool-reader.ts';
import type { CallOptions, StoredObject } from '../types.ts';
import { UploadWatch } from '../upload-watch.ts';
import type { Attempt } from './calls.ts';
import type { Container } from './container.ts';
import { headBlob, metadataOf, type SentBlob } from './head.ts';

/** Writes a blob with a single request, unless it already exists. */
export async function putBlob(
  container: Container,
  key: string,
  body: Buffer,
  isData: boolean,
  options: CallOptions,
): Promise<StoredObject> {
  const name = container.nameOf(key);
  const sent = { key, size: body.length, crc32: crcHex(crc32(body)) };
  const creation = { ...creationOptionsOf(container, sent, isData), transactionalContentMD5: md5Of(body) };
  return createBlob(
    container,
    `PUT of ${key}`,
    sent,
    (client, abortSignal) => client.getBlockBlobClient(name).upload(body, body.length, { ...creation, abortSignal }),
    { signal: options.signal, deadlineMs: container.deadlineFor(body.length), watch: new UploadWatch(container) },
  );
}

interface NewBlob {
  readonly conditions: { readonly ifNoneMatch: '*' };
  readonly metadata: Record<string, string>;
  readonly tier?: string;
}

/** @param isData whether to use the configured access tier */
export function creationOptionsOf({ accessTier }: Container, sent: SentBlob, isData: boolean): NewBlob {
  return {
    conditions: { ifNoneMatch: '*' },
    metadata: metadataOf(sent),
    ...(isData && accessTier !== undefined ? { tier: accessTier } : {}),
  };
}

/**
 * Makes a blob visible.
 * @throws WardenError `object-exists` if another writer created the blob first
 */
export async function createBlob(
  container: Container,
  what: string,
  sent: SentBlob,
  attempt: Attempt<unknown>,
  settings: CallSettings,
): Promise<StoredObject> {
  const { location } = container;
  const { key, size, crc32 } = sent;
  const creation: Creation = {
    location,
    key,
    async find(options) {
      const head = await headBlob(container, key, options);
      return head === undefined ? undefined : head.size === size && head.crc32 === crc32 ? 'ours' : 'other';
    },
    call: (isDone) =>
      container.call(what, async (client, signal) => (await isDone(signal, true)) || attempt(client, signal), {
        ...settings,
        expects: ['exists', 'changed', 'leased', 'no-parts'],
      }),
  };
  await createObject(creation, settings.signal);
  // Azure has verified the MD5 of each body that it received.
  return { key, size, crc32, confirmed: 'checksum' };
}

/** The service uses this hash to verify the body. */
export function md5Of(body: Buffer): Buffer {
  return createHash('md5').update(body).digest();
}
