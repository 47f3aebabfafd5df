/** Checks that the kubelet could start static pods. It pulls missing images through the CRI, because a node may have no crictl. */
import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import type { JobContext } from '../../context.ts';
import { contentsOf } from '../../kubernetes/field-records.ts';
import { readKubeletFacts } from '../../platform/start/kubelet.ts';
import { kubeletObstacles } from '../../platform/start/obstacles.ts';
import { bytesField, numberField } from '../../restore/directory/encoding.ts';
import { refused } from '../../restore/errors.ts';
import { orAbort } from '../../util/waiting.ts';
import { describePod } from './manifests.ts';

const QUERY_TIMEOUT_MS = 10_000;
const PULL_TIMEOUT_MS = 5 * 60_000;

type Context = Pick<JobContext, 'signal' | 'progress'>;

/**
 * @param manifests the texts of the pods
 * @param planned the texts that will replace files of the kubelet, by path
 * @throws WardenError `refused`
 */
export async function checkKubelet(manifests: readonly string[], context: Context, planned?: ReadonlyMap<string, string>): Promise<void> {
  const kubelet = await readKubeletFacts(context.signal, planned);
  const obstacle = kubeletObstacles({ kubelet }).find((each) => each && each.blocks === 'start');
  if (obstacle) throw refused(obstacle.message, `${obstacle.hint}. Then run the same command`);
  const images = await Promise.all(manifests.map(async (text) => (await describePod(text)).image));
  if (kubelet.socket !== undefined) await pullMissing(kubelet.socket, images.filter(Boolean), context);
}

async function pullMissing(socket: string, images: readonly string[], { signal, progress }: Context): Promise<void> {
  const client = new Client(`unix://${socket}`, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  const call = (method: string, request: Buffer, timeoutMs = QUERY_TIMEOUT_MS): Promise<Buffer | ServiceError> => {
    const { promise, resolve } = Promise.withResolvers<Buffer | ServiceError>();
    const same = (bytes: Buffer): Buffer => bytes;
    const options = { deadline: Date.now() + timeoutMs };
    const sent = client.makeUnaryRequest(`/runtime.v1.${method}`, same, same, request, options, (error, bytes) => resolve(error ?? bytes!));
    return orAbort(promise, signal).finally(() => sent.cancel());
  };
  try {
    // Each pod also needs the runtime's own sandbox image, which its verbose status names.
    const sandbox = /"sandboxImage":\s*"([^"]+)"/.exec(String(await call('RuntimeService/Status', numberField(1, 1))))?.[1];
    for (const image of sandbox === undefined ? images : [sandbox, ...images]) {
      // Both requests have an ImageSpec in field 1, and that has the name in field 1.
      const request = bytesField(1, bytesField(1, Buffer.from(image)));
      const status = await call('ImageService/ImageStatus', request);
      // A runtime that does not respond is no evidence of a missing image.
      if (status instanceof Error) return;
      if (contentsOf(status, 1).length > 0) continue;
      progress({ step: 'look', message: `pulling ${image}` });
      const pulled = await call('ImageService/PullImage', request, PULL_TIMEOUT_MS);
      if (pulled instanceof Error)
        throw refused(
          `this host lacks the image ${image}, and cannot pull it: ${pulled.details}`,
          'give the container runtime access to the registry, or import the image, such as with `ctr -n k8s.io images import FILE`. Then run the same command',
        );
    }
  } finally {
    client.close();
  }
}
