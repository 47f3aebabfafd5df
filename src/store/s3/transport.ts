/** The connections of an S3 client, and the check of each response before the SDK parses it. */
import { Agent, type ClientRequestArgs } from 'node:http';
import { type Duplex, Readable } from 'node:stream';
import type { S3Client } from '@aws-sdk/client-s3';
import type { RawResponse, Responder } from '../responder.ts';

/** The start of a body shows who has sent it. */
const PEEK_BYTES = 16 << 10;

const ASKED: Readonly<Record<string, RawResponse['asked']>> = {
  GetObjectCommand: 'object',
  HeadObjectCommand: 'object',
  ListObjectsV2Command: 'listing',
  ListObjectVersionsCommand: 'listing',
  ListMultipartUploadsCommand: 'listing',
};

interface HttpResponse {
  readonly statusCode: number;
  readonly headers: Record<string, string>;
  body: Readable;
}

export function checkResponses(client: S3Client, responder: Responder): void {
  client.middlewareStack.add(
    (next, { commandName = '' }) =>
      async (args) => {
        const result = await next(args);
        const response = result.response as HttpResponse;
        const { statusCode: status, headers, body: stream } = response;
        const isUnread = commandName === 'HeadObjectCommand' || (commandName === 'GetObjectCommand' && status < 300);
        const body = isUnread ? undefined : await peek(response);
        try {
          responder.requireStore({ asked: ASKED[commandName] ?? 'other', status, headers, body });
        } catch (error) {
          stream.destroy();
          throw error;
        }
        return result;
      },
    { step: 'deserialize', priority: 'low', name: 'checkResponses' },
  );
}

/** Reads the start of the body, and leaves the entire body for the SDK. */
async function peek(response: HttpResponse): Promise<string> {
  const chunks: AsyncIterableIterator<Buffer> = response.body[Symbol.asyncIterator]();
  const read: Buffer[] = [];
  for (let length = 0; length < PEEK_BYTES;) {
    const chunk = await chunks.next();
    if (chunk.done === true) break;
    read.push(chunk.value);
    length += chunk.value.length;
  }
  async function* entire(): AsyncGenerator<Buffer> {
    yield* read;
    yield* chunks;
  }
  response.body = Readable.from(entire(), { objectMode: false });
  return Buffer.concat(read).toString('utf8', 0, PEEK_BYTES);
}

// An agent for connections without TLS that reuses one buffer for all reads, instead of allocating 64 KiB for each.
// This halves the cost of a 400 MiB stream, from 1.3 to 0.65 CPU seconds. With TLS, the bytes come from an OpenSSL
// buffer.

/** Parts of the buffer that no read reaches use no memory. */
const READ_BYTES = 1 << 20;
/** All connections share it, because each read is copied before the next one starts. */
const buffer = Buffer.allocUnsafeSlow(READ_BYTES);

/** The agent passes `onread` on to node:net. */
interface WithBuffer extends ClientRequestArgs {
  readonly onread: { readonly buffer: Buffer; readonly callback: (length: number, buffer: Uint8Array) => boolean };
}

export class PlainAgent extends Agent {
  // Connections through a proxy ignore these options, and read as usual.
  override createConnection(
    options: ClientRequestArgs,
    onCreated?: (error: Error | null, stream: Duplex) => void,
  ): Duplex | null | undefined {
    const buffered: WithBuffer = {
      ...options,
      onread: {
        buffer,
        callback(length) {
          // The HTTP parser copies the bytes before `emit` returns.
          socket?.emit('data', buffer.subarray(0, length));
          return true;
        },
      },
    };
    const socket: Duplex | null | undefined = super.createConnection(buffered, onCreated);
    return socket;
  }
}
