/** Reads whether a static pod could start, now and after a reboot. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { readText } from '../instances/files.ts';
import { runTool } from './tools.ts';
import type { KubeletFacts } from './types.ts';

/** In the order of their precedence. */
const SETTINGS = ['kubeadm-flags.env', 'instance-config.yaml', 'config.yaml'].map((name) => `/var/lib/kubelet/${name}`);

/** Call this only on the host itself: a container has no socket of the runtime. */
export async function readKubeletFacts(signal: AbortSignal): Promise<KubeletFacts> {
  const settings = await Promise.all(SETTINGS.map(readText));
  const path = /(?:container-runtime-endpoint|containerRuntimeEndpoint)\W+?unix:\/\/([^\s"']+)/.exec(settings.join('\n'))?.[1];
  const { stdout } = await runTool(['systemctl', 'is-enabled', 'kubelet'], signal);
  return { isDisabled: stdout.trim() === 'disabled', deadRuntime: path !== undefined && (await isDead(path)) ? path : undefined };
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
