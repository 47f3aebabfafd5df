/** Tests the permissions of a path, and explains a denial. */
import { access, constants, open } from 'node:fs/promises';
import { isImageInPod, isStandaloneContainer, ROOTLESS_NOTE } from './container.ts';
import { isErrno } from './errno.ts';
import { command } from './quote.ts';
import { succeeds } from './waiting.ts';

// Tells an operator who forgot sudo from a service that lacks a permission. Only the latter needs other owners or modes.

export const SUDO_HINT = 'run the command with sudo';

/** A mounted key or directory may be etcd's own, and etcd would lose its access. */
const SHARED_FILE_NOTE = 'If etcd or another service uses it too, keep its owner, and mount a copy';

export function isDenied(error: unknown): boolean {
  return isErrno(error, 'EACCES', 'EPERM');
}

/** False for root, in our systemd units, which have a state directory, and in containers. */
export function canUseSudo(env: NodeJS.ProcessEnv = process.env, uid = process.geteuid?.() ?? 0): boolean {
  const isService = env['STATE_DIRECTORY'] !== undefined || env['KUBERNETES_SERVICE_HOST'] !== undefined;
  return uid !== 0 && !isService && !isStandaloneContainer(env);
}

/** Says how to get access to a file. Returns undefined for root, a service and a pod. */
export function permissionHint(env: NodeJS.ProcessEnv = process.env, uid = process.geteuid?.() ?? 0): string | undefined {
  if (uid !== 0 && isStandaloneContainer(env))
    return `this container runs as UID ${uid}: on the host, \`${command('chown', String(uid))}\` what is mounted there, or set \`user:\` (--user) to its owner. ${ROOTLESS_NOTE}. ${SHARED_FILE_NOTE}`;
  return canUseSudo(env, uid) ? SUDO_HINT : undefined;
}

/** Returns {@link permissionHint} if the error is a denied access. */
export function permissionHintFor(error: unknown): string | undefined {
  return isDenied(error) ? permissionHint() : undefined;
}

/** Says how to hide a file from other users. A container that does not own the file would lose its access too. */
export function howToMakePrivate(path: string, env: NodeJS.ProcessEnv, uid = process.geteuid?.() ?? 0): string {
  if (isImageInPod(env)) return 'set `defaultMode: 0440` on its volume, if the pod runs as root or has an `fsGroup`';
  if (!isStandaloneContainer(env)) return `run \`${command('chmod', '600', path)}\``;
  // A restore runs as root, but shares its files with the daemon.
  const owner = uid === 0 ? 'DAEMON_UID' : String(uid);
  return `on the host, run \`${command('chown', owner)}\` and \`chmod 600\` on the file that is mounted there. ${ROOTLESS_NOTE}. ${SHARED_FILE_NOTE}`;
}

// Tests the permissions of a path, also for a service that passes closed directories with CAP_DAC_READ_SEARCH.

/** @throws the error of access(2) */
export async function requireAccess(path: string, mode: number): Promise<void> {
  try {
    await access(path, mode);
  } catch (error) {
    if (!isErrno(error, 'EACCES')) throw error;
    // Unlike open(2), access(2) ignores capabilities. The descriptor leads it past the parents.
    const handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const isAllowed = await succeeds(access(`/proc/self/fd/${handle.fd}`, mode));
    await handle.close();
    if (!isAllowed) throw error;
  }
}
