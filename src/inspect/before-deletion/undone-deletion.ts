/** Recognizes a second run of `undelete`, which would go on to the deletion before the one that the first run undid. */
import { liveAt } from '../revisions.ts';
import type { KeyRange } from '../types.ts';
import type { DeletedKey } from './deleted-keys.ts';
import { type LastValuesRequest, readLastValues } from './last-values.ts';
import type { KeysWithHistory } from './past.ts';

export interface UndoneDeletion {
  readonly key: Buffer;
  readonly revision: bigint;
}

/** Finds a key without a lease that was deleted after this revision, and then came back with the same value. */
export async function findUndoneDeletion(
  { directory }: KeysWithHistory,
  range: KeyRange,
  after: bigint,
  signal: AbortSignal,
): Promise<UndoneDeletion | undefined> {
  for await (const entry of directory.entries(range, signal)) {
    const at = entry.revisions.findLastIndex(({ tombstone }) => tombstone);
    if (at < 1) continue;
    const [lost, deletion, back] = entry.revisions.slice(at - 1);
    if (back === undefined || deletion!.main <= after || lost!.lease !== 0n || lost!.valueBytes !== back.valueBytes) continue;
    // The next read may reuse the buffer.
    const value = Buffer.from(await directory.value(entry, lost!, signal));
    if (value.equals(await directory.value(entry, back, signal))) return { key: entry.key, revision: deletion!.main };
  }
  return undefined;
}

/** Finds the first of these keys that the running cluster has with the value from before its deletion. */
export async function findBackWithValue(keys: readonly DeletedKey[], request: LastValuesRequest): Promise<UndoneDeletion | undefined> {
  const { past, signal } = request;
  const { directory, held } = past.live;
  const values = await readLastValues(keys, request);
  try {
    for (const { key, put, by } of keys) {
      const present = await directory.find(key, signal);
      const back = present && liveAt(present, held.last);
      if (present === undefined || back?.valueBytes !== put.valueBytes) continue;
      const lost = (await values.find(key, signal))!;
      const value = await values.value(lost, lost.revisions[0]!, signal);
      if (value.equals(await directory.value(present, back, signal))) return { key, revision: by };
    }
    return undefined;
  } finally {
    await values.close();
  }
}
