/** A client that overwrites a few keys, so that history alone fills the database. */
import { setTimeout as delay } from 'node:timers/promises';
import { retryDuringElections } from './election-retry.ts';
import type { Member } from './member.ts';
import { encode } from './protobuf.ts';

const KEYS = 4;
const VALUE = Buffer.alloc(40_000, 'x');
/** etcd updates its sizes at each commit. */
const COMMIT_MS = 120;

/** Writes until the member has this many bytes in use, and only a little more. @throws if etcd refuses a write */
export async function churnUntil(member: Member, inUseBytes: number, keyOf = (write: number) => `/churn/${write % KEYS}`): Promise<void> {
  for (let write = 0; ; await delay(COMMIT_MS)) {
    const missingBytes = inUseBytes - (await member.status()).dbSizeInUse;
    if (missingBytes <= 0) return;
    const end = write + Math.ceil(missingBytes / VALUE.length / 3);
    for (; write < end; write++) {
      const put = encode([1, keyOf(write)], [2, VALUE]);
      await retryDuringElections(() => member.rpc.call('etcdserverpb.KV/Put', put));
    }
  }
}
