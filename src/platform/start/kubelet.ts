/** Reads whether a static pod could start, now and after a reboot. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { listNames, readText } from '../instances/files.ts';
import { readUnitFiles, withoutComments } from '../instances/unit-files.ts';
import { pushAll } from '../../util/values.ts';
import { runTool } from './tools.ts';
import type { KubeletFacts } from './types.ts';

/** In the order of their precedence. */
const SETTINGS = [
  '/etc/default/kubelet',
  '/etc/sysconfig/kubelet',
  ...['kubeadm-flags.env', 'instance-config.yaml', 'config.yaml'].map((name) => `/var/lib/kubelet/${name}`),
];

/**
 * Call this only on the host itself: a container has no socket of the runtime.
 * @param planned the texts that will replace files, by path
 */
export async function readKubeletFacts(
  signal: AbortSignal,
  planned: ReadonlyMap<string, string> = new Map(),
  root = '/',
): Promise<KubeletFacts> {
  const settings = await readSettings(planned, root);
  const { socket, imageSocket } = socketsIn(settings);
  const { stdout } = await runTool(['systemctl', 'is-enabled', 'kubelet'], signal);
  // The first line is a header.
  const hasSwap = ((await readText(join(root, 'proc/swaps'))) ?? '').trim().includes('\n');
  return {
    isDisabled: stdout.trim() === 'disabled',
    socket,
    imageSocket,
    deadRuntime: socket !== undefined && (await isDead(socket)) ? socket : undefined,
    deadImageService: imageSocket !== undefined && (await isDead(imageSocket)) ? imageSocket : undefined,
    refusesSwap: hasSwap && /\bKubeletConfiguration\b/.test(settings) && !/fail-?swap-?on\W+(?:false|f|0|no|off)\b/i.test(settings),
  };
}

type KubeletSockets = Pick<KubeletFacts, 'socket' | 'imageSocket'>;

export async function readKubeletSockets(root: string): Promise<KubeletSockets> {
  return socketsIn(await readSettings(new Map(), root));
}

function socketsIn(settings: string): KubeletSockets {
  const socketOf = (names: string): string | undefined =>
    new RegExp(`(?:${names})[\\s"'=:\\\\]+(?:unix://)?(/[^\\s"'\\\\]+)`).exec(settings)?.[1];
  const socket = socketOf('container-runtime-endpoint|containerRuntimeEndpoint');
  const imageSocket = socketOf('image-service-endpoint|imageServiceEndpoint');
  return { socket, imageSocket: imageSocket === socket ? undefined : imageSocket };
}

/** Returns the text of the kubelet's unit, of the files that it names, and of those that kubeadm writes. */
async function readSettings(planned: ReadonlyMap<string, string>, root: string): Promise<string> {
  const read = async (paths: readonly string[]): Promise<string[]> =>
    Promise.all(paths.map(async (path) => withoutComments(planned.get(path) ?? (await readText(join(root, path))) ?? '')));
  const unit = await readUnitFiles('kubelet.service', root);
  const environmentFiles = unit?.service.environmentFiles.map((path) => path.replace(/^-/, '')) ?? [];
  const text = [...(unit?.files.map((file) => file.text) ?? []), ...(await read([...environmentFiles, ...SETTINGS]))].join('\n');
  const named: string[] = [];
  for (const [, path = ''] of text.matchAll(/--config(?:-dir)?[= ]([^\s"']+)/g))
    pushAll(named, [path, ...(await listNames(join(root, path))).map((name) => join(path, name))]);
  return [text, ...(await read(named))].join('\n');
}

/** A Unix socket accepts or refuses at once. */
async function isDead(path: string): Promise<boolean> {
  const socket = connect(path);
  const error = await once(socket, 'connect').then(
    () => undefined,
    (thrown: NodeJS.ErrnoException) => thrown,
  );
  socket.destroy();
  return error?.code === 'ECONNREFUSED' || error?.code === 'ENOENT';
}
