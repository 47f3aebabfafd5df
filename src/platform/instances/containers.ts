/** Finds the Docker containers that run etcd, including stopped ones, in the files of the Docker daemon. */
import { join } from 'node:path';
import { isObject, listOf, objectOrEmpty, partOf, textOf } from '../../kubernetes/json.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { tryParseJson } from '../../util/values.ts';
import { assignmentOf, findEtcdCommand } from './command-line.ts';
import { listNames, readText, viewThrough, type Volume } from './files.ts';
import { readLaunch } from './launch.ts';
import type { EtcdCommand, FoundDefinition } from './types.ts';

/** What the Docker daemon has saved about a container. */
export interface ContainerFiles {
  readonly id: string;
  readonly name: string;
  readonly isRunning: boolean;
  readonly config: JsonObject;
  readonly hostConfig: JsonObject;
  readonly volumes: readonly Volume[];
  readonly context: Pick<EtcdCommand, 'environment' | 'view'>;
}

export async function listContainers(root: string): Promise<FoundDefinition[]> {
  const found: FoundDefinition[] = [];
  for (const { id, name, isRunning, config, context } of await readContainerFiles(root)) {
    const command = await findEtcdCommand([config['Path'], ...listOf(config['Args'])].map(textOf), context, root);
    if (command !== undefined) found.push({ ...definitionOf(name), next: await readLaunch(command), active: isRunning, cgroup: id });
  }
  return found;
}

export async function findContainer(name: string, root = '/'): Promise<ContainerFiles | undefined> {
  return (await readContainerFiles(root)).find((each) => each.name === name);
}

export function definitionOf(name: string): Pick<FoundDefinition, 'platform' | 'label' | 'unit'> {
  return { platform: 'docker', label: `the container ${name}`, unit: name };
}

export async function findDockerRoot(root: string): Promise<string> {
  return join(root, textOf(objectIn(await readText(join(root, 'etc/docker/daemon.json')))['data-root']) || '/var/lib/docker');
}

/** Reads the containers whose settings mention etcd. */
export async function readContainerFiles(root: string): Promise<ContainerFiles[]> {
  const directory = join(await findDockerRoot(root), 'containers');
  const found: ContainerFiles[] = [];
  for (const id of await listNames(directory)) {
    const text = await readText(join(directory, id, 'config.v2.json'));
    if (!/etcd/i.test(text ?? '')) continue;
    const config = objectIn(text);
    // The kubelet starts and removes its containers itself.
    if (partOf(config, 'Config', 'Labels', 'io.kubernetes.pod.name') !== undefined) continue;
    const hostConfig = objectIn(await readText(join(directory, id, 'hostconfig.json')));
    found.push({ id, config, hostConfig, ...parseConfig(config, root) });
  }
  return found;
}

function parseConfig(container: JsonObject, root: string): Omit<ContainerFiles, 'id' | 'config' | 'hostConfig'> {
  const mounts = container['MountPoints'];
  const volumes = Object.entries(isObject(mounts) ? mounts : {}).map(([target, mount]) => ({
    target,
    source: (isObject(mount) && textOf(mount['Source'])) || undefined,
  }));
  const context = {
    environment: new Map(listOf(partOf(container, 'Config', 'Env')).map((line) => assignmentOf(textOf(line)))),
    view: viewThrough(volumes, textOf(partOf(container, 'Config', 'WorkingDir')) || '/', root),
  };
  const name = textOf(container['Name']).replace(/^\//, '');
  return { name, isRunning: partOf(container, 'State', 'Running') === true, volumes, context };
}

function objectIn(text: string | undefined): JsonObject {
  return objectOrEmpty(tryParseJson(text ?? '') as JsonObject | undefined);
}
