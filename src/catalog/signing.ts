/** Resolves the signing settings, and applies them to the listing of a store. */
import { randomBytes } from 'node:crypto';
import { parsePrivateKey } from '../config/formats/signing-keys.ts';
import { hostFileNoteOf } from '../config/load/default-file.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { refused, usageError, WardenError } from '../errors.ts';
import { isIdPrefix } from '../format/ids.ts';
import { manifestKey, parseKey } from '../format/object-keys.ts';
import { createSigner, type Signer } from '../format/signatures.ts';
import type { Acceptance, Manifest } from '../format/types.ts';
import type { Logger } from '../telemetry/logger.ts';
import { toolName } from '../version.ts';
import type { FactContext } from './facts.ts';
import type { FoundCheck, FoundManifest, StoreScan } from './scan.ts';
import type { Anomaly, Trust } from './types.ts';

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
  const { trusted = [], hostFile, isForOtherStores } = settings?.signing ?? {};
  if (trusted.length === 0 && hostFile === undefined) return undefined;
  return { keys: new Set(trusted), except: except.filter(isIdPrefix), hostFile, isForOtherStores };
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

// Filters out everything that no trusted key has signed, before any other code uses the listing of a store. Otherwise
// anyone with write access to the store could control what a restore uses and what retention removes.
//
// Facts that can only make a backup less trusted count without a signature. They never cause an older backup to be
// chosen: see catalog/latest-checks.ts.

/**
 * Returns the SHA-256 digests of the objects that signed checks list.
 * @param scans the scans of all stores, with `signatures`, because a signature on one store counts for all
 */
export function signedObjects(scans: readonly StoreScan[], cluster: string, trust: Trust): ReadonlySet<string> {
  const lists = scans.flatMap((scan) =>
    scan.checks.flatMap(({ key, check }) =>
      check?.objects !== undefined && check.cluster === cluster ? [{ scan, key, objects: check.objects }] : [],
    ),
  );
  const signed = new Set(lists.filter(({ scan, key }) => isSigned(scan, key, trust)).flatMap(({ objects }) => objects));
  // After a key rotation, the new key has signed the lists of the old key.
  const older = lists.filter(({ scan, key }) => signed.has(scan.cacheable.get(key)!.digest));
  return new Set([...signed, ...older.flatMap(({ objects }) => objects)]);
}

function dependsOnStores({ hostFile }: Trust): boolean {
  return hostFile === 'unread' || hostFile === 'if-signed';
}

/** Such trust applies only beside a signed backup. If the trusted keys are unknown, the signers take their place. */
export function effectiveTrustOf(trust: Trust | undefined, scans: readonly StoreScan[]): Trust | undefined {
  if (trust === undefined || !dependsOnStores(trust)) return trust;
  const signers = scans.flatMap(({ manifests, checks, cacheable }) => {
    const lists = checks.filter(({ check }) => check?.objects !== undefined);
    const objects = [...lists, ...Array.from(manifests.values(), ({ info }) => info)];
    return objects.flatMap(({ key }) => cacheable.get(key)?.signer || []);
  });
  const keys = trust.hostFile === 'unread' ? new Set(signers) : trust.keys;
  return signers.some((signer) => keys.has(signer)) ? { ...trust, keys } : undefined;
}

function isSigned({ cacheable }: StoreScan, key: string, { keys }: Trust): boolean {
  const signer = cacheable.get(key)?.signer;
  return signer !== undefined && keys.has(signer);
}

export function trustedScans(
  scans: readonly StoreScan[],
  cluster: string,
  trust: Trust,
  accepted = signedObjects(scans, cluster, trust),
): StoreScan[] {
  const isAccepted = ({ cacheable }: StoreScan, key: string): boolean => {
    const digest = cacheable.get(key)?.digest;
    return digest !== undefined && accepted.has(digest);
  };
  return scans.map((scan) => {
    const anomalies: Anomaly[] = [];
    const isTrustedKey = (key: string): boolean => isSigned(scan, key, trust) || isAccepted(scan, key);
    const manifests = Array.from(scan.manifests, ([id, found]): [string, FoundManifest] => {
      const { info, status } = found;
      if (status === 'unreadable') return [id, findTrustedManifest(scan, id, isTrustedKey) ?? found];
      const isExcepted = trust.except.some((prefix) => id.startsWith(prefix));
      if (status !== 'present' || isTrustedKey(info.key)) return [id, found];
      const detail = found.manifest?.signature === undefined ? UNSIGNED_DETAIL : UNTRUSTED_DETAIL;
      anomalies.push({ store: scan.store, key: info.key, kind: 'not-signed', detail, modified: info.modified });
      return [id, isExcepted ? found : { info, status: 'unreadable', manifest: undefined }];
    });
    const isTrusted = (fact: FoundCheck): boolean =>
      (fact.check?.cluster === cluster && isSigned(scan, fact.key, trust)) || isAccepted(scan, fact.key);
    const checks = scan.checks.flatMap((fact): FoundCheck[] => {
      if (isTrusted(fact)) return [fact];
      return isCautious(fact) ? [{ ...fact, isUntrusted: true }] : [];
    });
    return {
      ...scan,
      manifests: new Map(manifests),
      checks,
      // Without its acceptances, a series that was restored or rebuilt would get no more backups.
      acceptances: trust.isForOtherStores === true ? scan.acceptances : signedAcceptances(scan, cluster, trust),
      anomalies: [...scan.anomalies, ...anomalies],
    };
  });
}

const UNSIGNED_DETAIL = 'it has no signature';
const UNTRUSTED_DETAIL = 'its signature is invalid, or the signing key is not in signing.trusted';

/** A second manifest with the ID of a signed backup must not make that backup unreadable. */
function findTrustedManifest({ cacheable }: StoreScan, id: string, isTrusted: (key: string) => boolean): FoundManifest | undefined {
  for (const [key, { info, value }] of cacheable) {
    const parsed = key.includes(id) ? parseKey(key) : undefined;
    // A manifest with a newer schema has no ID.
    if (parsed?.type !== 'manifest' || parsed.id !== id || !isTrusted(key) || !('id' in value)) continue;
    const manifest = value as Manifest;
    if (manifestKey(manifest.cluster, manifest.id, manifest.revision) === key) return { info, status: 'present', manifest };
  }
  return undefined;
}

/** Whether the fact can only make a backup less trusted, or keep it longer. */
function isCautious({ kind, check }: FoundCheck): boolean {
  if (kind === 'hold' || kind === 'suspect') return true;
  return kind === 'verify' ? check === undefined || check.outcome === 'failed' : kind === 'drill' && check?.outcome === 'failed';
}

function signedAcceptances(scan: StoreScan, cluster: string, trust: Trust): Acceptance[] {
  const listed = new Set<object>(scan.acceptances);
  const signed = new Set<object>();
  for (const [key, { value }] of scan.cacheable) if (listed.has(value) && isSigned(scan, key, trust)) signed.add(value);
  return scan.acceptances.filter((acceptance) => signed.has(acceptance) && acceptance.cluster === cluster);
}
