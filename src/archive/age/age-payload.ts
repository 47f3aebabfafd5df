/**
 * The payload of an age file (C2SP age.md, "Payload"): STREAM over ChaCha20-Poly1305 in chunks of
 * 64 KiB, which can be decrypted one by one. The nonce is an 11-byte big-endian counter and a byte
 * that is 1 on the last chunk. So a chunk that was truncated or moved fails authentication. Only an empty
 * payload may end in an empty chunk.
 */
import { createCipheriv, createDecipheriv } from 'node:crypto';
import { WardenError } from '../../errors.ts';
import type { ByteQueue } from '../byte-queue.ts';
import { pushAll } from '../../util/values.ts';

export const CHUNK_LENGTH = 2 ** 16;
export const TAG_LENGTH = 16;
export const SEALED_LENGTH = CHUNK_LENGTH + TAG_LENGTH;

export interface PayloadSealer {
  /** Copies all of `plain`, and returns the chunks that are complete. */
  seal(plain: Buffer): Buffer[];
  end(): Buffer[];
}

/** The final bytes are held back in `pending`, because the last chunk uses a different nonce. */
export function createPayloadSealer(payloadKey: Buffer): PayloadSealer {
  const pending = Buffer.alloc(CHUNK_LENGTH);
  let filled = 0;
  let counter = 0;
  function chunk(last: boolean): Buffer[] {
    const cipher = createCipheriv('chacha20-poly1305', payloadKey, nonceOf(counter, last), { authTagLength: TAG_LENGTH });
    const body = cipher.update(pending.subarray(0, filled));
    cipher.final();
    counter += 1;
    filled = 0;
    return [body, cipher.getAuthTag()];
  }
  return {
    seal(plain) {
      const sealed: Buffer[] = [];
      for (let at = 0; at < plain.length;) {
        if (filled === CHUNK_LENGTH) pushAll(sealed, chunk(false));
        const copied = plain.copy(pending, filled, at);
        filled += copied;
        at += copied;
      }
      return sealed;
    },
    end: () => chunk(true),
  };
}

/**
 * Decrypts chunk `index`.
 * @param sealed the chunk with its tag
 * @throws WardenError `verification-failed`
 */
export function openChunk(payloadKey: Buffer, index: number, last: boolean, sealed: Buffer): Buffer {
  const empty = sealed.length === TAG_LENGTH;
  if (sealed.length < TAG_LENGTH || (empty && index > 0)) throw chunkDamaged(index, 'it is truncated');
  const decipher = createDecipheriv('chacha20-poly1305', payloadKey, nonceOf(index, last), { authTagLength: TAG_LENGTH });
  decipher.setAuthTag(sealed.subarray(-TAG_LENGTH));
  const plain = decipher.update(sealed.subarray(0, -TAG_LENGTH));
  try {
    decipher.final();
  } catch (error) {
    throw chunkDamaged(index, 'its authentication tag does not match, so it was modified, truncated or moved', error);
  }
  return plain;
}

/** Yields authenticated bytes only. */
export async function* openPayload(payloadKey: Buffer, queue: ByteQueue): AsyncGenerator<Buffer> {
  for (let index = 0; ; index += 1) {
    const more = await queue.fill(SEALED_LENGTH + 1);
    yield openChunk(payloadKey, index, !more, queue.take(SEALED_LENGTH));
    if (!more) return;
  }
}

/** @throws WardenError `verification-failed` when `stored` is not a valid payload length */
export function payloadPlainLength(stored: number): number {
  const chunks = Math.ceil(stored / SEALED_LENGTH);
  const last = stored - (chunks - 1) * SEALED_LENGTH;
  if (chunks === 0 || last < TAG_LENGTH || (last === TAG_LENGTH && chunks > 1))
    throw chunkDamaged(Math.max(0, chunks - 1), 'it is truncated');
  return stored - chunks * TAG_LENGTH;
}

export function payloadStoredLength(plain: number): number {
  return plain + Math.max(1, Math.ceil(plain / CHUNK_LENGTH)) * TAG_LENGTH;
}

function nonceOf(counter: number, last: boolean): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUIntBE(counter, 5, 6); // 48 of the counter's 88 bits: enough for 18 EiB
  nonce.writeUInt8(last ? 1 : 0, 11);
  return nonce;
}

function chunkDamaged(index: number, reason: string, cause?: unknown): WardenError {
  return new WardenError('verification-failed', `chunk ${index} of the age payload is damaged: ${reason}`, { cause });
}
