/**
 * The Snapshot call, directly on node:http2. Other calls use grpc-js, which copies each message and passes it through
 * five layers. docs/contributing/decisions/etcd-clients.md has the cost in CPU time.
 */
import type { Endpoint } from './endpoint.ts';
import { callStream, type StreamLimits } from './http2-call.ts';
import { createSnapshotParser } from './snapshot-parser.ts';
import type { TlsMaterial } from './tls.ts';
import type { SnapshotMessage } from '../types.ts';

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
