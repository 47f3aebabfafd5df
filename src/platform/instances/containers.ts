/** Finds the Docker containers that run etcd, including stopped ones, in the files of the Docker daemon. */
import { join } from 'node:path';
import { isObject, listOf, objectOrEmpty, partOf, textOf } from '../../kubernetes/json.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { tryParseJson } from '../../util/fallback.ts';
import { assignmentOf, findEtcdCommand } from './command-line.ts';
import { listNames, readText, viewThrough } from './files.ts';
import { readLaunch } from './launch.ts';
import type { FoundDefinition } from './types.ts';

export async function listContainers(root: string): Promise<FoundDefinition[]> {
  const dataRoot = textOf(objectIn(await readText(join(root, 'etc/docker/daemon.json')))['data-root']) || '/var/lib/docker';
  const directory = join(root, dataRoot, 'containers');
  const found: FoundDefinition[] = [];
  for (const id of await listNames(directory)) {
    const text = await readText(join(directory, id, 'config.v2.json'));
    const definition = text?.includes('etcd') === true ? await readContainer(id, objectIn(text), root) : undefined;
    if (definition !== undefined) found.push(definition);
  }
  return found;
}

async function readContainer(id: string, container: JsonObject, root: string): Promise<FoundDefinition | undefined> {
  // The kubelet starts and removes its containers itself.
  if (partOf(container, 'Config', 'Labels', 'io.kubernetes.pod.name') !== undefined) return undefined;
  const mounts = container['MountPoints'];
  const volumes = Object.entries(isObject(mounts) ? mounts : {}).map(([target, mount]) => ({
    target,
    source: (isObject(mount) && textOf(mount['Source'])) || undefined,
  }));
  const context = {
    environment: new Map(listOf(partOf(container, 'Config', 'Env')).map((line) => assignmentOf(textOf(line)))),
    view: viewThrough(volumes, textOf(partOf(container, 'Config', 'WorkingDir')) || '/', root),
  };
  const command = await findEtcdCommand([container['Path'], ...listOf(container['Args'])].map(textOf), context, root);
  if (command === undefined) return undefined;
  const unit = textOf(container['Name']).replace(/^\//, '');
  const active = partOf(container, 'State', 'Running') === true;
  return { platform: 'docker', label: `the container ${unit}`, unit, next: await readLaunch(command), active, cgroup: id };
}

function objectIn(text: string | undefined): JsonObject {
  return objectOrEmpty(tryParseJson(text ?? '') as JsonObject | undefined);
}
