// @programs etcd-3.6 zstd
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { ProgressEvent } from '../../../src/context.ts';
import { boltFile } from '../../support/database/bolt-file.ts';
import { writeCertificates } from '../../support/network/certificates.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startFakeMember, type FakeMember, type SnapshotScript } from '../../support/etcd/fake-member.ts';
import type { Member } from '../../support/etcd/member.ts';
import { until } from '../../support/processes.ts';
import { product, type Product, type ProductOptions } from '../../support/product.ts';
import { readManifest, recoverFile, snapshotStatus, startRestored, type Published } from '../../support/restore/recover.ts';
import { runWarden } from '../../support/run-warden.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { decode, encode, messages } from '../../support/etcd/protobuf.ts';
import { outlastsTimer } from '../../support/manual-clock.ts';

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('intake');
  return () => removeDirectory(directory);
});

/** Disables the lock unless a test overrides that, because these clusters lose members on purpose. */
function subjectOf(cluster: ProductOptions['cluster'], clusterOptions: Readonly<Record<string, unknown>> = {}): Product {
  return product({ directory, cluster, clusterOptions: { coordinate: false, requestTimeout: '5s', ...clusterOptions } });
}

/** Calls `act` once, when the first bytes of the stream have arrived. */
function duringStream(act: () => void): { progress: (event: ProgressEvent) => void } {
  let done = false;
  return {
    progress: (event) => {
      if (done || event.step !== 'stream') return;
      done = true;
      act();
    },
  };
}

/**
 * Lists the store without its record of runs: `main/ID.db.zst`, `main/ID.index.zst`, `main/ID.rREV.json` and the contents of its
 * temporary directory.
 */
function listStoredFiles(subject: Product): string[] {
  return existsSync(subject.disk)
    ? readdirSync(subject.disk, { recursive: true })
        .map(String)
        .filter((name) => /^main\/.*\.(zst|json)$|^\.tmp\/./.test(name))
        .sort()
    : [];
}

function expectOnly(subject: Product, { id, revision }: Published): void {
  expect(listStoredFiles(subject)).toEqual([`main/${id}.db.zst`, `main/${id}.index.zst`, `main/${id}.r${revision}.json`]);
}

/** Returns the manifest's warnings, except the one about an etcd on the same disk, which depends on the host. */
function readWarnings(subject: Product, published: Published): { code: string; message: string }[] {
  return readManifest(subject.disk, published).warnings.filter((warning) => warning.code !== 'shared-device');
}

describe('a cluster of three with a learner', () => {
  let cluster: Cluster;
  const slow = { backup: { maxRate: '20MiB' } };
  beforeAll(async () => {
    // The long timeout prevents unplanned elections when the host stalls briefly.
    cluster = await startCluster({ minor: '3.6', members: 3, learner: true, flags: ['--election-timeout=3000'] });
    await cluster.fill({ keys: 3_000, valueBytes: 10_000, seed: 5, compressible: false });
  });
  afterAll(() => cluster?.stop());

  function named(name: string): Member {
    return cluster.members.find((member) => member.name === name)!;
  }

  test('when a member is killed in the middle of the stream, the next member delivers, and no partial object is visible', async () => {
    const victim = await cluster.leader();
    const subject = subjectOf(cluster, slow);
    let seen: string[] | undefined;
    const result = await subject.backup(
      {},
      duringStream(() => {
        seen = listStoredFiles(subject).filter((name) => name.startsWith('main/'));
        void victim.kill('SIGKILL');
      }),
    );
    await victim.restart();
    expect(seen).toEqual([]);
    expect(result).toMatchObject({ outcome: 'complete', member: expect.not.stringMatching(victim.name) as string });
    expect(result.warnings).toContainEqual({
      code: 'member-failed',
      message: expect.stringContaining(`the snapshot stream from ${victim.name} failed`) as string,
    });
    expectOnly(subject, result);
    expect(readManifest(subject.disk, result)).toMatchObject({
      member: { name: result.member },
      warnings: expect.arrayContaining([expect.objectContaining({ code: 'member-failed' })]) as unknown,
    });
  });

  test('when the only member is killed in the middle of the stream, the run fails, names the endpoint and leaves nothing behind', async () => {
    const victim = (await cluster.followers())[0]!;
    const subject = subjectOf({ endpoints: [victim.endpoint] }, { ...slow, discover: false });
    await expect(
      subject.backup(
        {},
        duringStream(() => void victim.kill('SIGKILL')),
      ),
    ).rejects.toMatchObject({ code: 'snapshot-cut', message: expect.stringContaining(victim.endpoint) as string });
    expect(listStoredFiles(subject)).toEqual([]);
    await victim.restart();
  });

  test('a leader that loses leadership during the stream completes it, and the recorded revision is no newer than its later status', async () => {
    const leader = await cluster.leader();
    const target = (await cluster.followers())[0]!;
    const { memberId } = await target.status();
    const subject = subjectOf(cluster, slow);
    let moved: Promise<unknown> | undefined;
    const result = await subject.backup(
      {},
      duringStream(() => {
        moved = leader.rpc.call('etcdserverpb.Maintenance/MoveLeader', encode([1, memberId]));
      }),
    );
    await moved;
    expect(result).toMatchObject({ outcome: 'complete', member: leader.name, role: 'leader' });
    const after = await leader.status();
    expect(after.leader).toBe(memberId);
    expect(BigInt(result.revision)).toBeLessThanOrEqual(after.revision);
    expectOnly(subject, result);
  });

  test.each(['learner', 'leader'] as const)(
    'among a dead, a learner and a healthy endpoint, the requested %s is used, and the dead endpoint is reported once',
    async (wanted) => {
      const leader = await cluster.leader();
      const subject = subjectOf({ endpoints: ['http://127.0.0.1:1', named('m4').endpoint, leader.endpoint] }, { member: wanted });
      const result = await subject.backup();
      expect(result).toMatchObject({ outcome: 'complete', role: wanted, member: wanted === 'learner' ? 'm4' : leader.name });
      expect(readWarnings(subject, result)).toEqual([{ code: 'cluster', message: expect.stringContaining('127.0.0.1:1') as string }]);
    },
  );

  test('a member that hangs with its connection open is abandoned after the idle timeout, and the next member delivers', async () => {
    const victim = (await cluster.followers())[0]!;
    const subject = subjectOf(cluster, { backup: { maxRate: '20MiB' }, member: victim.endpoint, streamIdleTimeout: '1500ms' });
    try {
      const result = await subject.backup(
        {},
        duringStream(() => victim.pause()),
      );
      expect(result).toMatchObject({ outcome: 'complete', member: expect.not.stringMatching(victim.name) as string });
      expect(result.warnings).toContainEqual({
        code: 'member-failed',
        message: expect.stringContaining('no data for 1500 ms') as string,
      });
      expectOnly(subject, result);
    } finally {
      victim.resume();
    }
  });

  test('under steady writes, the manifest records the revision that is in the file', async () => {
    const writer = cluster.writer({ perSecond: 200 });
    const subject = subjectOf(cluster, slow);
    try {
      for (let round = 0; round < 2; round++) {
        const before = writer.counters();
        const result = await subject.backup();
        expect(writer.counters().written).toBeGreaterThan(before.written);
        const path = join(directory, 'recovered.db');
        await recoverFile(subject.disk, result, path);
        expect(await snapshotStatus(path)).toMatchObject({ revision: Number(result.revision) });
        const [first, last] = readManifest(subject.disk, result).marks;
        expect(BigInt(first!.revision)).toBeLessThanOrEqual(BigInt(result.revision));
        expect(BigInt(last!.revision)).toBeGreaterThan(BigInt(result.revision));
      }
    } finally {
      await writer.stop();
    }
  });

  describe('with an active alarm', () => {
    beforeEach(() => () => cluster.disarmAlarms());

    test('NOSPACE does not prevent a backup, and the manifest has a warning', async () => {
      const leader = await cluster.leader();
      await cluster.raiseAlarm('NOSPACE', leader);
      const subject = subjectOf(cluster, { coordinate: true });
      const result = await subject.backup();
      expect(result).toMatchObject({ outcome: 'complete', member: leader.name });
      expect(result.suspect).toBeUndefined();
      const codes = readWarnings(subject, result).map((warning) => warning.code);
      expect(codes.sort()).toEqual(['no-lock', 'nospace-armed']);
    });

    test('when CORRUPT is active for one member, a different member is preferred, and its backup is not suspect', async () => {
      const leader = await cluster.leader();
      await cluster.raiseAlarm('CORRUPT', leader);
      const subject = subjectOf(cluster);
      const result = await subject.backup();
      expect(result).toMatchObject({ outcome: 'complete', role: 'follower' });
      const manifest = readManifest(subject.disk, result);
      expect(manifest.suspect).toBeUndefined();
      expect(manifest.warnings).toContainEqual({
        code: 'second-rate-member',
        message: expect.stringContaining('CORRUPT alarm is active for member') as string,
      });
    });

    test('when no other member is available, the corrupt member is backed up, the backup is marked suspect, and the exit code is 13', async () => {
      const leader = await cluster.leader();
      await cluster.raiseAlarm('CORRUPT', leader);
      const subject = subjectOf({ endpoints: [leader.endpoint] }, { discover: false });
      const backupRun = await runWarden(['backup', '--config', subject.configPath, '--json']);
      expect(backupRun.code, backupRun.stderr + backupRun.stdout).toBe(13);
      const result = backupRun.json<{ id: string; revision: string; suspect: string }>();
      expect(result.suspect).toContain('CORRUPT');
      expect(readManifest(subject.disk, result).suspect).toBe(result.suspect);
    });
  });

  // This test must run last, because it destroys the cluster.
  test('without quorum, the remaining voter is backed up without the lock, with a warning about what may be missing', async () => {
    const survivor = (await cluster.followers())[0]!;
    await Promise.all(cluster.members.filter((member) => member !== survivor && member.name !== 'm4').map((member) => member.kill()));
    await until(async () => (await survivor.status()).leader === 0n, 'the survivor still reports a leader');
    const subject = subjectOf(cluster, { coordinate: true, requestTimeout: '3s' });
    const result = await subject.backup();
    expect(result).toMatchObject({ outcome: 'complete', member: survivor.name });
    const warnings = readWarnings(subject, result);
    expect(warnings.map((warning) => warning.code)).toContain('no-lock');
    expect(warnings).toContainEqual({ code: 'second-rate-member', message: expect.stringContaining('no quorum') as string });
    expect(warnings.map((warning) => warning.code)).toContain('no-quorum');

    const monitor = await startReceiver();
    onTestFinished(() => monitor.close());
    const args = ['backup', '--endpoints', survivor.endpoint, '--to', join(directory, 'cron'), '--quiet'];
    const job = await runWarden(args, { env: { ETCD_WARDEN_HEARTBEAT_URL: monitor.url } });
    expect(job).toMatchObject({ code: 3, stderr: expect.stringContaining('may be stale') });
    const safetyCopy = await runWarden([...args, '--accept-no-quorum'], { env: { ETCD_WARDEN_HEARTBEAT_URL: monitor.url } });
    expect(safetyCopy).toMatchObject({ code: 0, stderr: expect.stringContaining('may be stale') });
    expect(monitor.heard).toEqual([]);
  });
});

describe('a fake member with an injected fault', () => {
  const database = boltFile({ meta: [], key: [] }).bytes;
  const healthy: SnapshotScript = { database };
  const large = Buffer.alloc(256 * 1024, 7);
  const FAULTS: readonly (readonly [title: string, code: string, script: SnapshotScript, words: RegExp])[] = [
    ['a stream that ends cleanly without the SHA-256', 'snapshot-missing-hash', { database, omitTrailer: true }, /snapshot missing hash/],
    ['a last chunk that is one byte short', 'snapshot-wrong-length', { database, dropBytes: 1 }, /size % 512/],
    ['a last chunk that has one byte too many', 'snapshot-wrong-length', { database, dropBytes: -1 }, /wrong length/],
    [
      'a trailer that is not the SHA-256 of the bytes',
      'snapshot-hash-mismatch',
      { database, trailer: Buffer.alloc(32, 1) },
      /the member sent 0101/,
    ],
    ['a stream that ends in the middle', 'snapshot-incomplete', { database: large, endAt: 64 * 1024 }, /ended after 65536 of 262144 bytes/],
    [
      'a stream that fails in the middle',
      'snapshot-cut',
      { database: large, failAt: { bytes: 64 * 1024 } },
      /ended after 65536 of 262176 bytes/,
    ],
    ['a stream that stalls', 'snapshot-stalled', { database: large, stallAt: 64 * 1024 }, /no data for 2000 ms/],
    ['a file with the correct SHA-256 that is not a database', 'not-bolt', { database: large }, /./],
  ];
  /** The timeout is short only for a stalling member, because a healthy member can also stall briefly on a busy host. */
  const idleTimeoutFor = ({ stallAt }: SnapshotScript): string => (stallAt === undefined ? '30s' : '2s');
  let first: FakeMember;
  let second: FakeMember;
  beforeEach(async () => {
    first = await startFakeMember({ memberId: 1n, name: 'first' });
    second = await startFakeMember({ memberId: 2n, name: 'second', snapshot: healthy, status: { leader: 1n } });
    first.members = second.members = [...first.members, ...second.members];
    return async () => {
      await first.close();
      await second.close();
    };
  });

  test.each(FAULTS)('%s is rejected as %s, and nothing is left behind', async (_title, code, script, pattern) => {
    first.snapshot = script;
    const subject = subjectOf({ endpoints: [first.endpoint] }, { discover: false, streamIdleTimeout: idleTimeoutFor(script) });
    await expect(subject.backup()).rejects.toMatchObject({ code, message: expect.stringMatching(pattern) as string });
    expect(listStoredFiles(subject)).toEqual([]);
  });

  test.each(FAULTS)('%s (%s) makes the run fail over to the next member', async (_title, _code, script, pattern) => {
    first.snapshot = script;
    const subject = subjectOf(
      { endpoints: [first.endpoint, second.endpoint] },
      { discover: false, streamIdleTimeout: idleTimeoutFor(script) },
    );
    const result = await subject.backup();
    expect(result).toMatchObject({ outcome: 'complete', member: second.name, revision: '1' });
    expect(result.warnings).toContainEqual({ code: 'member-failed', message: expect.stringMatching(pattern) as string });
    expectOnly(subject, result);
  });

  test('a member whose snapshot is older than the revision it reported earlier is also skipped', async () => {
    first.revision = 7n;
    // At the index of the other member, a higher revision would mean that they have diverged.
    first.status = { ...first.status, raftIndex: 16n, raftAppliedIndex: 16n };
    first.snapshot = healthy;
    const alone = subjectOf({ endpoints: [first.endpoint] }, { discover: false });
    await expect(alone.backup()).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringContaining('has revision 1, but the member was already at revision 7') as string,
    });
    expect(listStoredFiles(alone)).toEqual([]);
    const result = await subjectOf({ endpoints: [first.endpoint, second.endpoint] }, { discover: false }).backup();
    expect(result).toMatchObject({ outcome: 'complete', member: second.name });
    expect(result.warnings.map((warning) => warning.code)).toContain('lagging-member');
  });
});

describe('a cluster with authentication', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', auth: true, flags: ['--auth-token-ttl=2'] });
    await cluster.fill({ keys: 200, valueBytes: 10_000, compressible: false });
    await cluster.etcdctl(['user', 'add', 'reader:secret']);
  });
  afterAll(() => cluster?.stop());

  test('for a user without the root role, the error names the role and how to grant it, and nothing is retried', async () => {
    const subject = subjectOf(cluster, { user: 'reader', password: 'secret', coordinate: true });
    const failed = await runWarden(['backup', '--config', subject.configPath, '--json']);
    expect(failed.code).toBe(1);
    expect(failed.json()).toMatchObject({
      error: {
        code: 'permission-denied',
        message: expect.stringContaining('user reader lacks the root role, which Snapshot needs') as string,
        hint: 'etcdctl user grant-role reader root',
      },
    });
    expect(failed.stderr + failed.stdout).not.toContain('secret');
    expect(listStoredFiles(subject)).toEqual([]);
  });

  test('a token that expires during a slow stream is harmless: the status, lock and slot requests use a new token', async () => {
    await using proxy = await startTcpProxy(cluster.endpoints[0]!);
    const { dbSize } = await cluster.members[0]!.status();
    const subject = subjectOf({ endpoints: [proxy.endpoint] }, { user: 'root', password: 'root', discover: false, coordinate: true });
    const slot = new Date().toISOString();
    proxy.limit(dbSize / 5);
    const running = subject.backup({ slot });
    expect(await outlastsTimer(3_500, () => running)).toBe(true);
    const result = await running;
    expect(result.outcome).toBe('complete');
    expect(readWarnings(subject, result)).toEqual([]);
    expectOnly(subject, result);
    expect(JSON.parse(await cluster.etcdctl(['get', '/etcd-warden/slots/main', '--print-value-only']))).toMatchObject({
      slot,
      id: result.id,
    });
    expect(await cluster.etcdctl(['get', '/etcd-warden/lock'])).toBe('');
  });
});

describe('without quorum', () => {
  let cluster: Cluster;
  let certificates: string;
  let survivor: Member;
  beforeAll(async () => {
    certificates = temporaryDirectory('certificates');
    cluster = await startCluster({
      minor: '3.6',
      members: 3,
      auth: true,
      tls: writeCertificates(certificates, { clientCertRequired: true }).tls,
    });
    survivor = (await cluster.followers())[0]!;
    await Promise.all(cluster.members.filter((member) => member !== survivor).map((member) => member.kill()));
    await until(async () => (await survivor.status()).leader === 0n, 'the survivor still reports a leader');
  });
  afterAll(async () => {
    await cluster?.stop();
    removeDirectory(certificates);
  });

  function secured(changes: Readonly<Record<string, unknown>>): Product {
    const tls = {
      caFile: join(certificates, 'ca.crt'),
      certFile: join(certificates, 'client.crt'),
      keyFile: join(certificates, 'client.key'),
    };
    return subjectOf(cluster, { tls, coordinate: true, requestTimeout: '3s', dialTimeout: '3s', ...changes });
  }

  test('a backup with the client certificate of a root user succeeds, with a warning about what may be missing', async () => {
    const result = await secured({}).backup();
    expect(result).toMatchObject({ outcome: 'complete', member: survivor.name });
    const codes = result.warnings.map((warning) => warning.code);
    expect(codes).toContain('no-lock');
    expect(result.warnings).toContainEqual({ code: 'second-rate-member', message: expect.stringContaining('no quorum') as string });
  });

  test('a password cannot be checked, which is a distinct error that suggests a client certificate', async () => {
    const subject = secured({ user: 'root', password: 'root', requestTimeout: '1500ms' });
    await expect(subject.backup()).rejects.toMatchObject({
      code: 'login-needs-quorum',
      hint: expect.stringContaining('client certificate') as string,
    });
    expect(listStoredFiles(subject)).toEqual([]);
  });
});

describe('unusual database contents', () => {
  test('a backup of an empty cluster restores to an empty cluster', async () => {
    await using cluster = await startCluster({ minor: '3.6' });
    const subject = subjectOf(cluster);
    const result = await subject.backup();
    expect(result).toMatchObject({ outcome: 'complete', revision: '1', compactRevision: '0' });
    const path = join(directory, 'recovered.db');
    await recoverFile(subject.disk, result, path);
    await using restored = await startRestored(path, join(directory, 'restored'));
    expect(await readRecords(restored.members[0]!)).toEqual([]);
  });

  test('non-UTF-8 keys, empty values and a 1.5 MiB value are restored byte for byte', async () => {
    await using cluster = await startCluster({ minor: '3.6' });
    const member = cluster.members[0]!;
    const pairs: (readonly [Buffer, Buffer])[] = [
      [Buffer.from([0xff, 0xfe, 0x00, 0x80]), Buffer.from([0x00, 0xff])],
      [Buffer.from([0x00]), Buffer.alloc(0)],
      [Buffer.from('empty'), Buffer.alloc(0)],
      [Buffer.from('ключ/鍵'), Buffer.from([0xc3, 0x28])],
      // The 1.5 MiB limit applies to the whole request.
      [Buffer.from('large'), Buffer.alloc(1.5 * 1024 * 1024 - 64, 'x')],
    ];
    for (const [key, value] of pairs) await member.rpc.call('etcdserverpb.KV/Put', encode([1, key], [2, value]), { timeoutMs: 10_000 });
    const subject = subjectOf(cluster);
    const result = await subject.backup();
    expect(result).toMatchObject({ outcome: 'complete', revision: String(1 + pairs.length) });
    const path = join(directory, 'recovered.db');
    await recoverFile(subject.disk, result, path);
    await using restored = await startRestored(path, join(directory, 'restored'));
    const found = await readRecords(restored.members[0]!);
    expect(found.length).toBe(pairs.length);
    for (const [key, value] of pairs) expect(found.some((pair) => pair[0].equals(key) && pair[1].equals(value))).toBe(true);
  });
});

/** Reads all keys and values as bytes. */
async function readRecords(member: Member): Promise<(readonly [Buffer, Buffer])[]> {
  const reply = await member.rpc.call('etcdserverpb.KV/Range', encode([1, Buffer.of(0)], [2, Buffer.of(0)]));
  return messages(reply, 2).map((kv) => [bytesOf(kv, 1), bytesOf(kv, 5)] as const);
}

function bytesOf(message: ReturnType<typeof decode>, field: number): Buffer {
  const value = message.get(field)?.[0];
  return Buffer.isBuffer(value) ? value : Buffer.alloc(0);
}
