/** Finds the static pods that run etcd, including those whose manifest was moved out to stop it. */
import { basename, dirname, join } from 'node:path';
import { isObject, listOf, objectsOf, partOf, textOf } from '../../kubernetes/json.ts';
import type { Container, Pod, Volume as PodVolume, VolumeMount } from '../../kubernetes/objects.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import type { Step } from '../../step.ts';
import { listText } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import { parseYaml } from '../settings.ts';
import { withReferences } from '../statefulset/environment.ts';
import { unknown } from '../statefulset/unknown-values.ts';
import { HELD, heldPathOf, manifestPathOf, MANIFESTS } from '../static-pods.ts';
import { inImage } from './command-line.ts';
import { listNames, readText, viewThrough, type Volume } from './files.ts';
import { readLaunch, unknownLaunch } from './launch.ts';
import type { FileView, FoundDefinition, Launch } from './types.ts';

export interface ManifestFile {
  /** Where the kubelet reads it. */
  readonly manifest: string;
  /** Undefined if this user may not read it. */
  readonly text: string | undefined;
}

export async function readManifestDirectory(root: string): Promise<string> {
  const kubelet = await readText(join(root, 'var/lib/kubelet/config.yaml'));
  const isMoved = kubelet !== undefined && kubelet.includes('staticPodPath') && !kubelet.includes(`staticPodPath: ${MANIFESTS}\n`);
  return (isMoved && textOf(partOf(objectOf(await parseYaml(kubelet)), 'staticPodPath')).replace(/\/$/, '')) || MANIFESTS;
}

export async function readManifestFiles(root: string): Promise<ManifestFile[]> {
  const directory = await readManifestDirectory(root);
  const paths = new Map<string, string>();
  for (const [from, suffix] of [
    [join(directory, '..'), HELD],
    [directory, ''],
  ] as const)
    for (const name of await listNames(join(root, from)))
      // The kubelet reads every file that is not hidden, whatever its extension.
      if (name.endsWith(suffix) && !name.startsWith('.')) paths.set(name.slice(0, name.length - suffix.length), join(root, from, name));
  return Promise.all(Array.from(paths, async ([name, path]) => ({ manifest: join(directory, name), text: await readText(path) })));
}

export async function listStaticPods(root: string): Promise<FoundDefinition[]> {
  const found = await Promise.all(
    (await readManifestFiles(root)).map(async ({ manifest, text }): Promise<FoundDefinition[]> => {
      const name = basename(manifest);
      const isKubeadm = manifest === `${MANIFESTS}/etcd.yaml`;
      if (!isKubeadm && (name.startsWith('kube-') || text?.includes('etcd') !== true)) return [];
      const copies = await findManifestCopies(manifest, text ?? '', root);
      const launches = text === undefined ? [] : await readPodLaunches(text, root);
      const unreadable = text === undefined ? `this user may not read ${manifest}` : `${manifest} does not show the settings of etcd`;
      // The steps for kubeadm move NAME.yaml out of its usual directory.
      const unit = manifest === `${MANIFESTS}/${name}` && /^[\w.-]+\.yaml$/.test(name) ? name.slice(0, -'.yaml'.length) : undefined;
      return (launches.length === 0 && isKubeadm ? [unknownLaunch(unreadable)] : launches).map((next) => ({
        label: `the static pod ${manifest}`,
        manifest,
        ...(copies.length > 0 && { manifestCopies: copies }),
        next,
        ...(unit === undefined ? { platform: 'plain' } : { platform: 'kubeadm', unit }),
      }));
    }),
  );
  const pods = found.flat();
  // A manifest that is moved out knows its copies, but they do not know it.
  const isCopy = ({ manifest = '' }: FoundDefinition): boolean =>
    pods.some(({ manifest: other = '', manifestCopies = [] }) => manifestCopies.includes(manifest) && !isOriginal(manifest, other));
  return pods.filter((pod) => !isCopy(pod));
}

function isOriginal(manifest: string, other: string): boolean {
  return originalOf([manifest, other]) === manifest;
}

export async function readPodLaunches(text: string, root: string): Promise<Launch[]> {
  const { containers, volumes } = await parsePod(text);
  const commands = await Promise.all(
    containers.map((container) => {
      const { argv, environment } = commandOf(container);
      const view = viewOfContainer(container, volumes, root);
      const image = textOf(container.image) || textOf(container.name);
      return inImage({ image, argv }, { environment, view }, root);
    }),
  );
  return Promise.all(commands.filter((command) => command !== undefined).map(readLaunch));
}

export async function parsePod(
  text: string,
): Promise<{ readonly containers: readonly Container[]; readonly volumes: readonly PodVolume[] }> {
  const { spec }: Pod = objectOf(await parseYaml(text));
  return { containers: objectsOf(spec?.containers), volumes: objectsOf(spec?.volumes) };
}

function objectOf(value: object | undefined): JsonObject {
  return (value ?? {}) as JsonObject;
}

export function commandOf(container: Container): { readonly argv: readonly string[]; readonly environment: ReadonlyMap<string, string> } {
  const environment = new Map<string, string>();
  for (const entry of objectsOf(container.env)) {
    const name = textOf(entry.name);
    environment.set(name, isObject(entry.valueFrom) ? unknown(`the variable ${name}`) : withReferences(textOf(entry.value), environment));
  }
  const argv = [...listOf(container.command), ...listOf(container.args)].map((arg) => withReferences(textOf(arg), environment));
  return { argv, environment };
}

export function viewOfContainer(container: Container, volumes: readonly PodVolume[], root: string): FileView {
  const mounts = objectsOf(container.volumeMounts).map((mount) => volumeOf(mount, volumes));
  return viewThrough(mounts, textOf(container.workingDir) || undefined, root);
}

function volumeOf(mount: VolumeMount, volumes: readonly PodVolume[]): Volume {
  const volume = volumes.find(({ name }) => name === mount.name);
  const hostPath = textOf(volume?.hostPath?.path);
  const isKnown = hostPath.startsWith('/') && mount.subPathExpr === undefined;
  return { target: textOf(mount.mountPath), source: isKnown ? join(hostPath, textOf(mount.subPath)) : undefined };
}

// Finds the files that define one static pod twice, such as etcd.yaml and etcd.yaml.bak. The kubelet runs the pod once,
// from either file, so moving or editing one of them may have no effect.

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
async function findManifestCopies(manifest: string, text: string, root = '/'): Promise<string[]> {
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
function originalOf(paths: readonly string[]): string | undefined {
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
