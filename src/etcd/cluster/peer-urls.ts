/**
 * Parses peer URLs in the form that etcd's NewURLs accepts. They are never resolved or rewritten, because etcd derives
 * IDs from their bytes.
 */
import { WardenError } from '../../errors.ts';
import { isLoopback, parseEndpoint } from '../transport/endpoint.ts';
import { orUndefined } from '../../util/values.ts';

/**
 * @param text comma-separated URLs
 * @throws WardenError `usage`
 */
export function parsePeerUrls(text: string, member: string): readonly string[] {
  return text
    .split(/[\s,]+/)
    .filter((url, _, all) => url !== '' || all.length === 1)
    .map((url) => parsePeerUrl(url, member))
    .toSorted(byBytes);
}

/** @throws WardenError `usage` */
export function parsePeerUrl(text: string, member: string): string {
  const url = text.trim();
  const match = /^(https?)(:\/\/(?:\[[0-9a-fA-F:.%]+\]|[\w.-]+):(\d{1,5}))$/i.exec(url);
  // Go rewrites only the scheme.
  if (match !== null && Number(match[3]) > 0 && Number(match[3]) < 65_536) return match[1]!.toLowerCase() + match[2]!;
  const bare = /^https?:\/\/[0-9a-f]*(:[0-9a-f]*){2,}$/i.test(url);
  throw new WardenError('usage', `${JSON.stringify(url)} is not a valid peer URL for member ${member}`, {
    hint: bare
      ? 'write an IPv6 address in brackets: https://[2001:db8::1]:2380'
      : 'a peer URL has a scheme, a host and a port, and no path: https://10.0.0.1:2380',
  });
}

export function byBytes(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

/** Whether these peer URLs are reachable only from the same host, like etcd's default `http://localhost:2380`. */
export function areLocal(peerUrls: readonly string[]): boolean {
  return peerUrls.length > 0 && peerUrls.every(isLocal);
}

function isLocal(url: string): boolean {
  if (/^unixs?:/i.test(url)) return true;
  return orUndefined(() => isLoopback(parseEndpoint(url, false))) ?? false;
}
