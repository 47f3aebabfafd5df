// @programs etcd-3.6
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Client, credentials, status as Code, type ServiceError } from '@grpc/grpc-js';
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { GrpcFailure, startFakeMember, type FakeMember, type SnapshotScript } from '../../support/etcd/fake-member.ts';
import { run } from '../../support/processes.ts';
import { seeded } from '../../support/random.ts';
import { connect } from '../../support/etcd/rpc.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { bytes, decode, integer, text } from '../../support/etcd/protobuf.ts';

const directory = temporaryDirectory('fake-member');
// etcdctl detects the trailer by the file length: a multiple of 512, plus 32.
const database = seeded(1).fill(Buffer.alloc(196 * 512));
const hash = createHash('sha256').update(database).digest();
let fake: FakeMember;

afterEach(() => fake.close());
afterAll(() => removeDirectory(directory));

/** Returns all messages of one Snapshot call, and its final status. */
async function fetchSnapshot(
  script: Partial<SnapshotScript>,
  limit = Infinity,
): Promise<{ data: Buffer; remaining: number[]; end: string }> {
  fake = await startFakeMember({ snapshot: { database, ...script } });
  const client = new Client(new URL(fake.endpoint).host, credentials.createInsecure());
  const call = client.makeServerStreamRequest('/etcdserverpb.Maintenance/Snapshot', (message: Buffer) => message, decode, Buffer.alloc(0));
  const blobs: Buffer[] = [];
  const remaining: number[] = [];
  let end = 'OK';
  try {
    for await (const message of call) {
      blobs.push(bytes(message, 3));
      remaining.push(Number(integer(message, 2)));
      if (blobs.length === limit) call.cancel();
    }
  } catch (error) {
    end = Code[(error as ServiceError).code];
  }
  client.close();
  return { data: Buffer.concat(blobs), remaining, end };
}

describe('the fake member', () => {
  test('streams a snapshot that etcdctl accepts, unless the trailer is missing', async () => {
    fake = await startFakeMember({ snapshot: { database, version: '3.6.0' } });
    const file = join(directory, 'taken.db');
    const save = [`--endpoints=${fake.endpoint}`, 'snapshot', 'save', file];
    await run(program('etcdctl', '3.6'), save);
    expect(readFileSync(file).equals(Buffer.concat([database, hash]))).toBe(true);
    fake.snapshot = { database, omitTrailer: true };
    await expect(run(program('etcdctl', '3.6'), save)).rejects.toThrow(/sha256/);
  });

  test('counts down the remaining bytes in blobs of 32 KiB', async () => {
    const { data, remaining, end } = await fetchSnapshot({});
    expect([data.length, end]).toEqual([100_384, 'OK']);
    expect(remaining).toEqual([67_584, 34_816, 2_048, 0, 0]);
  });

  test.each<[string, Partial<SnapshotScript>, number, string]>([
    ['a stream without its trailer', { omitTrailer: true }, 100_352, 'OK'],
    ['one byte fewer than announced', { dropBytes: 1 }, 100_383, 'OK'],
    ['one byte more than announced', { dropBytes: -1 }, 100_385, 'OK'],
    ['a clean end in the middle of the stream', { endAt: 50_000 }, 50_000, 'OK'],
    ['a failure in the middle of the stream', { failAt: { bytes: 50_000 } }, 50_000, 'UNAVAILABLE'],
    ['a failure with a given code at the start', { failAt: { bytes: 0, code: Code.PERMISSION_DENIED } }, 0, 'PERMISSION_DENIED'],
  ])('simulates %s', async (_, script, length, expectedEnd) => {
    const { data, end } = await fetchSnapshot(script);
    expect([data.length, end]).toEqual([length, expectedEnd]);
  });

  test('simulates a wrong trailer and a remaining count that never changes', async () => {
    const { data, remaining } = await fetchSnapshot({ trailer: Buffer.alloc(32, 1), constantRemaining: 7 });
    expect(data.subarray(-32)).toEqual(Buffer.alloc(32, 1));
    expect(new Set(remaining)).toEqual(new Set([7]));
  });

  test('sends empty blobs until the client cancels', async () => {
    const { data, end } = await fetchSnapshot({ emptyBlobs: Infinity, emptyAt: 40_000 }, 500);
    expect(end).toBe('CANCELLED');
    expect(data).toHaveLength(40_000);
  });

  test('responds to Status with its current settings, and to other calls with the configured responses or failures', async () => {
    fake = await startFakeMember({ clusterId: 7n, name: 'odd', status: { version: '3.4.1' } });
    const rpc = connect(fake.endpoint);
    const status = await rpc.call('etcdserverpb.Maintenance/Status', Buffer.alloc(0));
    expect([text(status, 2), integer(decode(bytes(status, 1)), 1)]).toEqual(['3.4.1', 7n]);
    fake.status = { ...fake.status, version: '3.7.0' };
    expect(text(await rpc.call('etcdserverpb.Maintenance/Status', Buffer.alloc(0)), 2)).toBe('3.7.0');
    fake.handlers.set('etcdserverpb.KV/Range', () => {
      throw new GrpcFailure(Code.UNAVAILABLE, 'etcdserver: no leader');
    });
    await expect(rpc.call('etcdserverpb.KV/Range', Buffer.alloc(0))).rejects.toThrow('14 UNAVAILABLE: etcdserver: no leader');
    fake.handlers.set('etcdserverpb.KV/Range', () => new Promise(() => undefined));
    await expect(rpc.call('etcdserverpb.KV/Range', Buffer.alloc(0), { timeoutMs: 200 })).rejects.toThrow('DEADLINE_EXCEEDED');
    expect([fake.count('etcdserverpb.Maintenance/Status'), fake.count('etcdserverpb.KV/Range')]).toEqual([2, 2]);
    rpc.close();
  });
});
