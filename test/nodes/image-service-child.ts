/** Runs inside the host of image-binary.test.ts. It serves an image service that renames images, as that of sealos does. */
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { Client, credentials, type handleUnaryCall, Server, ServerCredentials } from '@grpc/grpc-js';
import { contentsOf } from '../../src/kubernetes/fields.ts';
import { checkImages } from '../../src/member/restart/next-start.ts';
import { copyFromImage } from '../../src/platform/container-images.ts';
import { checkKubelet } from '../../src/recover/host/local-member.ts';
import { bytesField } from '../../src/restore/build/directory/encoding.ts';

const METHOD = '/runtime.v1.ImageService/ImageStatus';
const [runtimeSocket = '', ownSocket = '', storedName = ''] = process.argv.slice(2);
const image = 'offline.invalid/etcd:1';
const { signal } = new AbortController();
const same = (bytes: Buffer): Buffer => bytes;

const runtime = new Client(`unix://${runtimeSocket}`, credentials.createInsecure());
const rename: handleUnaryCall<Buffer, Buffer> = ({ request }, respond) => {
  const name = contentsOf(contentsOf(request, 1)[0], 1).join('').replace(image, storedName);
  runtime.makeUnaryRequest(METHOD, same, same, bytesField(1, bytesField(1, Buffer.from(name))), respond);
};
const server = new Server();
server.register(METHOD, rename, same, same, 'unary');
await promisify(server.bindAsync.bind(server))(`unix://${ownSocket}`, ServerCredentials.createInsecure());

const manifest = JSON.stringify({ spec: { containers: [{ image }] } });
const checked = await checkKubelet([manifest], { signal, progress: () => undefined }).catch(String);
const restartGates = await checkImages({ manifest: 'etcd.yaml' }, { image }, { signal, progress: () => undefined });
const copy = `/run/etcd-${process.pid}`;
const copied = await copyFromImage({ image, paths: ['/usr/local/bin/etcd'] }, copy, signal).then(() => readFileSync(copy).length, String);
process.stdout.write(JSON.stringify({ checked, restartGates, copied }));
server.forceShutdown();
runtime.close();
