/** Checks control plane files against the cluster's data: with a different CA or key, all nodes and tokens would be rejected. */
import { createPublicKey, type KeyObject, verify, X509Certificate } from 'node:crypto';
import { orUndefined, tryParseJson } from '../util/values.ts';

const PEM = /-----BEGIN ([A-Z0-9 ]+)-----[^-]+-----END \1-----/g;

/**
 * During a CA rotation, both sides can have several CAs.
 * @returns undefined if either side has no CA
 */
export function sharesCa(stored: string, published: string): boolean | undefined {
  const [own, known] = [stored, published].map(caKeysIn);
  if (own!.size === 0 || known!.size === 0) return undefined;
  return [...own!].some((key) => known!.has(key));
}

/** Identifies CAs by public key, because a renewed CA that keeps its key accepts the same certificates. */
function caKeysIn(text: string): ReadonlySet<string> {
  const keys = blocksOf(text).flatMap((pem) => {
    // A damaged block proves nothing, so it is skipped.
    const certificate = orUndefined(() => new X509Certificate(pem));
    return certificate === undefined ? [] : certificate.publicKey.export({ type: 'spki', format: 'der' }).toString('base64');
  });
  return new Set(keys);
}

export function publicKeysIn(text: string): KeyObject[] {
  return blocksOf(text).flatMap((pem) => orUndefined(() => createPublicKey(pem)) ?? []);
}

/** @returns undefined if the token does not have the format of a service account token */
export function isSignedBy(token: string, keys: readonly KeyObject[]): boolean | undefined {
  const [header = '', payload = '', signature = ''] = token.trim().split('.');
  const { alg } = Object(tryParseJson(Buffer.from(header, 'base64url').toString())) as { alg?: unknown };
  const [, kind, bits] = /^(RS|ES)(256|384|512)$/.exec(String(alg)) ?? [];
  if (kind === undefined) return undefined;
  const [signed, bytes] = [Buffer.from(`${header}.${payload}`), Buffer.from(signature, 'base64url')];
  const type = kind === 'RS' ? 'rsa' : 'ec';
  return keys
    .filter((key) => key.asymmetricKeyType === type)
    .some((key) => orUndefined(() => verify(`sha${bits}`, signed, { key, dsaEncoding: 'ieee-p1363' }, bytes)) === true);
}

function blocksOf(text: string): string[] {
  return [...text.matchAll(PEM)].map(([block]) => block);
}
