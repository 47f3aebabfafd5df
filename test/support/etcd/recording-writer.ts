/** A client that records every acknowledged write with the metadata that etcd returned. */
import type { Rpc } from './rpc.ts';
import { bytes, encode, integer, messages } from './protobuf.ts';
import type { Cluster } from './cluster.ts';

export interface RecordedWrite {
  readonly key: string;
  readonly value: string;
  readonly revision: bigint;
  readonly version: bigint;
  readonly lease: bigint;
}

export interface RecordingWriter {
  readonly writes: readonly RecordedWrite[];
  /** Resolves when no request is in flight. */
  stop(): Promise<void>;
}

const WORKERS = 6;
const KEYS = 7;
const LEASE = 77n;

/** Each worker overwrites only its own keys, so it knows their versions. Every second write has a lease. */
export async function startRecordingWriter(cluster: Cluster): Promise<RecordingWriter> {
  const rpcs = cluster.members.map((member) => member.rpc);
  await rpcs[0]!.call('etcdserverpb.Lease/LeaseGrant', encode([1, 3600], [2, LEASE]));
  const writes: RecordedWrite[] = [];
  const stopping = new AbortController();
  async function work(worker: number): Promise<void> {
    const rpc = rpcs[worker % rpcs.length]!;
    const versions = new Map<string, bigint>();
    for (let count = 0; !stopping.signal.aborted; count += 1) {
      const key = `/noted/${worker}/${count % KEYS}`;
      const value = `${worker}-${count}`;
      const lease = count % 2 === 0 ? LEASE : 0n;
      const reply = await rpc
        .call('etcdserverpb.KV/Put', encode([1, key], [2, value], [3, lease]), { timeoutMs: 3_000 })
        .catch(() => undefined);
      // The outcome of this write is unknown, and so is the version of the next.
      if (reply === undefined) return;
      const version = (versions.get(key) ?? 0n) + 1n;
      versions.set(key, version);
      writes.push({ key, value, revision: integer(messages(reply, 1)[0]!, 3), version, lease });
    }
  }
  const working = Promise.all(Array.from({ length: WORKERS }, (_, worker) => work(worker)));
  return {
    writes,
    async stop() {
      stopping.abort();
      await working;
    },
  };
}

/** @returns the recorded writes that the member lacks or has with different contents */
export async function missingWrites(rpc: Rpc, writes: readonly RecordedWrite[]): Promise<RecordedWrite[]> {
  const missing: RecordedWrite[] = [];
  for (const write of writes) {
    const reply = await rpc.call('etcdserverpb.KV/Range', encode([1, write.key], [4, write.revision]));
    const [found] = messages(reply, 2);
    const same =
      found !== undefined &&
      bytes(found, 5).toString() === write.value &&
      integer(found, 3) === write.revision &&
      integer(found, 4) === write.version &&
      integer(found, 6) === write.lease;
    if (!same) missing.push(write);
  }
  return missing;
}
