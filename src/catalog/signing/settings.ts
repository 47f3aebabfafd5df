/** Resolves the signing settings for all code that writes to or reads from stores. */
import { randomBytes } from 'node:crypto';
import { parsePrivateKey } from '../../config/formats/signing-keys.ts';
import { hostFileNoteOf } from '../../config/load/default-file.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { refused, usageError, WardenError } from '../../errors.ts';
import { isIdPrefix } from '../../format/ids.ts';
import { createSigner, type Signer } from '../../format/sshsig.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { toolName } from '../../version.ts';
import type { FactContext } from '../facts.ts';
import type { Trust } from '../types.ts';
import { dependsOnStores } from './trust.ts';

/** Without a configuration file, flags and environment variables apply to a cluster of any name. */
export function settingsOf(
  { clusters, watched, file, settingsFor }: Pick<Config, 'clusters' | 'watched' | 'file' | 'settingsFor'>,
  cluster: string,
): ClusterConfig | undefined {
  if (Object.hasOwn(clusters, cluster)) return clusters[cluster];
  return file === undefined ? (settingsFor?.(cluster) ?? Object.values(clusters)[0]) : watched && { ...watched, name: cluster };
}

/**
 * Returns undefined if no signing key is configured.
 * @throws WardenError `config-invalid` if the key cannot be read
 */
export function loadSigner(settings: Pick<ClusterConfig, 'signing'> | undefined): Signer | undefined {
  const key = settings?.signing.key;
  return key === undefined ? undefined : createSigner(parsePrivateKey(key.read()));
}

/** Returns undefined if signatures are not checked, or if only a listing can decide that. */
export function trustOf(settings: Pick<ClusterConfig, 'signing'> | undefined): Trust | undefined {
  const trust = trustForListingOf(settings);
  return trust === undefined || dependsOnStores(trust) ? undefined : trust;
}

/** @param except IDs or ID prefixes of backups that the user accepts without a signature. Other strings are ignored. */
export function trustForListingOf(settings: Pick<ClusterConfig, 'signing'> | undefined, except: readonly string[] = []): Trust | undefined {
  const { trusted = [], hostFile } = settings?.signing ?? {};
  if (trusted.length === 0 && hostFile === undefined) return undefined;
  return { keys: new Set(trusted), except: except.filter(isIdPrefix), hostFile };
}

/** Like {@link loadSigner}, but for objects that are also useful without a signature. */
export function loadSignerIfReadable(settings: Pick<ClusterConfig, 'signing'> | undefined, logger: Logger): Signer | undefined {
  try {
    return loadSigner(settings);
  } catch (error) {
    if (!(error instanceof WardenError)) throw error;
    logger.warn({ error }, 'storing the object unsigned, because the signing key cannot be read');
    return undefined;
  }
}

/** A fact may end up unsigned. It then counts only if it makes a backup less trusted. */
export function factContext({ config, now, signal, logger }: Omit<JobContext, 'progress'>, cluster: string): FactContext {
  const signer = loadSignerIfReadable(settingsOf(config, cluster), logger);
  return { tool: toolName, now: now(), random: randomBytes, signal, signer };
}

/**
 * Returns the context for facts that allow retention to remove backups.
 * @throws WardenError `refused` if no reader would trust the fact
 */
export function signedFactContext(context: JobContext, cluster: string): FactContext {
  const facts = factContext(context, cluster);
  const trust = trustOf(settingsOf(context.config, cluster));
  if (facts.signer !== undefined || trust === undefined) return facts;
  throw refused(
    'this command needs signing.key: an unsigned record would be ignored',
    `run the command on the host that takes the backups, or set signing.keyFile${hostFileNoteOf(trust)}`,
  );
}

/** @throws WardenError `usage` without a key; `refused` if no reader would trust its signatures */
export function loadTrustedSigner(settings: Pick<ClusterConfig, 'signing'> | undefined): Signer {
  const signer = loadSigner(settings);
  if (signer === undefined)
    throw usageError(
      'no signing key is configured',
      'set signing.keyFile, or --signing-key-file without a configuration file (docs/guides/encryption.md)',
    );
  const trust = trustOf(settings);
  if (trust?.keys.has(signer.publicKey) === false)
    throw refused(
      'signing.trusted does not contain the public key of signing.key, so the signature would not be trusted',
      `add this line to signing.trusted: ${signer.publicKey}${hostFileNoteOf(trust)}`,
    );
  return signer;
}
