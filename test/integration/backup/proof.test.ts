// @programs etcd etcd-3.5 etcd-3.6 zstd
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { loadCatalog } from '../../../src/catalog/load.ts';
import { runJob } from '../../../src/daemon/jobs/registry.ts';
import { withStores } from '../../../src/store/stores.ts';
import type { JobContext, ProgressEvent } from '../../../src/context.ts';
import type { ProveResult } from '../../../src/verify/proof/deferred.ts';
import { inventoryOf } from '../../../src/backup/inventory/inventory.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { STABLE_LEADER, startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startFakeMember, type FakeMember } from '../../support/etcd/fake-member.ts';
import type { Member } from '../../support/etcd/member.ts';
import { product, type Product } from '../../support/product.ts';
import { readManifest, recoverFile } from '../../support/restore/recover.ts';
import { runWarden } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('proof');
  return () => removeDirectory(directory);
});

function subjectOf(cluster: Pick<Cluster, 'endpoints'>, clusterOptions: Readonly<Record<string, unknown>> = {}): Product {
  return product({ directory, cluster, clusterOptions: { requestTimeout: '5s', ...clusterOptions } });
}

const HOUR = 3_600_000;

/** Returns a clock that is fixed at the given number of hours from now. */
function inHours(hours: number): { now: () => Date } {
  const at = Date.now() + hours * HOUR;
  return { now: () => new Date(at) };
}

/** Starts `act` when the first bytes of the stream have arrived. A rate limit lets it finish before the stream does. */
function duringStream(act: () => Promise<unknown>): { changes: Partial<JobContext>; done: () => Promise<unknown> } {
  let acted: Promise<unknown> | undefined;
  const progress = (event: ProgressEvent): void => {
    if (event.step === 'stream') acted ??= act();
  };
  return { changes: { progress }, done: async () => acted };
}

/** Avoids etcdctl, which may take longer to start than the stream lasts. */
async function compact(cluster: Cluster, revision: bigint): Promise<void> {
  await cluster.members[0]!.rpc.call('etcdserverpb.KV/Compact', encode([1, revision]));
}

function takeInventory(subject: Product): Promise<ReturnType<typeof inventoryOf>> {
  const { config } = subject;
  return withStores(config, ['disk'], silentLogger, async (stores) => {
    const catalog = await loadCatalog(stores, 'main', { config, signal: new AbortController().signal });
    return inventoryOf(catalog, ['disk'], { policy: config.clusters['main']!.retention, now: new Date() });
  });
}

test('the predicted stall accounts for many small keys, on the first backup and on later ones', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  await cluster.fill({ keys: 100_000, valueBytes: 16 });
  // A member needs about 100 ms to list this many keys, but only about 5 ms to hash their 9 MB.
  const refused = await subjectOf(cluster, { proof: { maxStall: '50ms' } }).backup();
  expect(refused).toMatchObject({ outcome: 'complete', unproved: { code: 'stall-too-long' } });
  const proved = await subjectOf(cluster, { proof: { maxStall: '10m' } }).backup({}, inHours(1));
  expect(proved.proof).toBeDefined();
  for (const { stall } of [refused, proved]) {
    expect(stall!.predictedMs).toBeGreaterThan(80);
    expect(stall!.predictedMs).toBeLessThan(300);
  }
});

describe('three members of 3.6', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3, flags: STABLE_LEADER });
    await cluster.fill({ keys: 2_000, valueBytes: 1_000 });
  });
  afterAll(() => cluster?.stop());

  test('a backup is proved by one follower in rotation, and once a day by all members, the leader last', async () => {
    const subject = subjectOf(cluster);
    const leader = (await cluster.leader()).name;
    const followers = (await cluster.followers()).map(({ name }) => name);
    const first = await subject.backup();
    expect(first).toMatchObject({ outcome: 'complete', keyCount: 2_002 });
    expect(first.proof).toMatchObject({ revision: first.revision, compactRevision: '-1', members: [expect.stringMatching(/^m/)] });
    expect(followers).toContain(first.proof!.members[0]);
    const second = await subject.backup({}, inHours(1));
    expect(second.proof!.members).toEqual(followers.filter((name) => name !== first.proof!.members[0]));
    const third = await subject.backup({}, inHours(2));
    expect(third.proof!.members).toEqual(first.proof!.members);
    const nextDay = await subject.backup({}, inHours(24.5));
    expect(nextDay.proof!.members).toEqual([expect.stringMatching(/^m/), leader]);
    const scan = { kubernetes: false, mayHavePatroni: false, bumpedHash: expect.any(Number) as number };
    expect(readManifest(subject.disk, nextDay)).toMatchObject({ proof: nextDay.proof, keyCount: nextDay.keyCount, scan });
    const all = await subjectOf(cluster, { proof: { members: 'all' } }).backup({}, inHours(25));
    expect(new Set(all.proof!.members)).toEqual(new Set(['m1', 'm2', 'm3']));
    expect(all.proof!.members.at(-1)).toBe(leader);
    expect(all.stall!.predictedMs).toBeLessThan(100);
  });

  test('a single reachable member proves nothing, and the backup reports how far behind it may be', async () => {
    const [follower] = await cluster.followers();
    const last = await subjectOf(cluster).backup();
    const subject = subjectOf({ endpoints: [follower!.endpoint] }, { discover: false });
    const alone = await subject.backup({}, inHours(1));
    expect(alone.proof).toBeUndefined();
    expect(alone).toMatchObject({
      outcome: 'complete',
      unproved: { code: 'no-voter', reason: `${follower!.name} streamed the snapshot, and no other member could be compared with it` },
      warnings: expect.arrayContaining([
        { code: 'lagging-member', message: expect.stringContaining(`only ${follower!.name} of 3 voters was queried`) },
      ]),
    });
    expect(BigInt(alone.revision)).toBeGreaterThanOrEqual(BigInt(last.revision));
  });

  test('the proof succeeds at the new compact revision after a compaction between the snapshot and the hash request', async () => {
    const subject = subjectOf(cluster, { backup: { maxRate: '1MiB' } });
    const revision = await cluster.revision();
    const compacting = duringStream(() => compact(cluster, revision - 5n));
    const result = await subject.backup({}, compacting.changes);
    await compacting.done();
    expect(result).toMatchObject({ outcome: 'complete', proof: { compactRevision: String(revision - 5n) } });
    expect(BigInt(result.compactRevision)).toBeLessThan(revision - 5n);
  });

  test('after a compaction past the revision of the backup, no proof is possible: the backup is kept and records the reason', async () => {
    const subject = subjectOf(cluster, { backup: { maxRate: '1MiB' } });
    const passing = duringStream(async () => {
      await cluster.fill({ keys: 10, valueBytes: 10, prefix: '/later/' });
      await compact(cluster, await cluster.revision());
    });
    const result = await subject.backup({}, passing.changes);
    await passing.done();
    expect(result).toMatchObject({ outcome: 'complete', unproved: { code: 'revision-compacted' } });
    expect(result).not.toHaveProperty('proof');
    expect(result).not.toHaveProperty('suspect');
    expect(result.warnings).toContainEqual({ code: 'unproved', message: expect.stringContaining('compacted') as string });
    expect((await takeInventory(subject)).proof).toMatchObject({ newestProvedMs: undefined, wanting: [] });
  });

  test('if the stall would be too long, no hash is requested: the backup is published immediately and proved later', async () => {
    await cluster.fill({ keys: 5_000, valueBytes: 1_000, prefix: '/more/' });
    const subject = subjectOf(cluster, { proof: { maxStall: '1ms' } });
    const result = await subject.backup();
    expect(result).toMatchObject({ outcome: 'complete', unproved: { code: 'stall-too-long' }, keyCount: expect.any(Number) as number });
    expect((await takeInventory(subject)).proof.wanting).toEqual([{ id: result.id, code: 'stall-too-long' }]);
    const waiting = (await runJob({ kind: 'prove', request: { cluster: 'main' } }, subject.context())) as ProveResult;
    expect(waiting.lines).toMatchObject([{ id: result.id, outcome: 'waiting', code: 'stall-too-long' }]);

    const inWindow = subjectOf(cluster, { proof: { maxStall: '1ms', window: '* * * * *' } });
    const { lines } = (await runJob({ kind: 'prove', request: { cluster: 'main' } }, inWindow.context())) as ProveResult;
    expect(lines).toMatchObject([{ id: result.id, outcome: 'proved', proof: { revision: result.revision } }]);
    expect((await takeInventory(subject)).proof).toMatchObject({ newestProvedMs: expect.any(Number) as number, wanting: [] });
  });

  test('with proofs disabled, no member is queried', async () => {
    const result = await subjectOf(cluster, { proof: { enabled: false } }).backup();
    expect(result).toMatchObject({ outcome: 'complete', unproved: { code: 'disabled' } });
    expect(result).not.toHaveProperty('stall');
    expect(result.warnings.map(({ code }) => code)).not.toContain('unproved');
  });

  test('a hung follower costs one timeout, but does not prevent the proof', async () => {
    const [hanging, other] = (await cluster.followers()) as [Member, Member];
    hanging.pause();
    try {
      const result = await subjectOf(cluster, { requestTimeout: '4s', coordinate: false }).backup();
      expect(result).toMatchObject({ outcome: 'complete', proof: { members: [other.name] } });
    } finally {
      hanging.resume();
      await hanging.waitHealthy();
    }
  });
});

describe('a member whose database is corrupted', () => {
  let cluster: Cluster;
  let corrupt: Member;
  let healthyNames: string[];
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3, flags: STABLE_LEADER });
    await cluster.fill({ keys: 500, valueBytes: 500 });
    await cluster.etcdctl(['put', 'marker', 'the value as it was written']);
    corrupt = (await cluster.followers())[1]!;
    healthyNames = cluster.members.map(({ name }) => name).filter((name) => name !== corrupt.name);
    await corrupt.stop();
    const path = join(corrupt.dataDir, 'member/snap/db');
    const file = readFileSync(path);
    const before = Buffer.from('the value as it was written');
    for (let at = file.indexOf(before); at !== -1; at = file.indexOf(before, at + 1)) file.write('the value as it was WRITTEN', at);
    writeFileSync(path, file);
    await corrupt.restart();
  });
  afterAll(() => cluster?.stop());

  test('querying all members detects a disagreement: the wrong member is named, and a backup from the others is valid', async () => {
    const subject = subjectOf(cluster, { proof: { members: 'all' } });
    const result = await subject.backup();
    expect(result.disagreement?.members).toEqual([corrupt.name]);
    expect(result.disagreement?.reason).toMatch(/different data than .* at revisions? \d+/);
    expect(result.disagreement?.wrong).toEqual([{ id: (await corrupt.status()).memberId.toString(16), name: corrupt.name }]);
    expect(result).not.toHaveProperty('suspect');
    expect(result.warnings).toContainEqual({
      code: 'members-disagree',
      message: expect.stringMatching(new RegExp(`^${corrupt.name} had different data; this backup has the data of the majority`)) as string,
    });
    expect(new Set(result.proof?.members)).toEqual(new Set(healthyNames));
    expect(readManifest(subject.disk, result)).toMatchObject({ disagreement: result.disagreement });
    expect((await takeInventory(subject)).proof.disagreement).toEqual(result.disagreement);
    // Members under suspicion are queried every time, regardless of the rotation.
    const next = await subjectOf(cluster).backup();
    expect(next.disagreement?.members).toEqual([corrupt.name]);
  });

  test('a snapshot of the corrupt member is proved only by that member, and is therefore suspect', async () => {
    const subject = subjectOf(cluster, { member: corrupt.endpoint });
    let result = await subject.backup();
    // The corrupt member is queried once the other follower has had its turn.
    if (result.disagreement === undefined) result = await subject.backup({}, inHours(1));
    expect(result).toMatchObject({ member: corrupt.name, proof: { members: [corrupt.name] } });
    expect(result.suspect).toContain('a majority has different data than this backup');
    expect(result.disagreement?.wrong?.map(({ name }) => name)).toEqual([corrupt.name]);
    expect(healthyNames).toEqual(expect.arrayContaining([...result.disagreement!.members]));
  });
});

describe('a member whose database file is internally damaged', () => {
  /** Starts a member that streams a real database with a valid trailer, in which one leaf page declares more records than fit. */
  async function startDamagedMember(): Promise<FakeMember> {
    await using cluster = await startCluster({ minor: '3.6' });
    await cluster.fill({ keys: 500, valueBytes: 100 });
    const subject = product({ directory: join(directory, 'sound'), cluster, clusterOptions: { coordinate: false } });
    const path = join(directory, 'sound.db');
    await recoverFile(subject.disk, await subject.backup(), path);
    const database = readFileSync(path).subarray(0, -32);
    const marker = database.indexOf('/fill/00000100');
    const page = marker - (marker % 4096);
    expect(database.readUInt16LE(page + 8)).toBe(0x02); // a leaf
    database.writeUInt16LE(0xfff0, page + 10);
    const revision = await cluster.revision();
    return startFakeMember({ revision, snapshot: { database } });
  }

  test('a corrupt file with a valid SHA-256 from the only member is kept, marked suspect with the damaged page, and never counted as verified', async () => {
    await using member = await startDamagedMember();
    const subject = subjectOf({ endpoints: [member.endpoint] }, { coordinate: false, discover: false });
    const result = await subject.backup();
    expect(result).toMatchObject({
      outcome: 'complete',
      suspect: expect.stringContaining('the snapshot is damaged') as string,
      unproved: { code: 'damaged', reason: expect.stringContaining('page') as string },
    });
    expect(result).not.toHaveProperty('keyCount');
    expect(readManifest(subject.disk, result)).not.toHaveProperty('scan');
    expect(result).not.toHaveProperty('proof');
    const { newestComplete, newest, proof } = await takeInventory(subject);
    expect(newest).toMatchObject({ id: result.id, suspect: result.suspect });
    expect(newestComplete).toBeUndefined();
    expect(proof.wanting).toEqual([]);
    const shown = await runWarden([
      'backup',
      '--endpoints',
      member.endpoint,
      '--to',
      join(directory, 'other'),
      '--no-coordinate',
      '--no-discover',
    ]);
    expect(shown).toMatchObject({ code: 13, stdout: expect.stringMatching(/NOT PROVED: .*page[\s\S]*SUSPECT/) as string });
  });
});

test('with authentication enabled, the hash request uses the same credentials as the snapshot', async () => {
  await using cluster = await startCluster({ minor: '3.5', auth: true });
  await cluster.fill({ keys: 50, valueBytes: 100 });
  expect(await subjectOf(cluster, { user: 'root', password: 'root' }).backup()).toMatchObject({ proof: { members: ['m1'] } });
});

describe.each(minorsUnderTest())('a single member of %s', (minor) => {
  test('proves its own snapshot, including after compactions', async () => {
    await using cluster = await startCluster({ minor, flags: ['--auto-compaction-retention=0'] });
    await cluster.fill({ keys: 300, valueBytes: 100 });
    await cluster.fill({ keys: 100, valueBytes: 100, seed: 2 });
    const subject = subjectOf(cluster);
    expect(await subject.backup()).toMatchObject({ outcome: 'complete', proof: { compactRevision: '-1', members: ['m1'] } });
    const revision = await cluster.revision();
    await cluster.etcdctl(['compact', '--physical', String(revision - 1n)]);
    expect(await subject.backup()).toMatchObject({ proof: { compactRevision: String(revision - 1n), members: ['m1'] } });
  });
});
