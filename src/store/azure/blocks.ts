/**
 * Uploads a blob in blocks. Nothing is visible until the block list is committed. Azure removes uncommitted blocks
 * after a week, and has no request to remove them earlier.
 */
import { randomBytes } from 'node:crypto';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import type { CallSettings } from '../calls.ts';
import { uploadInParts } from '../part-upload.ts';
import { PROBE_KEY, probeRequestSize, type RequestSizeOptions } from '../request-size.ts';
import type { GrowingFile, StoredObject, StoreNote, UploadOptions } from '../types.ts';
import { UploadWatch } from '../upload-watch.ts';
import type { Container } from './container.ts';
import { refuseExisting } from './head.ts';
import { createBlob, md5Of, putBlob, creationOptionsOf } from './put.ts';

/** The commit gets a longer timeout, because it may cover thousands of blocks. */
const COMMIT_TIMEOUT_FACTOR = 3;

export async function uploadFile(container: Container, key: string, source: GrowingFile, options: UploadOptions): Promise<StoredObject> {
  const { signal, alwaysReadable = false } = options;
  return uploadInParts(source, options, {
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
  });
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
