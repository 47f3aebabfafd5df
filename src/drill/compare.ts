/**
 * Compares the responses of the scratch etcd with the restore record and the backup. Only an actual mismatch is
 * `verification-failed`. Messages contain no keys or values, because they end up in logs and stores.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { withFile } from '../archive/file-access.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import { FailoverClient } from '../etcd/kv/failover-client.ts';
import { readKey, writeKey } from '../etcd/kv/single-key.ts';
import { DELETE, RANGE_PAGE } from '../etcd/transport/codecs.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import type { RestoreRecord } from '../format/restore-record.ts';
import type { KeyValue } from '../mvcc/key-value.ts';
import { readStoredMembers } from '../mvcc/members.ts';
import { scanDatabaseFile } from '../restore/build/database/measure.ts';
import { encodeWal, WAL_FILE_BYTES, WAL_FILE_NAME } from '../restore/build/directory/raft-files.ts';
import type { EtcdMinor, NewCluster, RestoreContext } from '../restore/build/types.ts';
import { checkRestored } from '../restore/check/check.ts';

/** These timeouts are generous, because the scratch etcd runs at the lowest priority. The drill timeout cancels slow calls. */
const READY_TIMEOUT_MS = 10 * 60_000;
const HASH_TIMEOUT_MS = 60 * 60_000;
/** A value is at most 1.5 MiB, unless etcd is configured differently. */
const MAX_REPLY_BYTES = 256 * 2 ** 20;
/** etcd interprets this as "from the first key" and "to the last key". */
const NUL = Buffer.alloc(1);

export class Comparison {
  readonly #access: ClusterAccess;
  readonly #record: RestoreRecord;
  readonly #keys: FailoverClient;
  readonly #context: Pick<RestoreContext, 'signal' | 'progress'>;

  constructor(access: ClusterAccess, record: RestoreRecord, context: Pick<RestoreContext, 'signal' | 'progress'>) {
    this.#access = access;
    this.#record = record;
    this.#context = context;
    this.#keys = new FailoverClient(access, { maxReplyBytes: MAX_REPLY_BYTES });
  }

  close(): void {
    this.#keys.close();
  }

  /**
   * Like `restore --check`, compares IDs, members, alarms, revision, compact revision and HashKV.
   * @returns the etcd version
   * @throws WardenError `verification-failed`, `timeout`; `unproved` if the hash of this etcd release proves nothing
   */
  async compareRecord(): Promise<string> {
    const { signal, progress } = this.#context;
    const timeouts = { timeoutMs: READY_TIMEOUT_MS, hashTimeoutMs: HASH_TIMEOUT_MS };
    const { outcome, reasons, members } = await checkRestored({
      compareRecord: this.#record,
      access: this.#access,
      signal,
      progress,
      ...timeouts,
    });
    const why = reasons.join('; ');
    if (outcome === 'differs') throw mismatchError(why);
    if (outcome === 'waiting') throw new WardenError('timeout', `the scratch etcd did not respond in time: ${why}`);
    if (outcome !== 'restored')
      throw new WardenError('unproved', `cannot compare the data in the scratch etcd: ${why}`, {
        hint: 'use a different etcd release for the drill: set drill.etcd (--drill-etcd)',
      });
    return members[0]?.version ?? '';
  }

  /** Counts the keys at the restored revision. */
  async compareKeyCount(): Promise<number> {
    const { revision, keyCount } = this.#record;
    const reply = await this.#keys.run('counting the keys', this.#context.signal, ({ call }) =>
      call(RANGE_PAGE, { key: NUL, rangeEnd: NUL, countOnly: true, revision: BigInt(revision) }),
    );
    const count = Number(reply.count);
    if (count !== keyCount)
      throw mismatchError(`etcd counts ${count} keys at revision ${revision}, but the restore record has ${keyCount}`);
    return count;
  }

  /**
   * Compares one record from the backup with the key's value in etcd at the restored revision. If the key was modified
   * later, compares the value at the record's own revision instead.
   * @returns false if that revision is compacted, or the restore omitted it
   */
  async compareValue(expected: KeyValue): Promise<boolean> {
    const { revision, compactRevision, raisedFrom } = this.#record;
    const at = expected.modRevision;
    let found = await this.#get(expected.key, BigInt(revision));
    if (found === undefined || found.modRevision > at) {
      if (raisedFrom !== undefined || at < BigInt(compactRevision)) return false;
      found = await this.#get(expected.key, at);
    }
    if (found === undefined) throw mismatchError(`etcd is missing the change at revision ${at}`);
    const same =
      found.modRevision === at &&
      found.createRevision === expected.createRevision &&
      found.version === expected.version &&
      found.lease === expected.lease &&
      found.value.equals(expected.value);
    if (!same) throw mismatchError(`etcd and the backup have different data for the key that was changed at revision ${at}`);
    return true;
  }

  async checkWrite(): Promise<void> {
    const name = `etcd-warden/drill/${randomUUID()}`;
    const key = Buffer.from(name);
    await this.#keys.run('writing a key', this.#context.signal, (attempt) => writeKey(attempt, name, name));
    const found = await this.#get(key);
    if (found === undefined || !found.value.equals(key) || found.modRevision <= BigInt(this.#record.revision))
      throw mismatchError('etcd accepted a new key, but does not return it');
    await this.#keys.run('deleting a key', this.#context.signal, ({ call }) => call(DELETE, { key }));
    if ((await this.#get(key)) !== undefined) throw mismatchError('etcd still returns a key after it was deleted');
  }

  #get(key: Buffer, revision?: bigint): Promise<KeyValue | undefined> {
    return this.#keys.run('reading a key', this.#context.signal, (attempt) => readKey(attempt, key, revision));
  }
}

function mismatchError(detail: string): WardenError {
  return new WardenError('verification-failed', `the restored data differs from the backup: ${detail}`, {
    hint: 'restore from a different backup, and keep this one to investigate the cause',
  });
}

// Checks the restored files on a host without an etcd binary. This proves that the files have the correct content, but
// not that etcd starts on them.

export interface OfflineOptions {
  readonly dataDir: string;
  readonly cluster: NewCluster;
  readonly minor: EtcdMinor;
  readonly logOffset: bigint;
  readonly record: RestoreRecord;
  readonly scratchDirectory: string;
  readonly encrypted: boolean;
  readonly signal: AbortSignal;
}

const BLOCK_BYTES = 2 ** 20;

export async function checkOffline(options: OfflineOptions): Promise<void> {
  await checkDatabase(options);
  await checkWal(options);
}

async function checkDatabase({ dataDir, record, cluster, scratchDirectory, encrypted, signal }: OfflineOptions): Promise<void> {
  await withFile(join(dataDir, 'member/snap/db'), async (file) => {
    const found = await scanDatabaseFile(file, { scratchDirectory, encrypted, signal });
    requireEqual('revision', found.revision, record.revision);
    requireEqual('compact revision', found.compactRevision, record.compactRevision);
    requireEqual('number of keys', found.keyCount, record.keyCount);
    requireEqual('HashKV', found.hash, record.hash);
    const { members } = await readStoredMembers(await openBolt(file, signal), signal);
    const ids = (list: readonly { readonly id: bigint }[]): string => list.map(({ id }) => hex(id)).join(', ');
    requireEqual('member list', ids(members), ids(cluster.members));
  });
}

async function checkWal({ dataDir, cluster, minor, logOffset, signal }: OfflineOptions): Promise<void> {
  const expected = encodeWal(cluster.members[0]!, cluster, minor, { logOffset });
  await withFile(join(dataDir, 'member/wal', WAL_FILE_NAME), async (file) => {
    requireEqual('size of the write-ahead log', file.size, WAL_FILE_BYTES);
    if (!(await file.read(0, expected.length, signal)).equals(expected))
      throw mismatchError('the write-ahead log does not match the new cluster');
    const zeros = Buffer.alloc(BLOCK_BYTES);
    for (let at = expected.length; at < file.size; at += BLOCK_BYTES) {
      const block = await file.read(at, Math.min(BLOCK_BYTES, file.size - at), signal);
      if (!block.equals(zeros.subarray(0, block.length))) throw mismatchError('the write-ahead log has data after its last record');
    }
  });
}

function requireEqual(what: string, found: bigint | number | string, expected: number | string): void {
  if (String(found) !== String(expected)) throw mismatchError(`the ${what} is ${found} instead of ${expected}`);
}
