/**
 * Parses watch responses (etcdserverpb.WatchResponse) from an HTTP/2 stream. A generic decoder would copy each value
 * several times; here, events are views of the received bytes.
 */
import {
  BYTES,
  type Cursor,
  expectWire,
  readBytes,
  readInt64,
  readTag,
  readUint64,
  readUnsigned,
  skipValue,
  VARINT,
  varintBytes,
} from '../../mvcc/protobuf.ts';

export interface WatchEvent {
  readonly deleted: boolean;
  /** The KeyValue as etcd encodes it. For a deletion it has only key and mod_revision. */
  readonly record: Buffer;
}

export interface WatchResponse {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** The member's latest revision. It is ahead of the events while the watch is catching up. */
  readonly revision: bigint;
  readonly raftTerm: bigint;
  readonly created: boolean;
  readonly canceled: boolean;
  /** Set if the watch was canceled because its next revision is compacted; otherwise 0n. */
  readonly compactRevision: bigint;
  readonly cancelReason: string;
  /** More events of the same response follow. */
  readonly fragment: boolean;
  readonly events: readonly WatchEvent[];
}

const PREFIX_LENGTH = 5;
/**
 * A fragmented response is at most one event, or slightly more than `--max-request-bytes`. That flag has no upper
 * limit, but no member accepts a raft message above 512 MiB (rafthttp/msg_codec.go), and each event was such a message.
 */
export const MAX_WATCH_RESPONSE_BYTES = 512 * 2 ** 20;

export interface WatchParser {
  /** Chunks must stay valid until `turnEnds`. */
  write(chunk: Buffer): void;
  turnEnds(): void;
  readonly atBoundary: boolean;
}

/**
 * Merges the responses of one turn that contain only events, because a busy cluster sends one response per write.
 * @param onResponse receives the responses in order. The events are valid only until it returns.
 * @throws WardenError `not-etcd` for bytes that are not a watch response, RangeError for a message that etcd cannot
 *   send
 */
export function createWatchParser(onResponse: (response: WatchResponse) => void): WatchParser {
  const parts: Buffer[] = [];
  let buffered = 0;
  let needed = PREFIX_LENGTH;
  let merged: ParsedResponse | undefined;

  function flush(): void {
    const response = merged;
    merged = undefined;
    if (response !== undefined) onResponse(response);
  }

  function add(response: ParsedResponse): void {
    if (
      merged !== undefined &&
      hasOnlyEvents(response) &&
      response.clusterId === merged.clusterId &&
      response.memberId === merged.memberId
    ) {
      for (const event of response.events) merged.events.push(event);
      merged.revision = response.revision;
      merged.raftTerm = response.raftTerm;
      return;
    }
    flush();
    if (hasOnlyEvents(response)) merged = response;
    else onResponse(response);
  }

  return {
    write(chunk) {
      buffered += chunk.length;
      if (buffered < needed) {
        parts.push(Buffer.from(chunk));
        return;
      }
      const bytes = parts.length === 0 ? chunk : Buffer.concat([...parts, chunk], buffered);
      let at = 0;
      for (;;) {
        needed = PREFIX_LENGTH;
        if (bytes.length - at < PREFIX_LENGTH) break;
        if (bytes[at] !== 0) throw new RangeError('a compressed message, although compression was not requested');
        const length = bytes.readUInt32BE(at + 1);
        if (length > MAX_WATCH_RESPONSE_BYTES)
          throw new RangeError(`a message of ${length} bytes, but etcd sends at most ${MAX_WATCH_RESPONSE_BYTES}`);
        needed = PREFIX_LENGTH + length;
        if (bytes.length - at < needed) break;
        add(parseWatchResponse(bytes.subarray(at + PREFIX_LENGTH, at + needed)));
        at += needed;
      }
      parts.length = 0;
      buffered = bytes.length - at;
      if (buffered > 0) parts.push(Buffer.from(bytes.subarray(at)));
    },
    turnEnds: flush,
    get atBoundary() {
      return buffered === 0;
    },
  };
}

type ParsedResponse = { -readonly [Field in keyof Omit<WatchResponse, 'events'>]: WatchResponse[Field] } & {
  readonly events: WatchEvent[];
};

function hasOnlyEvents({ created, canceled, fragment, events }: WatchResponse): boolean {
  return !created && !canceled && !fragment && events.length > 0;
}

const EMPTY_HEADER = { clusterId: 0n, memberId: 0n, revision: 0n, raftTerm: 0n };

/** Parses one message without its gRPC prefix. */
export function parseWatchResponse(bytes: Buffer): ParsedResponse {
  const cursor: Cursor = { bytes, at: 0, what: 'a watch response' };
  const events: WatchEvent[] = [];
  let header = EMPTY_HEADER;
  let [created, canceled, fragment] = [false, false, false];
  let compactRevision = 0n;
  let cancelReason = '';
  while (cursor.at < bytes.length) {
    const tag = readTag(cursor);
    const field = tag >>> 3;
    if (field === 11) events.push(parseEvent(readBytes(cursor)));
    else if (field === 1) header = parseHeader(readBytes(cursor));
    else if (field === 3) created = readFlag(cursor, tag);
    else if (field === 4) canceled = readFlag(cursor, tag);
    else if (field === 5) compactRevision = readInt64(cursor);
    else if (field === 6) cancelReason = readBytes(cursor).toString();
    else if (field === 7) fragment = readFlag(cursor, tag);
    else skipValue(cursor, tag);
  }
  const { clusterId, memberId, revision, raftTerm } = header;
  return { clusterId, memberId, revision, raftTerm, created, canceled, compactRevision, cancelReason, fragment, events };
}

function readFlag(cursor: Cursor, tag: number): boolean {
  expectWire(cursor, tag, VARINT);
  return readUnsigned(cursor) !== 0;
}

export function parseHeader(bytes: Buffer): typeof EMPTY_HEADER {
  const cursor: Cursor = { bytes, at: 0, what: 'a response header' };
  const header = { ...EMPTY_HEADER };
  while (cursor.at < bytes.length) {
    const tag = readTag(cursor);
    const field = tag >>> 3;
    if (field === 1) header.clusterId = readUint64(cursor);
    else if (field === 2) header.memberId = readUint64(cursor);
    else if (field === 3) header.revision = readInt64(cursor);
    else if (field === 4) header.raftTerm = readUint64(cursor);
    else skipValue(cursor, tag);
  }
  return header;
}

function parseEvent(bytes: Buffer): WatchEvent {
  const cursor: Cursor = { bytes, at: 0, what: 'a watch event' };
  let deleted = false;
  let record: Buffer = NO_RECORD;
  while (cursor.at < bytes.length) {
    const tag = readTag(cursor);
    if (tag >>> 3 === 2 && (tag & 7) === BYTES) record = readBytes(cursor);
    else if (tag >>> 3 === 1) deleted = readUnsigned(cursor) !== 0;
    else skipValue(cursor, tag);
  }
  return { deleted, record };
}

const NO_RECORD = Buffer.alloc(0);

/** A grpc-proxy rejects an open range (grpcproxy/watcher.go). Only a key that starts with these bytes is beyond this end. */
const PROXY_RANGE_END = Buffer.alloc(100, 0xff);

/** As in a Range request, an end of one zero byte means no upper bound. */
export interface WatchedKeys {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

const ALL_KEYS: WatchedKeys = { key: Buffer.alloc(1), rangeEnd: Buffer.alloc(1) };

/** Encodes a request to watch keys. Fragmentation keeps a large response from arriving as one message. */
export function watchRequest(startRevision: bigint, viaProxy = false, { key, rangeEnd }: WatchedKeys = ALL_KEYS): Buffer {
  const isOpen = rangeEnd.equals(ALL_KEYS.rangeEnd);
  const end = viaProxy && isOpen ? PROXY_RANGE_END : rangeEnd;
  // WatchCreateRequest { key 1, range_end 2, start_revision 3, progress_notify 4, fragment 8 }
  const create = [0x0a, ...withLength(key), 0x12, ...withLength(end), 0x18, ...varintBytes(startRevision), 0x20, 1, 0x40, 1];
  return message(Buffer.from([0x0a, ...withLength(Buffer.from(create))]));
}

function withLength(bytes: Buffer): number[] {
  return [...varintBytes(BigInt(bytes.length)), ...bytes];
}

/** Encodes a progress request. Its response has no events, and arrives after all earlier events. */
export function progressRequest(): Buffer {
  return message(Buffer.from([0x1a, 0]));
}

function message(body: Buffer): Buffer {
  const framed = Buffer.alloc(PREFIX_LENGTH + body.length);
  framed.writeUInt32BE(body.length, 1);
  body.copy(framed, PREFIX_LENGTH);
  return framed;
}
