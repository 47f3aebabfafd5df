/** Checks that this host has the images of its static pods, and pulls the missing ones. */
import { basename } from 'node:path';
import type { JobContext } from '../../context.ts';
import { refused } from '../../errors.ts';
import { fetchImageStatus, fetchSandboxImage, pullImage } from '../cri.ts';
import { isSameFile } from '../instances/files.ts';
import { readUnitCommand } from '../instances/units.ts';
import { givenSettings, settingOf } from '../settings.ts';
import { runTool } from './tools.ts';
import type { KubeletFacts } from './types.ts';

type Context = Pick<JobContext, 'signal' | 'progress'>;

/**
 * @returns warnings about what could not be checked
 * @throws WardenError `refused`
 */
export async function ensureImages(
  { socket, imageSocket }: Pick<KubeletFacts, 'socket' | 'imageSocket'>,
  images: readonly string[],
  context: Context,
): Promise<string[]> {
  if (socket === undefined) return ["no image was checked, because the kubelet's settings name no container runtime"];
  return [...(await pullSandbox(socket, context)), ...(await pullMissing(imageSocket ?? socket, images, context))];
}

/** The runtime pulls this image itself, without the kubelet's image service. */
async function pullSandbox(socket: string, context: Context): Promise<string[]> {
  const image = await findSandboxImage(socket, context.signal);
  if (image !== undefined) return pullMissing(socket, [image], context);
  return [`the runtime at ${socket} does not name its sandbox (pause) image: make sure that this host has it, or can pull it`];
}

async function pullMissing(socket: string, images: readonly string[], { signal, progress }: Context): Promise<string[]> {
  for (const [index, image] of images.entries()) {
    const status = await fetchImageStatus(socket, image, signal);
    if (status.kind === 'present') continue;
    // A runtime that does not respond is no evidence of a missing image.
    if (status.kind === 'unknown')
      return [`cannot check at ${socket} that this host has ${images.slice(index).join(', ')}: ${status.reason}`];
    progress({ step: 'look', message: `pulling ${image}` });
    const failure = await pullImage(socket, image, signal);
    if (failure !== undefined)
      throw refused(
        `this host lacks the image ${image}, and cannot pull it: ${failure}`,
        'give the container runtime access to the registry, or import the image, such as with `ctr -n k8s.io images import FILE`. Then run the same command',
      );
  }
  return [];
}

/** @returns undefined if it is unknown */
export async function findSandboxImage(socket: string, signal: AbortSignal, root = '/'): Promise<string | undefined> {
  return (await fetchSandboxImage(socket, signal)) ?? readContainerdSandbox(socket, signal, root);
}

/** Only containerd itself knows its defaults, its imported files, and how it migrates an older configuration. */
async function readContainerdSandbox(socket: string, signal: AbortSignal, root: string): Promise<string | undefined> {
  const argv = await readUnitCommand('containerd.service', root);
  const binary = argv.find((arg) => basename(arg) === 'containerd' && !arg.startsWith('-')) ?? 'containerd';
  const used = { settings: givenSettings(argv, []) };
  const file = settingOf(used, 'config') ?? settingOf(used, 'c');
  const { stdout } = await runTool([binary, ...(file === undefined ? [] : ['--config', file]), 'config', 'dump'], signal);
  // The kubelet may use another runtime than this containerd.
  const dumped = Array.from(stdout.matchAll(/^\s*address = ['"](\/.*)['"]$/gm), ([, address = '']) => address);
  const given = settingOf(used, 'address') ?? settingOf(used, 'a');
  const isSame = await Promise.all((given === undefined ? dumped : [given]).map((address) => isSameFile('/', address, socket)));
  if (!isSame.includes(true)) return undefined;
  return /^\s*sandbox = ['"](.+)['"]$/m.exec(stdout)?.[1];
}
