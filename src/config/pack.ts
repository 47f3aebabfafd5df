/**
 * Serializes the configuration as JSON for the IPC channel to a child process. The result contains the secrets, because
 * the child has neither the environment nor the pipes of the daemon. Never write it to a file or a command line.
 *
 * The child re-reads a secret file for each use, as the daemon does, because a job may outlive a rotation.
 */
import { asError, WardenError } from '../errors.ts';
import * as validators from './formats/secret-validators.ts';
import { realFiles } from './load/file-access.ts';
import { secretAt } from './load/secret.ts';
import type { Config, Secret } from './types.ts';
import type { SecretSource } from './values.ts';

/** A packed secret is an object with only this key, which no option uses. */
const MARK = '$secret';

/** A failure is thrown where the secret is used, so that one lost key does not stop backups to other stores. */
type Content = { readonly value: string } | { readonly failure: string };

interface PackedSource extends Omit<SecretSource, 'validate'> {
  readonly validatorName: string | undefined;
}

interface PackedSecret extends Pick<Secret, 'origin' | 'file'> {
  readonly content: Content;
  readonly source: PackedSource | undefined;
}

export function packConfig(config: Config): string {
  return JSON.stringify(config, (_key, value: unknown) => (isSecret(value) ? { [MARK]: packSecret(value) } : value));
}

function packSecret(secret: Secret): PackedSecret {
  const { origin, file, source } = secret;
  return { origin, file, content: readContent(secret), source: source && packSource(source) };
}

function packSource({ validate, ...source }: SecretSource): PackedSource {
  const validatorName = Object.entries(validators).find(([, validator]) => validator === validate)?.[0];
  return { ...source, validatorName };
}

export function unpackConfig(packed: string): Config {
  return JSON.parse(packed, (_key, value: unknown) => {
    const secret = (value as Record<string, PackedSecret> | null)?.[MARK];
    return typeof value === 'object' && secret !== undefined ? unpackSecret(secret) : value;
  }) as Config;
}

/** A closure keeps the value out of logs and JSON. */
function unpackSecret({ origin, file, content, source: packedSource }: PackedSecret): Secret {
  const source = packedSource && unpackSource(packedSource);
  let latest = content;
  return {
    origin,
    file,
    source,
    read() {
      // During a rotation, the file may be missing or half written. The last valid content then stays in use.
      const current = source && rereadFile(source, origin);
      if (current !== undefined && 'value' in current) latest = current;
      if ('failure' in latest) throw new WardenError('config-invalid', latest.failure);
      return latest.value;
    },
  };
}

function unpackSource({ validatorName, ...source }: PackedSource): SecretSource {
  const validate = Object.entries(validators).find(([name]) => name === validatorName)?.[1];
  return { ...source, validate };
}

/** Skips a named pipe, which the daemon has drained: opening it again would block. */
function rereadFile(source: SecretSource, origin: string): Content | undefined {
  if (realFiles.stat(source.path)?.kind !== 'file') return undefined;
  return readContent(secretAt(source, origin, realFiles));
}

function readContent(secret: Secret): Content {
  try {
    return { value: secret.read() };
  } catch (error) {
    return { failure: asError(error).message };
  }
}

function isSecret(value: unknown): value is Secret {
  return typeof value === 'object' && value !== null && 'read' in value && typeof value.read === 'function';
}
