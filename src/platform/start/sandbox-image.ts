/** Finds the image that the container runtime starts for every pod. */
import { basename } from 'node:path';
import { fetchSandboxImage } from '../cri.ts';
import { isSameFile } from '../instances/files.ts';
import { readUnitCommand } from '../instances/units.ts';
import { givenSettings, settingOf } from '../settings.ts';
import { runTool } from './tools.ts';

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
