/**
 * Only root can read the API server's encryption configuration, so the service gets a copy as a systemd credential. The
 * credential is named after the path: if the API server moves to another file, the old copy does not pass for it.
 */
import { join } from 'node:path';
import type { Environment } from '../config/load/given-values.ts';
import { readText } from './instances/files.ts';
import { sandboxOf } from './sandbox.ts';

export const KEYS_CREDENTIAL_PREFIX = 'encryption-config';
/** systemd delivers this text if the file is gone. Without a default, it would not start the service. */
export const MISSING_FILE = 'missing';
/** The name of a credential is a file name, which has at most 255 bytes. */
const MAX_PATH_LENGTH = 200;

export function keysCredentialOf(path: string): string {
  return KEYS_CREDENTIAL_PREFIX + path.replaceAll(/[^\w.-]/g, '_').slice(-MAX_PATH_LENGTH);
}

/** @returns undefined if this process has no copy of the file */
export async function readKeysCredential(path: string, env: Environment = process.env): Promise<string | undefined> {
  const directory = env['CREDENTIALS_DIRECTORY'] ?? '';
  if (directory === '') return undefined;
  const text = await readText(join(directory, keysCredentialOf(path)));
  return text === MISSING_FILE ? undefined : text;
}

/**
 * Adds to a problem how the service or the pod gets access to the encryption configuration.
 * @param path on the host. Undefined if it is unknown
 */
export function withKeysAdvice(problem: string, path: string | undefined, env: Environment = process.env): string {
  const sandbox = sandboxOf(env);
  if (sandbox === undefined) return problem;
  const file = path ?? "the file in the API server's --encryption-provider-config";
  if (sandbox === 'pod')
    return `${problem}; in the Helm chart, set controlPlane.encryptionConfig to its path on the control-plane nodes: ${file}`;
  if (path === undefined) return `${problem}; set kubernetes.encryptionConfig to ${file}`;
  const name = keysCredentialOf(path);
  return `${problem}; if the file exists, add \`LoadCredential=${name}:${path}\` and \`SetCredential=${name}:${MISSING_FILE}\` to the service, and restart it (docs/reference/systemd.md#drop-ins)`;
}
