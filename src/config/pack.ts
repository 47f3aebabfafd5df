/**
 * Serializes the configuration as JSON for the IPC channel to a child process. The result contains the secrets, because
 * the child has neither the environment nor the credentials of the daemon. Never write it to a file or a command line.
 */
import { asError, WardenError } from '../errors.ts';
import type { Config, Secret } from './types.ts';

/** A packed secret is an object with only this key, which no option uses. */
const MARK = '$secret';

type Packed = Pick<Secret, 'origin' | 'file'> & ({ readonly value: string } | { readonly failure: string });

export function packConfig(config: Config): string {
  return JSON.stringify(config, (_key, value: unknown) => (isSecret(value) ? { [MARK]: packed(value) } : value));
}

function packed(secret: Secret): Packed {
  const { origin, file } = secret;
  try {
    return { origin, file, value: secret.read() };
  } catch (error) {
    // The error is thrown where the secret is used, so that one lost key does not stop backups to other stores.
    return { origin, file, failure: asError(error).message };
  }
}

export function unpackConfig(packed: string): Config {
  return JSON.parse(packed, (_key, value: unknown) => {
    const secret = (value as Record<string, Packed> | null)?.[MARK];
    return typeof value === 'object' && secret !== undefined ? unpackedSecret(secret) : value;
  }) as Config;
}

/** A closure keeps the value out of logs and JSON. */
function unpackedSecret(secret: Packed): Secret {
  const { origin, file } = secret;
  return {
    origin,
    file,
    read() {
      if ('failure' in secret) throw new WardenError('config-invalid', secret.failure);
      return secret.value;
    },
  };
}

function isSecret(value: unknown): value is Secret {
  return typeof value === 'object' && value !== null && 'read' in value && typeof value.read === 'function';
}
