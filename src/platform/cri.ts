/** A minimal client of the Container Runtime Interface (runtime.v1), because a node may have no crictl. */
import { Client, credentials } from '@grpc/grpc-js';
import { contentsOf } from '../kubernetes/fields.ts';
import { BYTES, VARINT, varintBytes } from '../mvcc/protobuf.ts';
import { orAbort } from '../util/waiting.ts';

const QUERY_TIMEOUT_MS = 10_000;
const PULL_TIMEOUT_MS = 5 * 60_000;
/** Each request here has only field 1. */
const FIELD_1 = 1 << 3;

export type ImageStatus =
  | { readonly kind: 'present'; readonly id: string }
  | { readonly kind: 'missing' }
  | { readonly kind: 'unknown'; readonly reason: string };

export async function fetchImageStatus(socket: string, image: string, signal: AbortSignal): Promise<ImageStatus> {
  const response = await call(socket, 'ImageService/ImageStatus', imageRequestOf(image), signal);
  if (response instanceof Error) return { kind: 'unknown', reason: response.message };
  const [found] = contentsOf(response, 1);
  return found === undefined ? { kind: 'missing' } : { kind: 'present', id: contentsOf(found, 1).join('') };
}

/** @returns why the pull has failed */
export async function pullImage(socket: string, image: string, signal: AbortSignal): Promise<string | undefined> {
  const response = await call(socket, 'ImageService/PullImage', imageRequestOf(image), signal, PULL_TIMEOUT_MS);
  return response instanceof Error ? response.message : undefined;
}

/** @returns undefined if the verbose status of the runtime does not name it, as with containerd 2 */
export async function fetchSandboxImage(socket: string, signal: AbortSignal): Promise<string | undefined> {
  const verbose = Buffer.from([FIELD_1 | VARINT, 1]);
  const response = await call(socket, 'RuntimeService/Status', verbose, signal);
  return /"sandboxImage":\s*"([^"]+)"/.exec(String(response))?.[1];
}

/** The request has an ImageSpec, and that has the name. */
function imageRequestOf(image: string): Buffer {
  const wrap = (content: Buffer): Buffer => Buffer.from([FIELD_1 | BYTES, ...varintBytes(BigInt(content.length)), ...content]);
  return wrap(wrap(Buffer.from(image)));
}

async function call(
  socket: string,
  method: string,
  request: Buffer,
  signal: AbortSignal,
  timeoutMs = QUERY_TIMEOUT_MS,
): Promise<Buffer | Error> {
  const client = new Client(`unix://${socket}`, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  const { promise, resolve } = Promise.withResolvers<Buffer | Error>();
  const same = (bytes: Buffer): Buffer => bytes;
  const options = { deadline: Date.now() + timeoutMs };
  const sent = client.makeUnaryRequest(`/runtime.v1.${method}`, same, same, request, options, (error, bytes) =>
    resolve(bytes ?? new Error(error?.details)),
  );
  try {
    return await orAbort(promise, signal);
  } finally {
    sent.cancel();
    client.close();
  }
}
