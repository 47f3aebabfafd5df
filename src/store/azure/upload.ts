/** Uploads a blob, in one request or in blocks. */
import { createHash, randomBytes } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import type { CallSettings } from '../calls.ts';
import { createObject, type Creation } from '../create.ts';
import type { Destination } from '../part-upload.ts';
import { PROBE_KEY, probeRequestSize, type RequestSizeOptions } from '../request-size.ts';
import { crcHex } from '../spool-reader.ts';
import type { CallOptions, StoredObject, StoreNote, UploadOptions } from '../types.ts';
import { UploadWatch } from '../upload-watch.ts';
import type { Attempt, Container } from './container.ts';
import { headBlob, metadataOf, refuseExisting, type SentBlob } from './list.ts';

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
function creationOptionsOf({ accessTier }: Container, sent: SentBlob, isData: boolean): NewBlob {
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
async function createBlob(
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
function md5Of(body: Buffer): Buffer {
  return createHash('md5').update(body).digest();
}

// Uploads a blob in blocks. Nothing is visible until the block list is committed. Azure removes uncommitted blocks
// after a week, and has no request to remove them earlier.

/** The commit gets a longer timeout, because it may cover thousands of blocks. */
const COMMIT_TIMEOUT_FACTOR = 3;

export function destinationOf(container: Container, key: string, options: UploadOptions): Destination {
  const { signal, alwaysReadable = false } = options;
  return {
    tuning: container.tuning,
    requestTimeoutMs: container.requestTimeoutMs,
    refuseExisting: () => refuseExisting(container, key, options),
    putWhole: (body) => putBlob(container, key, body, !alwaysReadable, { signal }),
    async putParts(sendAll, spool) {
      const idOf = blockIds();
      const watch = new UploadWatch(container);
      const blocks: string[] = [];
      await sendAll(async (number, bytes, settings) => {
        const id = idOf(number);
        blocks[number - 1] = id;
        await sendBlock(container, key, id, bytes, `block ${number} of ${key}`, { ...settings, watch });
      });
      const sent = { key, size: spool.length, crc32: spool.crc32 };
      const creation = creationOptionsOf(container, sent, !alwaysReadable);
      crashPoint('before-complete');
      const stored = await createBlob(
        container,
        `commit of ${key}`,
        sent,
        (client, abortSignal) => client.getBlockBlobClient(container.nameOf(key)).commitBlockList(blocks, { ...creation, abortSignal }),
        { signal, deadlineMs: COMMIT_TIMEOUT_FACTOR * container.requestTimeoutMs },
      );
      crashPoint('after-complete');
      return stored;
    },
  };
}

/** Sends a block with the checksum of other data. */
export async function checkBlockSize(container: Container, options: RequestSizeOptions): Promise<StoreNote | undefined> {
  const name = container.nameOf(PROBE_KEY);
  const transactionalContentMD5 = md5Of(Buffer.alloc(0));
  return probeRequestSize(
    container,
    (what, body, settings) =>
      container.call(
        what,
        (client, abortSignal) =>
          client.getBlockBlobClient(name).stageBlock(blockIds()(1), body, body.length, { abortSignal, transactionalContentMD5 }),
        settings,
      ),
    options,
  );
}

/** All block IDs of a blob must have the same length. The random part keeps the blocks of two writers apart. */
function blockIds(): (index: number) => string {
  const writer = randomBytes(8).toString('hex');
  return (index) => Buffer.from(`${writer}-${String(index).padStart(6, '0')}`).toString('base64');
}

async function sendBlock(
  container: Container,
  key: string,
  id: string,
  bytes: Buffer,
  what: string,
  settings: CallSettings,
): Promise<void> {
  const name = container.nameOf(key);
  const transactionalContentMD5 = md5Of(bytes);
  await container.call(
    what,
    (client, abortSignal) => client.getBlockBlobClient(name).stageBlock(id, bytes, bytes.length, { abortSignal, transactionalContentMD5 }),
    { ...settings, deadlineMs: container.deadlineFor(bytes.length) },
  );
}
