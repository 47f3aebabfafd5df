/**
 * Filters out everything that no trusted key has signed, before any other code uses the listing of a store. Otherwise
 * anyone with write access to the store could control what a restore uses and what retention removes.
 *
 * Facts that can only make a backup less trusted count without a signature. They never cause an older backup to be
 * chosen: see unsigned-marks.ts.
 */
import { manifestKey, parseKey } from '../../format/object-keys.ts';
import type { Acceptance, Manifest } from '../../format/types.ts';
import type { FoundCheck, FoundManifest, StoreScan } from '../scan.ts';
import type { Anomaly, Trust } from '../types.ts';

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

export function dependsOnStores({ hostFile }: Trust): boolean {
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
      acceptances: signedAcceptances(scan, cluster, trust),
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
