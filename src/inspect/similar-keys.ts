/** Suggests keys for a mistyped key. Used only with a key index, because lookups are slow without one. */
import { editDistance } from '../util/suggestions.ts';
import { prefixRange } from './range.ts';
import { liveAt } from './revisions.ts';
import type { KeyDirectory } from './types.ts';

const MAX_COMPARED = 1000;
const MAX_SUGGESTIONS = 3;
/** The cost of a comparison grows with the product of the two lengths. */
const MAX_LENGTH = 200;

/** Users often omit the leading slash or the Kubernetes prefix. */
const PREFIXES = ['/', '/registry/', '/registry', '/kubernetes.io/', '/openshift.io/'] as const;

/** @returns existing keys, most similar first */
export async function findSimilarKeys(directory: KeyDirectory, key: Buffer, revision: bigint, signal: AbortSignal): Promise<Buffer[]> {
  for (const prefix of PREFIXES) {
    const candidate = Buffer.concat([Buffer.from(prefix), key]);
    const entry = await directory.find(candidate, signal);
    if (entry !== undefined && liveAt(entry, revision) !== undefined) return [candidate];
  }
  const text = key.toString();
  if (text.length > MAX_LENGTH) return [];
  const parentPrefix = key.subarray(0, key.lastIndexOf('/') + 1);
  const near: { readonly key: Buffer; readonly distance: number }[] = [];
  let count = 0;
  for await (const entry of directory.entries(prefixRange(parentPrefix), signal)) {
    count += 1;
    if (count > MAX_COMPARED) break;
    const other = entry.key.toString();
    if (other.length > MAX_LENGTH || liveAt(entry, revision) === undefined) continue;
    const distance = editDistance(text.slice(parentPrefix.length), other.slice(parentPrefix.length));
    if (distance <= Math.max(2, (text.length - parentPrefix.length) / 3)) near.push({ key: entry.key, distance });
  }
  return near
    .sort((a, b) => a.distance - b.distance)
    .slice(0, MAX_SUGGESTIONS)
    .map((one) => one.key);
}
