/** Says whether this process runs with a limited view of its host, and which files that view lacks. */
import type { Environment } from '../config/load/given-values.ts';

export type Sandbox = 'service' | 'pod';

/** systemd gives every unit an invocation ID, and ours a state directory. A shell can have either alone. */
export function sandboxOf(env: Environment = process.env): Sandbox | undefined {
  const isSet = (name: string): boolean => (env[name] ?? '') !== '';
  if (isSet('KUBERNETES_SERVICE_HOST')) return 'pod';
  return isSet('INVOCATION_ID') && isSet('STATE_DIRECTORY') ? 'service' : undefined;
}

/** The units hide home directories (ProtectHome=). */
export function isInHome(path: string): boolean {
  return /^\/(home|root|run\/user)(\/|$)/.test(path);
}

/** The units have their own /tmp and /var/tmp (PrivateTmp=). */
export function isTemporary(path: string): boolean {
  return /^(\/var)?\/tmp(\/|$)/.test(path);
}

export function isWholeTmp(directory: string): boolean {
  return directory === '/tmp' || directory === '/var/tmp';
}

export function isHiddenFromService(path: string): boolean {
  return isInHome(path) || isTemporary(path);
}

/** A pod sees only the files that are mounted into it. */
export function mayBeHiddenIn(sandbox: Sandbox | undefined, path: string): boolean {
  return sandbox === 'pod' || (sandbox === 'service' && isHiddenFromService(path));
}
