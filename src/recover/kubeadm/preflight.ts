/** Checks that the kubelet could start static pods, and pulls their missing images. */
import type { JobContext } from '../../context.ts';
import { fetchImageStatus, pullImage } from '../../platform/cri.ts';
import { readKubeletFacts } from '../../platform/start/kubelet.ts';
import { kubeletObstacles } from '../../platform/start/obstacles.ts';
import { findSandboxImage } from '../../platform/start/sandbox-image.ts';
import { refused } from '../../restore-build/errors.ts';
import { describePod } from './manifests.ts';

type Context = Pick<JobContext, 'signal' | 'progress'>;

/**
 * @param manifests the texts of the pods
 * @param planned the texts that will replace files of the kubelet, by path
 * @returns warnings about what could not be checked
 * @throws WardenError `refused`
 */
export async function checkKubelet(
  manifests: readonly string[],
  context: Context,
  planned?: ReadonlyMap<string, string>,
): Promise<string[]> {
  const kubelet = await readKubeletFacts(context.signal, planned);
  const obstacle = kubeletObstacles({ kubelet }).find((each) => each && each.blocks === 'start');
  if (obstacle) throw refused(obstacle.message, `${obstacle.hint}. Then run the same command`);
  const { socket, imageSocket } = kubelet;
  if (socket === undefined) return ["no image was checked, because the kubelet's settings name no container runtime"];
  const images = await Promise.all(manifests.map(async (text) => (await describePod(text)).image));
  return [...(await pullSandbox(socket, context)), ...(await pullMissing(imageSocket ?? socket, images.filter(Boolean), context))];
}

/** The runtime pulls this image itself, without the kubelet's image service. */
async function pullSandbox(socket: string, context: Context): Promise<string[]> {
  const image = await findSandboxImage(socket, context.signal);
  if (image !== undefined) return pullMissing(socket, [image], context);
  return [`the runtime at ${socket} does not name its sandbox (pause) image: make sure that this host has it, or can pull it`];
}

async function pullMissing(socket: string, images: readonly string[], { signal, progress }: Context): Promise<string[]> {
  for (const [index, image] of images.entries()) {
    const status = await fetchImageStatus(socket, image, signal);
    if (status.kind === 'present') continue;
    // A runtime that does not respond is no evidence of a missing image.
    if (status.kind === 'unknown')
      return [`cannot check at ${socket} that this host has ${images.slice(index).join(', ')}: ${status.reason}`];
    progress({ step: 'look', message: `pulling ${image}` });
    const failure = await pullImage(socket, image, signal);
    if (failure !== undefined)
      throw refused(
        `this host lacks the image ${image}, and cannot pull it: ${failure}`,
        'give the container runtime access to the registry, or import the image, such as with `ctr -n k8s.io images import FILE`. Then run the same command',
      );
  }
  return [];
}
