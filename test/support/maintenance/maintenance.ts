/** Helpers for maintenance tests: they prepare and disturb a cluster, and check its state afterwards. */
import { watch } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { maintain } from '../../../src/maintenance/maintain.ts';
import type { JobContext } from '../../../src/context.ts';
import { DEFAULT_TIMINGS, type StepTimings } from '../../../src/maintenance/steps/step-context.ts';
import type { MaintainRequest, RoundResult } from '../../../src/maintenance/types.ts';
import type { Cluster } from '../etcd/cluster.ts';
import { retryDuringElections } from '../etcd/election-retry.ts';
import type { Member, Status } from '../etcd/member.ts';
import { until } from '../processes.ts';
import { product, type Product } from '../product.ts';
import { connect } from '../etcd/rpc.ts';
import { encode, integer, messages } from '../etcd/protobuf.ts';

const EMPTY = Buffer.alloc(0);
const DEFRAGMENT = 'etcdserverpb.Maintenance/Defragment';

/** Suits small databases: no waiting, and thresholds that little data exceeds. */
const MAINTENANCE = {
  settle: '0s',
  freeShare: '30%',
  minFree: '1MiB',
  minGain: '256KiB',
  emergencyKeepRevisions: 5,
  compaction: 'off',
  restartQuiet: '0s',
};

/** Uses the product's timeouts, because members may be slow on a busy host. */
const DEFAULT_TEST_TIMING: StepTimings = { ...DEFAULT_TIMINGS, pollMs: 200, progressIntervalMs: 1_000 };

/** Seconds instead of minutes, for rounds that fail because a member is dead or partitioned. */
export const QUICK: Partial<StepTimings> = { deadMs: 1_500, leaderMs: 10_000, recoverMs: 20_000, obstacleTimeoutMs: 6_000 };

export interface MaintainedOptions {
  readonly directory: string;
  readonly cluster: Pick<Cluster, 'endpoints'>;
  /** Additional options for `maintenance` and for the cluster. */
  readonly maintenance?: Readonly<Record<string, unknown>>;
  readonly clusterOptions?: Readonly<Record<string, unknown>>;
  readonly pace?: Partial<StepTimings>;
}

export interface Maintained extends Product {
  maintain(
    work: MaintainRequest['work'],
    changes?: Partial<JobContext> & { readonly elected?: boolean; readonly pace?: Partial<StepTimings>; readonly leaseSeconds?: number },
  ): Promise<RoundResult>;
}

export const ROUTINE = { kind: 'routine' } as const;
/** The request that `defrag --all --yes` makes. */
export const ALL = { kind: 'defrag', members: 'all', worthwhile: false, degraded: false, yes: true } as const;

export function maintained({ maintenance, clusterOptions, pace: defaultTiming, ...options }: MaintainedOptions): Maintained {
  const subject = product({
    ...options,
    clusterOptions: { requestTimeout: '2s', dialTimeout: '2s', ...clusterOptions, maintenance: { ...MAINTENANCE, ...maintenance } },
  });
  return {
    ...subject,
    maintain: (work, { elected = false, pace, leaseSeconds, ...changes } = {}) =>
      maintain({ cluster: 'main', work, elected }, subject.context(changes), {
        timings: { ...DEFAULT_TEST_TIMING, ...defaultTiming, ...pace },
        ...(leaseSeconds === undefined ? {} : { leaseSeconds }),
      }),
  };
}

/** Returns a running clock with this offset. */
export function offsetClock(ms: number): { now: () => Date } {
  return { now: () => new Date(Date.now() + ms) };
}

export interface DefragCall {
  readonly member: string;
  /** The member was the leader when it received the call. */
  readonly wasLeader: boolean;
  /** Another member had not yet responded to its own Defragment call. */
  readonly overlapped: boolean;
}

export interface DefragWatch {
  /** Every Defragment call that a member received, in order. */
  readonly calls: DefragCall[];
  /**
   * `before` runs after the call is recorded and before it is forwarded. `after` runs after the member responds and
   * before the client sees the response.
   */
  before: ((member: Member) => Promise<unknown> | void) | undefined;
  after: ((member: Member) => Promise<unknown> | void) | undefined;
}

/** Starts recording every Defragment call in a cluster with `proxies`. */
export function watchDefrags(cluster: Cluster): DefragWatch {
  const watching: DefragWatch = { calls: [], before: undefined, after: undefined };
  const inflight = new Map<Member, number>();
  for (const member of cluster.members) {
    const count = (change: number): void => void inflight.set(member, (inflight.get(member) ?? 0) + change);
    cluster.proxyOf(member).intercept(DEFRAGMENT, {
      before: async () => {
        const overlapped = [...inflight].some(([other, calls]) => other !== member && calls > 0);
        count(1);
        // A member that is already blocked reports no status.
        const led = await member.status().then(
          ({ leader, memberId }) => leader === memberId,
          () => false,
        );
        watching.calls.push({ member: member.name, wasLeader: led, overlapped });
        await watching.before?.(member);
      },
      after: async () => {
        await watching.after?.(member);
        count(-1);
      },
      lost: () => count(-1),
      // Killing the client does not stop the defragmentation.
      abandoned: () => void waitUntilUnblocked(member).then(() => count(-1)),
    });
  }
  return watching;
}

/** Waits until the member serves a linearizable read. The initial delay lets a call that just arrived start. */
async function waitUntilUnblocked(member: Member): Promise<void> {
  await delay(50);
  await member.rpc.call('etcdserverpb.KV/Range', encode([1, 'thawed']), { timeoutMs: 60_000 }).catch(() => undefined);
}

/** Asserts what every round must guarantee: one member at a time, and never the leader. */
export function expectSafeDefrags({ calls }: DefragWatch): void {
  expect(calls.filter(({ wasLeader, overlapped }) => wasLeader || overlapped)).toEqual([]);
}

export interface Garbage {
  /** How much data stays in use, and how much more is written and deleted. */
  readonly keptMib?: number;
  readonly freedMib?: number;
  /** Use a different seed so that a second batch does not reuse the pages of the first. */
  readonly seed?: number;
}

/** Keeps enough data that copying it takes long enough for `duringDefrag`. */
export const SLOW_DEFRAG: Garbage = { keptMib: 4, freedMib: 8 };

/** Writes, deletes and compacts so that each member's database has free pages. Returns when all members have freed them. */
export async function makeGarbage(cluster: Cluster, { keptMib = 2, freedMib = 6, seed = 1 }: Garbage = {}): Promise<void> {
  const keys = (mib: number): number => mib * 100;
  const fill = { valueBytes: 10_000, compressible: false, seed };
  await cluster.fill({ ...fill, keys: keys(keptMib), prefix: '/kept/' });
  await cluster.fill({ ...fill, keys: keys(freedMib), prefix: '/freed/' });
  await cluster.etcdctl(['del', '/freed/', '--prefix']);
  // The leader may apply the delete slightly after the member that responded. Compacting one revision earlier would free nothing.
  const revisions = await Promise.all(running(cluster).map(async (member) => (await member.status()).revision));
  const newest = revisions.reduce((most, revision) => (revision > most ? revision : most), 0n);
  await cluster.etcdctl(['compact', '--physical', String(newest)]);
  await until(
    async () => {
      // Freed pages are counted at the commit after the one that freed them, and an idle etcd commits nothing.
      await retryDuringElections(() => cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, '/kept/tick'], [2, 'x'])));
      return (await Promise.all(running(cluster).map(freeShare))).every((share) => share > 0.5);
    },
    'a member has not freed the deleted data',
    { everyMs: 100 },
  );
}

/** Clears the maintenance record, including cooldowns and backoffs from earlier tests. */
export async function clearMaintenanceRecord(cluster: Cluster): Promise<void> {
  await cluster.etcdctl(['del', '/etcd-warden/maintenance/', '--prefix']);
}

async function freeShare(member: Member): Promise<number> {
  const { dbSize, dbSizeInUse } = await member.status();
  return 1 - dbSizeInUse / dbSize;
}

/**
 * Calls `act` as soon as the member starts copying its database. etcd writes the copy to `db.tmp.<number>` in the same
 * directory (defrag in server/storage/backend/backend.go).
 * @returns a promise that resolves after `act`, or never if the member is not defragmented during the test
 */
export function duringDefrag(member: Member, act: () => Promise<unknown> | void): Promise<void> {
  return new Promise((resolve, reject) => {
    const watcher = watch(join(member.dataDir, 'member/snap'), (_event, name) => {
      if (name?.startsWith('db.tmp') !== true) return;
      watcher.close();
      Promise.resolve(act()).then(() => resolve(), reject);
    });
    // The directory is removed with its cluster.
    watcher.on('error', () => watcher.close());
    onTestFinished(() => watcher.close());
  });
}

/** Opens a snapshot stream on a member and stops reading, like a stalled client. Resolves when the stream has started. */
export async function stalledSnapshot(member: Member): Promise<{ close(): void }> {
  const { connect: dial } = await import('node:http2');
  const session = dial(member.direct);
  session.on('error', () => undefined);
  const stream = session.request({
    ':method': 'POST',
    ':path': '/etcdserverpb.Maintenance/Snapshot',
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  stream.on('error', () => undefined);
  // One empty message: its flag and its length.
  stream.end(Buffer.alloc(5));
  await new Promise<void>((resolve, reject) => {
    stream.once('readable', resolve);
    stream.once('close', () => reject(new Error('no snapshot stream')));
  });
  return { close: () => session.destroy() };
}

/**
 * Asserts that the cluster is healthy: all members run, agree on one leader, accept a put and have the same data, and
 * no alarm is active. The test must first disarm any alarm that it raised and expects to remain.
 */
export async function expectHealthy(cluster: Cluster): Promise<void> {
  for (const member of cluster.members) expect(member.running(), `${member.name} is running`).toBe(true);
  await Promise.all(cluster.members.map((member) => member.waitHealthy()));
  expect(await cluster.alarms()).toEqual([]);
  for (const member of cluster.members)
    await retryDuringElections(() => member.rpc.call('etcdserverpb.KV/Put', encode([1, `/healthy/${member.name}`], [2, member.name])));
  let statuses: Status[] = [];
  await until(
    async () => {
      statuses = await Promise.all(cluster.members.map((member) => member.status()));
      return new Set(statuses.map(({ leader }) => leader)).size === 1 && statuses[0]!.leader !== 0n;
    },
    () => `the members disagree about the leader: ${statuses.map(({ leader }) => leader.toString(16)).join(', ')}`,
  );
  const revision = statuses.map((status) => status.revision).reduce((a, b) => (a < b ? a : b));
  let hashes: string[] = [];
  // Hashes differ temporarily while only some members have finished a compaction.
  await until(
    async () => {
      hashes = await Promise.all(cluster.members.map((member) => readHash(member, revision)));
      return new Set(hashes).size === 1;
    },
    () => `the members have different data: ${hashes.join(', ')}`,
    { everyMs: 200 },
  );
}

/** Returns the hash and the compact revision at a revision. */
async function readHash(member: Member, revision: bigint): Promise<string> {
  const reply = await member.rpc.call('etcdserverpb.Maintenance/HashKV', encode([1, revision]));
  return `${integer(reply, 2).toString(16)} after ${integer(reply, 3)}`;
}

/** Whether the member accepts a put, which it does not while NOSPACE is active. */
export async function acceptsPuts(member: Member): Promise<boolean> {
  const rpc = connect(member.direct);
  try {
    await retryDuringElections(() => rpc.call('etcdserverpb.KV/Put', encode([1, '/takes-puts'], [2, 'x'])));
    return true;
  } catch (error) {
    if (!(error as Error).message.includes('database space exceeded')) throw error;
    return false;
  } finally {
    rpc.close();
  }
}

/** Returns the IDs in the member list, in hex. */
export async function memberIds(cluster: Cluster): Promise<string[]> {
  const reply = await retryDuringElections(async () => (await cluster.leader()).rpc.call('etcdserverpb.Cluster/MemberList', EMPTY));
  return messages(reply, 2).map((member) => integer(member, 1).toString(16));
}

function running(cluster: Cluster): Member[] {
  return cluster.members.filter((member) => member.running());
}

/** Rewrites the same megabyte until etcd raises NOSPACE, so that nearly the whole database is history. */
export async function exhaustByHistory(cluster: Cluster): Promise<void> {
  const fill = { keys: 100, valueBytes: 10_000, compressible: false, prefix: '/history/' };
  for (let seed = 1, full = false; !full; seed++) {
    full = await cluster.fill({ ...fill, seed }).then(
      () => false,
      (error: Error) => {
        if (!error.message.includes('database space exceeded')) throw error;
        return true;
      },
    );
  }
  await until(async () => (await cluster.alarms()).length > 0, 'NOSPACE was not raised');
}

/** Asserts the round's outcome. The failure message includes everything that the round reported. */
export function expectOutcome(round: RoundResult, ...outcomes: readonly RoundResult['outcome'][]): void {
  const report = [
    ...round.actions.map(({ message }) => message),
    ...round.plan.refusals.map(({ rule, member, message }) => `${rule} (${member ?? 'cluster'}): ${message}`),
    round.failure === undefined ? '' : `${round.failure.code}: ${round.failure.message}`,
  ];
  expect(outcomes, report.join('\n')).toContain(round.outcome);
}
