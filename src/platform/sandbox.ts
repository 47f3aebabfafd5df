/** Says whether this process runs with a limited view of its host, and how an operator widens that view for a file. */
import type { Environment } from '../config/load/given-values.ts';

export type Sandbox = 'service' | 'pod';

/** Our systemd units have a state directory. */
export function sandboxOf(env: Environment = process.env): Sandbox | undefined {
  if ((env['KUBERNETES_SERVICE_HOST'] ?? '') !== '') return 'pod';
  return (env['STATE_DIRECTORY'] ?? '') === '' ? undefined : 'service';
}

/** The units hide home directories (ProtectHome=). */
export function isInHome(path: string): boolean {
  return /^\/(home|root|run\/user)(\/|$)/.test(path);
}

/** The units have their own /tmp and /var/tmp (PrivateTmp=). */
export function isTemporary(path: string): boolean {
  return /^(\/var)?\/tmp(\/|$)/.test(path);
}

export function isHiddenFromService(path: string): boolean {
  return isInHome(path) || isTemporary(path);
}
