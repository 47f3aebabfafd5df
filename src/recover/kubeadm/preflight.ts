/** Checks that the kubelet could start static pods, and pulls their missing images. */
import type { JobContext } from '../../context.ts';
import { refused } from '../../errors.ts';
import { ensureImages } from '../../platform/start/images.ts';
import { readKubeletFacts } from '../../platform/start/kubelet.ts';
import { kubeletObstacles } from '../../platform/start/obstacles.ts';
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
  const images = await Promise.all(manifests.map(async (text) => (await describePod(text)).image));
  return ensureImages(kubelet, images.filter(Boolean), context);
}
