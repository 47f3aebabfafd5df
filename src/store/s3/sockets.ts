/**
 * An agent for connections without TLS that reuses one buffer for all reads, instead of allocating 64 KiB for each.
 * This halves the cost of a 400 MiB stream, from 1.3 to 0.65 CPU seconds. With TLS, the bytes come from an OpenSSL
 * buffer.
 */
import { Agent, type ClientRequestArgs } from 'node:http';
import type { Duplex } from 'node:stream';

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
