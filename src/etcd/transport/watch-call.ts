/** The Watch call. It uses a dedicated connection, so that no other call waits behind a burst of changes. */
import { status as Code } from '@grpc/grpc-js';
import type { Endpoint } from './endpoint.ts';
import { callStream, failure, type StreamLimits } from './http2-call.ts';
import type { TlsMaterial } from './tls.ts';
import { createWatchParser, progressRequest, type WatchedKeys, type WatchResponse, watchRequest } from './watch-parser.ts';

export const WATCH_METHOD = 'Watch/Watch';

/** At 5 000 writes per second, this delay batches a hundred writes into each read. */
const BATCH_DELAY_MS = 20;

export interface WatchSink {
  /** The events are valid only until the call returns. */
  onResponse(response: WatchResponse): void;
  /** Called once, when the stream has ended for any reason but `close`. */
  ended(error: Error): void;
}

export interface WatchCall {
  /** Stops reading. The member retains later events. */
  pause(): void;
  resume(): void;
  requestProgress(): void;
  close(): void;
}

interface WatchRequest {
  readonly from: bigint;
  readonly viaProxy: boolean;
  readonly needsLeader?: boolean | undefined;
  readonly keys?: WatchedKeys | undefined;
}

export function callWatch(
  endpoint: Endpoint,
  tls: TlsMaterial,
  { from, viaProxy, needsLeader = true, keys }: WatchRequest,
  limits: StreamLimits,
  sink: WatchSink,
): WatchCall {
  let closed = false;
  const { request, pause, resume, cancel } = callStream({
    ...limits,
    endpoint,
    tls,
    method: WATCH_METHOD,
    batchDelayMs: BATCH_DELAY_MS,
    // Without a leader, the member would keep the stream open and send nothing.
    headers: needsLeader ? { hasleader: 'true' } : {},
    // A turn can contain more responses after the one that made the caller close.
    parser: createWatchParser((response) => {
      if (!closed) sink.onResponse(response);
    }),
    ended(error) {
      closed = true;
      sink.ended(error ?? failure(Code.UNAVAILABLE, 'the member ended the watch'));
    },
  });
  request.write(watchRequest(from, viaProxy, keys));
  return {
    pause,
    resume,
    requestProgress: () => void (closed || request.write(progressRequest())),
    close() {
      closed = true;
      cancel();
    },
  };
}
