/** Scans a snapshot by walking all records in key order. This is slower for most files, but also handles revisions beyond 2^53. */
import type { Bolt } from '../../boltdb/bolt.ts';
import { checkContinuity } from '../continuity.ts';
import { hashKv } from '../hash-kv.ts';
import type { Head } from '../head.ts';
import { keyOf } from '../key-value.ts';
import { isKubernetesKey } from '../kubernetes.ts';
import { openRecords } from '../records.ts';
import type { RecordSource } from '../record-source.ts';
import { countKeys } from '../state.ts';
import type { DigestOptions } from '../survivors.ts';
import type { IntegrityScanResult } from './types.ts';

/** @throws WardenError `not-etcd`, `history-broken`, `bolt-damaged` */
export async function scanByTreeWalk(
  db: Bolt,
  head: Head,
  options: DigestOptions & { readonly signal: AbortSignal },
): Promise<IntegrityScanResult> {
  const source = await openRecords(db, options.signal);
  const recordCount = await checkContinuity(source, head.compactRevision, options);
  const { revision, compactionFinished } = head;
  const kubernetes = await hasKubernetesKeys(source, options.signal);
  return {
    head,
    recordCount,
    keyCount: await countKeys(source, head, revision, options),
    kubernetes,
    encryptedAtRest: kubernetes,
    hashKv: (compacted, signal) =>
      hashKv(source, {
        ...options,
        revision: compacted > revision ? compacted : revision,
        compactRevision: compacted,
        compactionFinished,
        signal,
      }),
  };
}

async function hasKubernetesKeys(source: RecordSource, signal: AbortSignal): Promise<boolean> {
  for await (const batch of source.records({ signal }))
    for (const { value } of batch) {
      const key = keyOf(value);
      if (isKubernetesKey(key, 0, key.length)) return true;
    }
  return false;
}
