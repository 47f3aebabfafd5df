/**
 * Splits the output of an HTTP/2 server (RFC 9113, section 4.1) into the payload of DATA frames and everything else. It
 * expects one stream per connection.
 */

const HEADER_LENGTH = 9;
const DATA = 0x0;
const WINDOW_UPDATE = 0x8;
const END_STREAM = 0x1;
const PADDED = 0x8;

export interface FrameSink {
  /** Receives a view of the payload. */
  content(bytes: Buffer): void;
  /** Receives a view of other frames, complete or in pieces. The end of the stream arrives as an empty DATA frame. */
  other(bytes: Buffer): void;
  /** Reports the bytes that count toward flow control: payload and padding. */
  counted(stream: number, length: number): void;
}

/** @returns a function that consumes bytes as they arrive, and throws a RangeError if a frame's padding exceeds its length */
export function createFrameSplitter(sink: FrameSink): (chunk: Buffer) => void {
  const header = Buffer.alloc(HEADER_LENGTH);
  let headerRead = 0;
  let isData = false;
  /** The remaining bytes of the frame, including padding. */
  let left = 0;
  let padding = 0;
  let awaitsPadding = false;

  function begin(): void {
    left = header.readUIntBE(0, 3);
    isData = header[3] === DATA;
    padding = 0;
    awaitsPadding = isData && (header[4]! & PADDED) !== 0;
    if (isData) sink.counted(header.readUInt32BE(5) & 0x7fffffff, left);
    else sink.other(Buffer.from(header));
  }

  /** @returns the offset at which the piece ends */
  function piece(chunk: Buffer, at: number): number {
    if (awaitsPadding) {
      awaitsPadding = false;
      padding = chunk[at]!;
      left -= 1;
      if (padding > left) throw new RangeError(`an HTTP/2 frame has ${padding} bytes of padding, but ends after ${left}`);
      return at + 1;
    }
    const end = Math.min(chunk.length, at + left);
    if (!isData) sink.other(chunk.subarray(at, end));
    else if (left > padding) sink.content(chunk.subarray(at, Math.min(end, at + left - padding)));
    left -= end - at;
    return end;
  }

  function finish(): void {
    headerRead = 0;
    if (!isData || (header[4]! & END_STREAM) === 0) return;
    const last = Buffer.from(header);
    last.writeUIntBE(0, 0, 3);
    last[4] = END_STREAM;
    sink.other(last);
  }

  return (chunk) => {
    for (let at = 0; at < chunk.length;) {
      if (headerRead < HEADER_LENGTH) {
        const end = Math.min(chunk.length, at + HEADER_LENGTH - headerRead);
        chunk.copy(header, headerRead, at, end);
        headerRead += end - at;
        at = end;
        if (headerRead < HEADER_LENGTH) return;
        begin();
      } else at = piece(chunk, at);
      if (left === 0) finish();
    }
  };
}

/** Encodes WINDOW_UPDATE frames that let the server send `length` more bytes, on the stream and on the connection. */
export function encodeWindowUpdates(stream: number, length: number): Buffer {
  const frames = Buffer.alloc(2 * (HEADER_LENGTH + 4));
  for (const [index, id] of [stream, 0].entries()) {
    const at = index * (HEADER_LENGTH + 4);
    frames.writeUIntBE(4, at, 3);
    frames[at + 3] = WINDOW_UPDATE;
    frames.writeUInt32BE(id, at + 5);
    frames.writeUInt32BE(length, at + HEADER_LENGTH);
  }
  return frames;
}
