/**
 * Finds the files that define one static pod twice, such as etcd.yaml and etcd.yaml.bak. The kubelet runs the pod once,
 * from either file, so moving or editing one of them may have no effect.
 */
import { basename, dirname, join } from 'node:path';
import { textOf } from '../../kubernetes/json.ts';
import type { Pod } from '../../kubernetes/objects.ts';
import type { Step } from '../../step.ts';
import { listText } from '../../util/plural.ts';
import { command } from '../../util/quote.ts';
import { parseYaml } from '../settings.ts';
import { heldPathOf, manifestPathOf } from '../static-pods.ts';
import { listNames, readText } from './files.ts';

export interface PodName {
  readonly namespace: string;
  /** Empty if the text is no manifest. */
  readonly name: string;
}

export interface CopiedManifest {
  readonly manifest: string;
  readonly copies: readonly string[];
}

export async function readPodName(manifestText: string): Promise<PodName> {
  const { metadata } = ((await parseYaml(manifestText)) ?? {}) as Pod;
  return { namespace: textOf(metadata?.namespace) || 'default', name: textOf(metadata?.name) };
}

/**
 * @param manifest where the kubelet reads it, even while it is moved out
 * @returns the other files in its directory that define the same pod
 */
export async function findManifestCopies(manifest: string, text: string, root = '/'): Promise<string[]> {
  const directory = dirname(manifest);
  const { namespace, name } = await readPodName(text);
  if (name === '') return [];
  // The kubelet reads every file that is not hidden, whatever its extension.
  const others = (await listNames(join(root, directory))).filter((file) => !file.startsWith('.') && file !== basename(manifest));
  const copies: string[] = [];
  for (const file of others) {
    const otherText = await readText(join(root, directory, file));
    // Parsing is slow, and most manifests of a control plane do not even mention the name.
    const other = otherText?.includes(name) === true ? await readPodName(otherText) : undefined;
    if (other?.name === name && other.namespace === namespace) copies.push(join(directory, file));
  }
  return copies;
}

/**
 * @param pods see {@link manifestPathOf}
 * @returns the manifests that have a copy, also those of stopped pods
 */
export async function findCopiedManifests(pods: readonly string[]): Promise<CopiedManifest[]> {
  const found = await Promise.all(
    pods.map(async (pod) => {
      const manifest = manifestPathOf(pod);
      const text = (await readText(manifest)) ?? (await readText(heldPathOf(pod))) ?? '';
      return { manifest, copies: await findManifestCopies(manifest, text) };
    }),
  );
  return found.filter(({ copies }) => copies.length > 0);
}

/** Of the files of one pod, the original has a usual extension, and the shortest name: a copy adds to the name. Pure. */
export function originalOf(paths: readonly string[]): string | undefined {
  const usual = paths.filter((path) => /\.(?:ya?ml|json)$/.test(path));
  const candidates = (usual.length > 0 ? usual : paths).toSorted();
  return candidates.find((path) => basename(path) === 'etcd.yaml') ?? candidates.toSorted((a, b) => a.length - b.length)[0];
}

export function describeCopies(manifest: string, copies: readonly string[]): string {
  return `the pod of ${manifest} is also defined in ${listText(copies)}, and the kubelet may run that copy instead`;
}

export function moveCopiesStep({ manifest, copies }: CopiedManifest): Step {
  const directory = dirname(manifest);
  return {
    title: `check that ${manifest} has the right settings, and move its copy out of ${directory}`,
    commands: [command('mv', '--backup=numbered', ...copies, `${dirname(directory)}/`)],
    notes: ['the kubelet may then restart the pod once'],
    decision: true,
  };
}
