/**
 * Finds Docker volumes with a `device` in their `driver_opts`. Docker mounts the device on `volumes/NAME/_data` only
 * while a container uses it. Data that is restored there in between is hidden at the next start, and etcd serves the old data.
 */
import { join } from 'node:path';
import { refused, type WardenError } from '../../errors.ts';
import { partOf, textOf } from '../../kubernetes/json.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { readText } from '../../platform/instances/files.ts';
import { COMPOSE_TUTORIAL } from '../../util/container.ts';
import { tryParseJson } from '../../util/fallback.ts';
import { readMounts } from '../../util/mounts.ts';
import type { BuildTarget } from '../build/types.ts';

/** Matches under any `data-root`. */
const IN_VOLUME = /^(?<directory>.*\/volumes\/(?<name>[^/]+))\/_data(?:\/|$)/;

/** @param isStoppedFirst whether etcd's container stops before the restore, which unmounts the volume */
export async function findDeviceVolumeRefusal(targets: readonly BuildTarget[], isStoppedFirst: boolean): Promise<WardenError | undefined> {
  for (const path of targets.flatMap(({ dataDir, walDir }) => [dataDir, walDir ?? dataDir])) {
    const { directory, name } = IN_VOLUME.exec(path)?.groups ?? {};
    if (directory === undefined || !(await hasDevice(directory))) continue;
    const staysMounted = !isStoppedFirst && (await readMounts()).some((mount) => mount.path === join(directory, '_data'));
    if (staysMounted) continue;
    return refused(
      `${path} is on the Docker volume ${name}, which has a device in its driver_opts. Docker mounts it only while a container runs, so etcd would not see the restored data`,
      `restore in a container that has the volume, as in ${COMPOSE_TUTORIAL}`,
    );
  }
  return undefined;
}

async function hasDevice(volume: string): Promise<boolean> {
  const options = tryParseJson((await readText(join(volume, 'opts.json'))) ?? '') as JsonObject | undefined;
  return textOf(partOf(options, 'MountDevice')) !== '';
}
