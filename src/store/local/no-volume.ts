/** Finds a store whose backups would disappear with the container or the pod. */
import { isOnEmptyDir, isOnNoVolume } from '../../util/container.ts';

export async function findNoVolumeWarning(name: string, path: string): Promise<string | undefined> {
  if (await isOnNoVolume(path)) return `store ${name} (${path}) is on no volume, so its backups disappear with this container`;
  if (await isOnEmptyDir(path)) return `store ${name} (${path}) is on an emptyDir, so its backups disappear with this pod`;
  return undefined;
}
