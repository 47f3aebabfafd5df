/** Tells an operator who forgot sudo from a service that lacks a permission. Only the latter needs other owners or modes. */
import { isErrno } from './errno.ts';

export const SUDO_HINT = 'run the command with sudo';

export function isDenied(error: unknown): boolean {
  return isErrno(error, 'EACCES', 'EPERM');
}

/** False for root, in our systemd units, which have a state directory, and in pods. */
export function canUseSudo(env: NodeJS.ProcessEnv = process.env, uid = process.geteuid?.() ?? 0): boolean {
  const isService = env['STATE_DIRECTORY'] !== undefined || env['KUBERNETES_SERVICE_HOST'] !== undefined;
  return uid !== 0 && !isService;
}

/** Returns the hint for a file that cannot be read, if sudo helps. */
export function sudoHintFor(error: unknown): string | undefined {
  return isDenied(error) && canUseSudo() ? SUDO_HINT : undefined;
}
