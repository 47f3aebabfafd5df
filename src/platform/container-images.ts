/**
 * Copies a binary out of a container image that this host already has. No image is pulled, and no container is started.
 * The image is always looked up by name: any pod can put a file with the same path into another layer.
 */
import { chmod, constants, copyFile, mkdir, readFile, realpath, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { isWithin } from '../util/mounts.ts';
import { runBinary, type RunResult } from '../util/run-binary.ts';
import { tryParseJson } from '../util/values.ts';
import { succeeds } from '../util/waiting.ts';
import { exists, readText } from './instances/files.ts';
import { readKubeletSockets } from './start/kubelet.ts';

export interface ImageFile {
  /** As a manifest names it. */
  readonly image: string;
  /** The possible absolute paths in the image, best first. */
  readonly paths: readonly string[];
}

const CTR_TIMEOUT_MS = 60_000;

/**
 * @param target a new file in a private directory
 * @param root replaces `/` in tests
 * @throws Error with the reason why the file cannot be copied
 */
export async function copyFromImage({ image, paths }: ImageFile, target: string, signal: AbortSignal, root = '/'): Promise<void> {
  const { socket, imageSocket } = await readKubeletSockets(root);
  const name = await findStoredName(image, imageSocket, signal);
  const layers = await listStoredLayers(name, root);
  if (layers.length > 0) return copyFirst(layers, paths, target);
  // containerd keeps the names of its layers in a private database, so only it can assemble an image.
  const mountPoint = `${target}.image`;
  const address = socket?.includes('containerd') === true ? socket : undefined;
  const snapshotter = await readSnapshotter(root);
  const ctr = (args: readonly string[], cancel?: AbortSignal): Promise<void> =>
    runCtr([...(address === undefined ? [] : ['--address', address]), '--namespace', 'k8s.io', 'images', ...args], cancel);
  const flags = snapshotter === undefined ? [] : ['--snapshotter', snapshotter];
  await mkdir(mountPoint);
  try {
    await ctr(['mount', ...flags, '--', name, mountPoint], signal);
    await copyFirst([mountPoint], paths, target);
  } finally {
    // An interrupted command may have mounted the image. containerd drops a forgotten snapshot after a day.
    await ctr(['unmount', '--rm', ...flags, mountPoint]).catch(() => undefined);
    await rmdir(mountPoint).catch(() => undefined);
  }
}

/**
 * Docker copies only from a container, so this creates one that never starts. The member's own container will not do:
 * its etcd may have replaced the binary.
 * @param target a new file in a private directory
 * @returns false if Docker fails, or the image has none of the paths
 */
export async function copyFromDockerImage({ image, paths }: ImageFile, target: string, signal: AbortSignal): Promise<boolean> {
  const docker = (args: readonly string[], cancel?: AbortSignal): Promise<RunResult> =>
    runBinary('docker', args, { timeoutMs: CTR_TIMEOUT_MS, signal: cancel });
  const created = await docker(['create', '--network', 'none', '--entrypoint', '/none', '--', image], signal);
  if (created.error !== undefined) return false;
  const id = created.stdout.trim();
  try {
    for (const path of paths) {
      const { error } = await docker(['cp', '--follow-link', `${id}:${path}`, target], signal);
      if (error === undefined) return await succeeds(chmod(target, 0o755));
    }
    return false;
  } finally {
    await docker(['rm', '--volumes', id]);
  }
}

/** Returns the name under which container runtimes store an image. A digest replaces the tag. */
export function qualifiedName(image: string): string {
  const [tagged = '', digest] = image.split('@');
  const repository = tagged.replace(/:[^/]*$/, '');
  const hasRegistry = /^(?:[^/]*[.:][^/]*|localhost)\//.test(repository);
  const name = (hasRegistry ? repository : `docker.io/${repository}`).replace(/^(?:index\.)?docker\.io\/(?=[^/]+$)/, 'docker.io/library/');
  return digest === undefined ? `${name}${tagged.slice(repository.length) || ':latest'}` : `${name}@${digest}`;
}

/** @param layers the top one first */
async function copyFirst(layers: readonly string[], paths: readonly string[], target: string): Promise<void> {
  for (const path of paths)
    for (const layer of layers) {
      const source = await realpath(join(layer, path)).catch(() => undefined);
      // An absolute link would lead to a file of the host.
      if (source === undefined || !isWithin(source, await realpath(layer))) continue;
      await copyFile(source, target, constants.COPYFILE_EXCL);
      return chmod(target, 0o700);
    }
  throw new Error(`it has no ${paths.join(' or ')}`);
}

/** The kubelet's image service may store the image under another name. The runtime also knows each image by its ID. */
async function findStoredName(image: string, imageSocket: string | undefined, signal: AbortSignal): Promise<string> {
  if (imageSocket === undefined) return qualifiedName(image);
  const { fetchImageStatus } = await import('./cri.ts');
  const status = await fetchImageStatus(imageSocket, image, signal);
  return status.kind === 'present' ? status.id : qualifiedName(image);
}

async function readSnapshotter(root: string): Promise<string | undefined> {
  const settings = (await readText(join(root, 'etc/containerd/config.toml'))) ?? '';
  return /^\s*snapshotter\s*=\s*["'](\w[\w.-]*)["']/m.exec(settings)?.[1];
}

async function runCtr(args: readonly string[], signal: AbortSignal | undefined): Promise<void> {
  const env = { PATH: process.env['PATH'] };
  const { code, stderr, error } = await runBinary('ctr', args, { env, timeoutMs: CTR_TIMEOUT_MS, killSignal: 'SIGKILL', signal });
  if (error === undefined) return;
  const reason = code === 'ENOENT' ? 'there is no ctr on the PATH' : stderr.trim().split('\n').at(-1) || error.message;
  throw new Error(reason, { cause: error });
}

interface StoredImage {
  readonly id?: string;
  readonly names?: readonly string[];
  readonly digest?: string;
  readonly layer?: string;
}

/**
 * Reads the storage of CRI-O and Podman (containers/storage).
 * @returns the directories of the image's layers, the top one first. Empty if it does not have the image
 */
async function listStoredLayers(name: string, root: string): Promise<string[]> {
  const settings = (await readText(join(root, 'etc/containers/storage.conf'))) ?? '';
  const storage = join(root, /^\s*graphroot\s*=\s*["'](\/[^"']*)["']/m.exec(settings)?.[1] ?? '/var/lib/containers/storage');
  const digest = name.split('@')[1];
  const images = await readList<StoredImage>(join(storage, 'overlay-images/images.json'));
  const image = images.find((each) => [each.id, ...(each.names ?? [])].includes(name) || (digest !== undefined && each.digest === digest));
  if (image === undefined) return [];
  const layers = await readList<{ readonly id: string; readonly parent?: string }>(join(storage, 'overlay-layers/layers.json'));
  const ids = new Set<string>();
  for (let id = image.layer; id !== undefined && !ids.has(id); id = layers.find((layer) => layer.id === id)?.parent) ids.add(id);
  const directories = [...ids].map((id) => join(storage, 'overlay', id, 'diff'));
  return (await Promise.all(directories.map(exists))).includes(false) ? [] : directories;
}

async function readList<Item>(path: string): Promise<readonly Item[]> {
  const text = await readFile(path, 'utf8').catch(() => '');
  const list = tryParseJson(text);
  return Array.isArray(list) ? (list as Item[]) : [];
}
