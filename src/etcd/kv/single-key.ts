/** Reads and writes one key within an attempt of the failover client. Reads are linearizable. */
import { type KeyValue, parseKeyValue } from '../../mvcc/key-value.ts';
import { PUT, RANGE_PAGE, TXN } from '../transport/codecs.ts';
import type { Attempt } from './endpoint-link.ts';

/** The MOD value of Compare.target. The default result, 0, means EQUAL. */
export const COMPARE_MOD = 2;

/** @param revision 0n for the latest */
export async function readKey({ call }: Attempt, key: string | Buffer, revision = 0n): Promise<KeyValue | undefined> {
  const { records } = await call(RANGE_PAGE, { key: Buffer.from(key), revision });
  return records.map(parseKeyValue)[0];
}

export async function writeKey({ call }: Attempt, key: string, value: string): Promise<void> {
  await call(PUT, { key: Buffer.from(key), value: Buffer.from(value) });
}

export interface Swap {
  readonly key: string;
  readonly value: string;
  readonly lease?: bigint;
  /** The key is written only if it still has this mod revision; 0n = only if it is absent. */
  readonly modRevision: bigint;
}

export interface SwapResult {
  readonly done: boolean;
  /** The cluster revision after the transaction. */
  readonly revision: bigint;
  /** The current key, if the condition failed. */
  readonly found: KeyValue | undefined;
}

export async function swapKey({ call }: Attempt, { key: name, value, lease = 0n, modRevision }: Swap): Promise<SwapResult> {
  const key = Buffer.from(name);
  const { succeeded, header, responses } = await call(TXN, {
    compare: [{ key, target: COMPARE_MOD, modRevision }],
    success: [{ requestPut: { key, value: Buffer.from(value), lease } }],
    failure: [{ requestRange: { key } }],
  });
  const [record] = responses[0]?.responseRange?.kvs ?? [];
  return {
    done: succeeded,
    revision: header?.revision ?? 0n,
    found: record === undefined ? undefined : parseKeyValue(Buffer.from(record.buffer, record.byteOffset, record.length)),
  };
}
