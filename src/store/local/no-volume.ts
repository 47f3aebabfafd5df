/** Finds a store whose backups would disappear with the container. */
import { isOnNoVolume } from '../../util/container.ts';

export async function findNoVolumeWarning(name: string, path: string): Promise<string | undefined> {
  if (!(await isOnNoVolume(path))) return undefined;
  return `store ${name} (${path}) is on no volume, so its backups disappear with this container`;
}
