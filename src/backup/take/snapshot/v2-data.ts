/** A snapshot contains only the v3 data. Up to etcd 3.5, clients such as older Patroni and flannel can use the v2 store instead. */
import { createScratch } from '../../../archive/scratch.ts';
import { hasOnlyV2Directories, probeV2Api, type V2Api } from '../../../etcd/client/http-json.ts';
import { statusesOf } from '../../../etcd/cluster/cluster-view.ts';
import { ownKeys } from '../../../etcd/kv/own-keys.ts';
import { keyOf } from '../../../mvcc/key-value.ts';
import { openRecords } from '../../../mvcc/records.ts';
import { liveRecords } from '../../../mvcc/state.ts';
import { count } from '../../../util/words.ts';
import type { SnapshotRun } from '../backup-run.ts';
import type { AttemptResult } from './attempt.ts';

export interface V2Data extends V2Api {
  /** A member that serves the data. */
  readonly endpoint: string;
}

/** etcd-warden keeps a few keys for each cluster name and host. A database with more has keys of clients, and needs no search. */
const MAX_OWN_KEYS = 1000;

/** Queries all members, because each has its own `--enable-v2` flag. */
export async function warnOfV2Data({ access, view, warn }: SnapshotRun, signal: AbortSignal): Promise<V2Data | undefined> {
  const old = statusesOf(view).filter(({ version }) => /^3\.[0-5]\./.test(version));
  const probes = old.map(async ({ endpoint }) => {
    const api = await probeV2Api(access, endpoint, signal).catch(() => undefined);
    return api && { ...api, endpoint };
  });
  const data = (await Promise.all(probes)).find((each) => each !== undefined && each.entries !== 0);
  if (data === undefined) return undefined;
  warn(
    'v2-data-not-backed-up',
    data.entries === undefined
      ? 'the v2 API is enabled and its keys cannot be listed; the backup contains no data of the v2 store'
      : `the v2 store has ${count(data.entries, 'top-level entry', 'top-level entries')}; the backup contains none of that data`,
  );
  return data;
}

/**
 * Beside v3 data, v2 keys are often leftovers of a migration. Without v3 data, they are all that the cluster has.
 * @param directory for temporary files
 */
export async function warnIfOnlyV2Data(
  { access, cluster, warn }: SnapshotRun,
  { endpoint }: V2Data,
  { db, head, scanResult }: AttemptResult,
  directory: string,
  signal: AbortSignal,
): Promise<void> {
  if ('failure' in scanResult || scanResult.keyCount > MAX_OWN_KEYS) return;
  const isOwn = ownKeys(cluster.keyPrefix);
  const scratch = createScratch(directory, { encrypted: true });
  for await (const batch of liveRecords(await openRecords(db, signal), head, head.revision, { scratch, signal }))
    if (batch.some(({ value }) => !isOwn(keyOf(value)))) return;
  if (await hasOnlyV2Directories(access, endpoint, signal)) return;
  warn(
    'only-v2-data',
    "the backup has none of the clients' data, because they use only the v2 API: move them to the v3 API, or delete v2 keys that are no longer used. Until then, save the output of `curl ENDPOINT/v2/keys?recursive=true`",
  );
}
