/**
 * The Snapshot call, directly on node:http2. Other calls use grpc-js, which copies each message and passes it through
 * five layers. docs/contributing/decisions/etcd-clients.md has the cost in CPU time.
 */
import type { SnapshotMessage } from '../types.ts';
import type { Endpoint } from './endpoint.ts';
import { callStream, type StreamLimits } from './http2-call.ts';
import type { TlsMaterial } from './tls.ts';

export const SNAPSHOT_METHOD = 'Maintenance/Snapshot';

/** An empty, uncompressed SnapshotRequest. */
const REQUEST = Buffer.alloc(5);

export interface SnapshotSink {
  /** Receives the pieces that arrived together. The call pauses until `resume`, and the pieces are valid until then. */
  pieces(pieces: readonly SnapshotMessage[]): void;
  end(): void;
  /** Called once, instead of `end`, with `code` and `details` as in gRPC. */
  failed(error: Error): void;
}

export interface SnapshotCall {
  resume(): void;
  /** Ends the read transaction on the member. The sink receives nothing more. */
  cancel(): void;
}

export function callSnapshot(endpoint: Endpoint, tls: TlsMaterial, limits: StreamLimits, sink: SnapshotSink): SnapshotCall {
  let pieces: SnapshotMessage[] = [];
  const parser = createSnapshotParser((piece) => pieces.push(piece));
  const { request, pause, resume, cancel } = callStream({
    ...limits,
    endpoint,
    tls,
    method: SNAPSHOT_METHOD,
    parser: {
      write: (chunk) => parser.write(chunk),
      turnEnds() {
        if (pieces.length === 0) return;
        pause();
        sink.pieces(pieces);
        pieces = [];
      },
      get atBoundary() {
        return parser.atBoundary;
      },
    },
    ended: (error) => (error === undefined ? sink.end() : sink.failed(error)),
  });
  request.end(REQUEST);
  return { resume, cancel };
}

// Parses a snapshot stream without copying. A gRPC message has a five-byte prefix (compression flag, length) and a
// SnapshotResponse: 1 header (never sent here), 2 remaining_bytes uint64, 3 blob bytes, 4 version string (3.6+). etcd
// writes the fields in this order, so each piece of a blob can be passed on as it arrives. In any other order the
// lengths would be wrong, and the intake would reject them. A generic decoder would copy every byte of the database
// once more.

const PREFIX_LENGTH = 5;
const FIELD = { remaining: 2, blob: 3, version: 4 } as const;
const WIRE = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;
/** A version is a few characters long. Anything beyond this length is dropped. */
const MAX_VERSION_LENGTH = 64;

type State = 'prefix' | 'tag' | 'remaining' | 'number' | 'length' | 'blob' | 'version' | 'skip';

export interface SnapshotParser {
  write(chunk: Buffer): void;
  /** Whether the parser is between messages, where the stream may end. */
  readonly atBoundary: boolean;
}

/** @param onPiece receives each piece of a blob, as a view of the chunk */
export function createSnapshotParser(onPiece: (piece: SnapshotMessage) => void): SnapshotParser {
  let state: State = 'prefix';
  let prefixRead = 0;
  let messageLeft = 0;
  let fieldLeft = 0;
  let field = 0;
  let wire: number = WIRE.varint;
  let value = 0;
  let scale = 1;
  let remaining = 0;
  let text = '';
  let version: string | undefined;

  function write(chunk: Buffer): void {
    let at = 0;
    while (at < chunk.length) {
      if (state === 'blob') {
        const end = Math.min(chunk.length, at + fieldLeft);
        fieldLeft -= end - at;
        messageLeft -= end - at;
        onPiece({ blob: at === 0 && end === chunk.length ? chunk : chunk.subarray(at, end), remaining: remaining + fieldLeft, version });
        at = end;
        if (fieldLeft === 0) fieldEnds();
      } else {
        readByte(chunk[at]!);
        at++;
      }
    }
  }

  function readByte(byte: number): void {
    if (state === 'prefix') {
      readPrefix(byte);
      return;
    }
    messageLeft--;
    if (state === 'version' || state === 'skip') {
      if (state === 'version' && text.length < MAX_VERSION_LENGTH) text += String.fromCharCode(byte);
      fieldLeft--;
      if (fieldLeft === 0) fieldEnds();
      return;
    }
    // A varint, lowest bits first. Exact up to 2^53 bytes, which no database reaches.
    value += (byte & 0x7f) * scale;
    if (byte >= 0x80) {
      scale *= 128;
      if (scale > 2 ** 70 || messageLeft === 0) throw new Error('the snapshot stream contains an unterminated varint');
      return;
    }
    const number = value;
    value = 0;
    scale = 1;
    if (state === 'tag') tagEnds(number);
    else if (state === 'length') lengthEnds(number);
    else {
      if (state === 'remaining') remaining = number;
      fieldEnds();
    }
  }

  function readPrefix(byte: number): void {
    if (prefixRead === 0) {
      // The client accepts no compression.
      if (byte !== 0) throw new Error(`the snapshot stream contains a message with flag ${byte}`);
      messageLeft = 0;
    } else {
      messageLeft = messageLeft * 256 + byte;
    }
    prefixRead++;
    if (prefixRead < PREFIX_LENGTH) return;
    prefixRead = 0;
    remaining = 0; // protobuf omits a zero value
    if (messageLeft > 0) state = 'tag';
  }

  function tagEnds(tag: number): void {
    field = Math.floor(tag / 8);
    wire = tag % 8;
    if (wire === WIRE.varint) state = field === FIELD.remaining ? 'remaining' : 'number';
    else if (wire === WIRE.bytes) state = 'length';
    else if (wire === WIRE.fixed64 || wire === WIRE.fixed32) {
      state = 'skip';
      fieldLeft = wire === WIRE.fixed64 ? 8 : 4;
    } else throw new Error(`the snapshot stream contains wire type ${wire}`);
    if (messageLeft === 0) throw new Error('a message of the snapshot stream ends inside a field');
    checkField();
  }

  function lengthEnds(length: number): void {
    fieldLeft = length;
    checkField();
    text = '';
    state = field === FIELD.blob ? 'blob' : field === FIELD.version ? 'version' : 'skip';
    if (length === 0) fieldEnds();
  }

  function checkField(): void {
    if (fieldLeft > messageLeft) throw new Error(`a message of the snapshot stream ends inside a field of ${fieldLeft} bytes`);
  }

  function fieldEnds(): void {
    if (state === 'version') version = text || undefined;
    fieldLeft = 0;
    state = messageLeft === 0 ? 'prefix' : 'tag';
  }

  return {
    write,
    get atBoundary() {
      return state === 'prefix' && prefixRead === 0;
    },
  };
}
