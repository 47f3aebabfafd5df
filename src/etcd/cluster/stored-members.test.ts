import { describe, expect, test } from 'vitest';
import { boltFile, type Entries } from '../../../test/support/database/bolt-file.ts';
import type { SnapshotMessage } from '../types.ts';
import { streamStoredList } from './stored-members.ts';

const ids = (count: number, from: bigint): string[] => Array.from({ length: count }, (_, i) => (from + BigInt(i) * 7n).toString(16));
const members = (count: number): Entries =>
  ids(count, 2n ** 63n).map((id) => [id, `{"id":${BigInt(`0x${id}`)},"peerURLs":["http://10.0.0.1:2380"],"name":"${id}"}`]);
const removed = (count: number): Entries => ids(count, 2n ** 62n).map((id) => [id, 'removed']);
/** As in etcd, key records make up most of the pages. */
const records: Entries = Array.from({ length: 2_000 }, (_, i) => [
  Buffer.from([0, 0, 0, 0, 0, 0, i >> 8, i & 255, 0x5f, 0]),
  'x'.repeat(50),
]);

/** The messages reuse one buffer, like those from a socket. */
function clientWith(bytes: Buffer, step: number) {
  const sent = { bytes: 0 };
  const buffer = Buffer.alloc(step);
  async function* snapshot(): AsyncGenerator<readonly SnapshotMessage[]> {
    for (let at = 0; at < bytes.length; at += step) {
      const length = bytes.copy(buffer, 0, at, at + step);
      sent.bytes += length;
      yield [{ blob: buffer.subarray(0, length), remaining: bytes.length - at - length, version: undefined }];
      buffer.fill(0);
    }
  }
  return { client: { endpoint: 'http://m1:2379', snapshot }, sent };
}

const options = { signal: new AbortController().signal, maxRate: 0, onProgress: () => {} };

describe('the member list is read from a stream', () => {
  test.each([
    ['with inline lists', 3, 1, { pageSize: 4096, fanout: 20 }, 32_768],
    ['in odd pieces', 3, 1, { pageSize: 4096, fanout: 20 }, 4_321],
    ['with lists of many pages', 300, 2_000, { pageSize: 4096, fanout: 20 }, 32_768],
    ['with pages of 64 KiB', 9, 40, { pageSize: 65_536, fanout: 200 }, 32_768],
    ['from a big-endian host', 9, 40, { bigEndian: true }, 1_000],
  ])('%s', async (_, listed, gone, layout, step) => {
    const { bytes } = boltFile({ key: records, members: members(listed), members_removed: removed(gone), meta: [] }, layout);
    const list = await streamStoredList(clientWith(bytes, step).client, options);
    expect(list.members.map(({ name }) => name)).toEqual(ids(listed, 2n ** 63n));
    expect(list.removed).toHaveLength(gone);
    expect(list.auth).toBe(false);
  });

  test('and the stream is canceled once the list has arrived', async () => {
    const { bytes } = boltFile({ members: members(3), meta: [], zzz: [] }, { pageSize: 4096, fanout: 20 });
    const { client, sent } = clientWith(Buffer.concat([bytes, Buffer.alloc(2 ** 20)]), 32_768);
    expect((await streamStoredList(client, options)).members).toHaveLength(3);
    expect(sent.bytes).toBeLessThan(200_000);
  });

  test('unless the stream is truncated before the list', async () => {
    const { bytes } = boltFile({ key: records, members: members(3), meta: [] }, { pageSize: 4096, fanout: 20 });
    const { client } = clientWith(bytes, 32_768);
    const short = {
      ...client,
      snapshot: async function* () {
        for await (const [message] of client.snapshot()) {
          if (message!.remaining < 60_000) return;
          yield [message!];
        }
      },
    };
    await expect(streamStoredList(short, options)).rejects.toMatchObject({ code: 'snapshot-cut' });
  });

  test('and data that is not a database is rejected', async () => {
    await expect(streamStoredList(clientWith(Buffer.alloc(300_000, 7), 32_768).client, options)).rejects.toMatchObject({
      code: 'not-bolt',
    });
  });
});
