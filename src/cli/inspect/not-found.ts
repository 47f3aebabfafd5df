import { WardenError } from '../../errors.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { changeAt, liveAt } from '../../inspect/revisions.ts';
import { findSimilarKeys } from '../../inspect/similar-keys.ts';
import type { KeyEntry } from '../../inspect/types.ts';
import { command } from '../../util/quote.ts';
import type { InspectedSnapshot } from './shared.ts';

/** Builds the error for a key that does not exist at this revision. The hint reports what is known about the key. */
export async function notFound(
  { directory, snapshot, held, indexed }: InspectedSnapshot,
  key: Buffer,
  entry: KeyEntry | undefined,
  at: bigint,
  signal: AbortSignal,
): Promise<WardenError> {
  const name = displayKey(key);
  const change = entry && changeAt(entry, at);
  if (change !== undefined) {
    const before = change.main - 1n;
    const readable = before >= held.first && liveAt(entry!, before) !== undefined;
    return new WardenError('nothing-found', `${name} was deleted at revision ${change.main}`, {
      hint: readable
        ? `to see the last value, add --revision ${before}`
        : `an older backup may contain it: \`${command('etcd-warden', 'history', snapshot.backup?.id ?? 'latest', key.toString(), '--all')}\``,
    });
  }
  const first = entry?.revisions.find(({ tombstone }) => !tombstone);
  if (first !== undefined)
    return new WardenError('nothing-found', `${name} did not exist yet at revision ${at} of ${snapshot.name}`, {
      hint: `it was created at revision ${first.createRevision}`,
    });
  // Without an index, the search would re-read the entire file.
  const similar = indexed ? await findSimilarKeys(directory, key, at, signal) : [];
  return new WardenError('nothing-found', `${snapshot.name} has no key ${name}`, {
    hint:
      similar.length === 0
        ? 'list the keys with `etcd-warden keys latest`; Kubernetes keys start with /registry/, or with /kubernetes.io/ on OpenShift'
        : similar.every((one) => one.subarray(0, key.length).equals(key))
          ? `there are keys with this prefix: \`${command('etcd-warden', 'keys', snapshot.name, key.toString())}\` lists them`
          : `similar keys: ${similar.map(displayKey).join(', ')}`,
  });
}
