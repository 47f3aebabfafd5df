/** A KMS plugin that an API server can call (k8s.io/kms, apis/v2/api.proto). It does not really encrypt, but only inverts the bytes. */
import { Server, ServerCredentials, type sendUnaryData, type ServerUnaryCall } from '@grpc/grpc-js';
import { bytes, decode, encode, type Message } from '../etcd/protobuf.ts';

export interface KmsPlugin extends AsyncDisposable {
  /** The value for `endpoint` in the encryption configuration. */
  readonly endpoint: string;
}

export async function startKmsPlugin(socket: string, keyId: string): Promise<KmsPlugin> {
  const invert = (content: Buffer): Buffer => Buffer.from(content.map((byte) => byte ^ 0xff));
  const responders: Readonly<Record<string, (request: Message) => Buffer>> = {
    Status: () => encode([1, 'v2'], [2, 'ok'], [3, keyId]),
    Encrypt: (request) => encode([1, invert(bytes(request, 1))], [2, keyId]),
    Decrypt: (request) => encode([1, invert(bytes(request, 1))]),
  };
  const server = new Server();
  const raw = (message: Buffer): Buffer => message;
  const methods = Object.keys(responders).map((name) => [
    name,
    {
      path: `/v2.KeyManagementService/${name}`,
      requestStream: false,
      responseStream: false,
      requestSerialize: raw,
      requestDeserialize: raw,
      responseSerialize: raw,
      responseDeserialize: raw,
    },
  ]);
  const handlers = Object.entries(responders).map(([name, respond]) => [
    name,
    ({ request }: ServerUnaryCall<Buffer, Buffer>, reply: sendUnaryData<Buffer>): void => reply(null, respond(decode(request))),
  ]);
  server.addService(Object.fromEntries(methods), Object.fromEntries(handlers));
  const endpoint = `unix://${socket}`;
  await new Promise<void>((resolve, reject) => {
    server.bindAsync(endpoint, ServerCredentials.createInsecure(), (error) => (error === null ? resolve() : reject(error)));
  });
  return { endpoint, [Symbol.asyncDispose]: () => Promise.resolve(server.forceShutdown()) };
}
