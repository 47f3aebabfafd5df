/** Reads the restart policies that `recover` has suspended. Only root may read them. */
import { join } from 'node:path';
import { partOf, textOf } from '../../kubernetes/json.ts';
import { tryParseJson } from '../../util/values.ts';
import { type ContainerFiles, findContainer } from '../instances/containers.ts';
import { readText } from '../instances/files.ts';
import { JOURNAL_DIRECTORY } from './journals.ts';

/** The restart policy that a hold has suspended. */
export interface Hold {
  readonly containerId: string;
  readonly restartPolicy: string;
}

/** It is next to the journal, not in it, because a repair has no journal. */
export function holdPathOf(name: string): string {
  return join(JOURNAL_DIRECTORY, `docker-${encodeURIComponent(name)}.hold`);
}

export async function readHold(name: string, root = '/'): Promise<Hold | undefined> {
  return tryParseJson((await readText(join(root, holdPathOf(name)))) ?? '') as Hold | undefined;
}

/** @returns the suspended policy of a container that was started without it; undefined once it has any policy again */
export async function findForgottenPolicy(name: string, root = '/'): Promise<string | undefined> {
  const held = await readHold(name, root);
  const container = held && (await findContainer(name, root));
  if (held === undefined || container?.id !== held.containerId) return undefined;
  return container.isRunning && restartPolicyOf(container) === undefined ? held.restartPolicy : undefined;
}

/** @returns the value for `--restart`; undefined if Docker never restarts the container */
export function restartPolicyOf({ hostConfig }: Pick<ContainerFiles, 'hostConfig'>): string | undefined {
  const name = textOf(partOf(hostConfig, 'RestartPolicy', 'Name'));
  const retries = Number(partOf(hostConfig, 'RestartPolicy', 'MaximumRetryCount') ?? 0);
  if (name === '' || name === 'no') return undefined;
  return retries > 0 ? `${name}:${retries}` : name;
}
