/** Records the last served slot of a schedule, so that no other daemon serves it again. */
import { hex } from '../ids.ts';
import type { FailoverClient } from '../kv/failover-client.ts';
import { readKey, swapKey } from '../kv/single-key.ts';

export interface SlotRecord {
  /** An RFC 3339 timestamp. */
  readonly slot: string;
  readonly id: string;
  readonly by: string;
  readonly at: string;
}

/** A record further in the future than this comes from a wrong clock, and must not suppress backups until then. */
const CLOCK_TOLERANCE_MS = 10 * 60_000;

export async function readSlot(client: FailoverClient, key: string, signal: AbortSignal | undefined): Promise<SlotRecord | undefined> {
  return client.run(`reading ${key}`, signal, async (attempt) => {
    const found = await readKey(attempt, key);
    return found === undefined ? undefined : parseSlot(found.value.toString(), attempt.clusterId);
  });
}

/** Whether this slot or a later one was served. Slots before a served slot no longer need a backup. */
export function isSlotServed(record: SlotRecord | undefined, slot: string, now: number): boolean {
  if (record === undefined) return false;
  const recorded = Date.parse(record.slot);
  const requested = Date.parse(slot);
  if (recorded === requested) return true;
  return recorded > requested && recorded <= now + CLOCK_TOLERANCE_MS;
}

/** Returns when the backup of the record was stored. A time in the future comes from a wrong clock, so it does not count. */
export function servedMsOf(record: SlotRecord | undefined, now: number): number | undefined {
  if (record === undefined) return undefined;
  const atMs = Date.parse(record.at);
  return atMs <= now ? atMs : undefined;
}

/** Uses compare-and-swap, so that the newer slot wins if two daemons finish concurrently. */
export async function recordSlot(client: FailoverClient, key: string, record: SlotRecord, signal: AbortSignal | undefined): Promise<void> {
  await client.run(`recording ${key}`, signal, async (attempt) => {
    let found = await readKey(attempt, key);
    for (;;) {
      const present = found === undefined ? undefined : parseSlot(found.value.toString(), attempt.clusterId);
      if (isSlotServed(present, record.slot, Date.now())) return;
      const value = JSON.stringify({ ...record, cluster: hex(attempt.clusterId) });
      const swapped = await swapKey(attempt, { key, value, modRevision: found?.modRevision ?? 0n });
      if (swapped.done) return;
      // Another daemon wrote first. The deadline of the attempt bounds this loop.
      found = swapped.found;
    }
  });
}

/**
 * An unreadable record counts as absent, because an extra backup is better than none. So does the record of another
 * cluster, which `etcdctl make-mirror` copies after each of its backups.
 */
function parseSlot(text: string, clusterId: bigint): SlotRecord | undefined {
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value !== 'object' || value === null) return undefined;
    const { slot, id, by, at, cluster } = value as Readonly<Record<string, unknown>>;
    if (cluster !== undefined && cluster !== hex(clusterId)) return undefined;
    if (typeof slot !== 'string' || Number.isNaN(Date.parse(slot))) return undefined;
    return { slot, id: String(id), by: String(by), at: String(at) };
  } catch {
    return undefined;
  }
}
