import { expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { boltFile } from '../../../test/support/database/bolt-file.ts';
import { seededBytes } from '../../../test/support/backups/manifests.ts';
import { type MemoryStore, memoryStore } from '../../../test/support/stores/memory-store.ts';
import { type Random, seeded } from '../../../test/support/random.ts';
import { recordsOf, type Change } from '../../../test/support/database/records.ts';
import { type Bolt, openBolt } from '../../boltdb/bolt.ts';
import { saltOf } from '../../catalog/history/fingerprints.ts';
import { Tail } from '../../changes/segments/frames.ts';
import { withNewBackup } from '../../catalog/assemble.ts';
import { readCatalog } from '../../catalog/load.ts';
import type { Catalog } from '../../catalog/types.ts';
import { viewOfStatuses } from '../../../test/support/etcd/membership.ts';
import type { ClusterView, MemberStatus } from '../../etcd/types.ts';
import { WardenError } from '../../errors.ts';
import type { Manifest } from '../../format/types.ts';
import type { Head } from '../../mvcc/head.ts';
import { daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { pruneCluster } from '../cleanup/prune.ts';
import { assignGeneration } from '../../catalog/generations/assignment.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import { HistoryCheck } from './history.ts';

const { signal } = new AbortController();
const CLUSTER_ID = 0xcdf818194e3a8c32n;
const START = Date.parse('2026-11-22T00:00:00Z');
const HOUR_MS = 3_600_000;
const KEYS = Array.from({ length: 12 }, (_, index) => Buffer.from(`k${index}`));

/** An etcd with default settings. All such instances have the same IDs. */
interface Etcd {
  readonly name: string;
  readonly changes: readonly Change[];
  readonly revision: bigint;
  readonly compactRevision: bigint;
  readonly raftIndex: bigint;
  /** False from a restore until the first client write, while the data is still that of another etcd. */
  readonly own: boolean;
}

const fresh = (name: string): Etcd => ({ name, changes: [], revision: 1n, compactRevision: 0n, raftIndex: 4n, own: true });

/** Puts keys in a loop, as scripts and controllers do. Two etcd instances then often get the same keys in the same order. */
function written(etcd: Etcd, count: number, random: Random): Etcd {
  const changes = [...etcd.changes];
  let { revision, raftIndex } = etcd;
  for (let index = 0; index < count; index += 1) {
    revision += 1n;
    // Some raft entries change no data, such as leases and failed transactions.
    raftIndex += random.below(12) === 0 ? 2n : 1n;
    const key = KEYS[random.below(KEYS.length)]!;
    const before = changes.findLast((change) => change.key === key);
    const [createRevision, version] = before === undefined ? [revision, 1n] : [before.createRevision, before.version + 1n];
    changes.push({
      key,
      main: revision,
      sub: 0n,
      tombstone: false,
      createRevision,
      version,
      lease: 0n,
      value: random.fill(Buffer.alloc(6)),
    });
  }
  return { ...etcd, changes, revision, raftIndex, own: true };
}

function compacted(etcd: Etcd): Etcd {
  const newest = new Map(etcd.changes.map((change) => [change.key, change]));
  const changes = etcd.changes.filter((change) => newest.get(change.key) === change);
  return { ...etcd, changes, compactRevision: etcd.revision, raftIndex: etcd.raftIndex + 1n };
}

/** Simulates a restore with etcdutl and the same settings, so the IDs stay the same. `bump` is --bump-revision. */
const restored = (name: string, from: Etcd, bump: bigint): Etcd => ({
  ...from,
  name,
  revision: from.revision + bump,
  compactRevision: bump === 0n ? from.compactRevision : from.revision + bump,
  raftIndex: 6n,
  own: false,
});

function viewOf({ revision, raftIndex }: Etcd): ClusterView {
  const status = {
    clusterId: CLUSTER_ID,
    memberId: 1n,
    endpoint: 'http://127.0.0.1:2379',
    name: 'default',
    role: 'leader',
    leader: 1n,
    raftTerm: 2n,
  };
  const member = { ...status, revision, raftIndex, raftAppliedIndex: raftIndex, alarms: [] } as unknown as MemberStatus;
  return viewOfStatuses([member]);
}

function fileOf({ changes }: Etcd): Promise<Bolt> {
  const { bytes } = boltFile({ key: recordsOf(changes) });
  return openBolt({ size: bytes.length, read: async (offset, length) => bytes.subarray(offset, offset + length) });
}

const headOf = ({ revision, compactRevision, raftIndex }: Etcd) => ({ revision, compactRevision, consistentIndex: raftIndex }) as Head;

/**
 * @param catalog the listing from before the backup
 * @returns undefined if the backup was refused
 */
async function backUp(etcd: Etcd, store: MemoryStore, catalog: Catalog, at: number, daemon: boolean): Promise<Manifest | undefined> {
  const request = { cluster: 'prod', onNewGeneration: daemon ? 'open' : 'refuse', acceptCluster: false } as const;
  const view = viewOf(etcd);
  const random = seededBytes(at % 1_000_003);
  try {
    const assignment = assignGeneration(catalog, observedClusterOf(view), request, random);
    const check = new HistoryCheck({ catalog, view, assignment, request, identityRevision: undefined, random, signal });
    const [member] = view.members;
    const file = await fileOf(etcd);
    await check.evaluate(file, headOf(etcd), { status: (member as { status: MemberStatus }).status, drawbacks: [] }, false);
    await check.recordFingerprints(file, headOf(etcd));
    const { generationId, parent } = check.assignment;
    return seedBackup([store], {
      time: new Date(at).toISOString(),
      lineage: generationId,
      parent: parent?.id,
      raftTerm: '2',
      revision: String(etcd.revision),
      compactRevision: String(etcd.compactRevision),
      history: check.history,
    });
  } catch (error) {
    if (error instanceof WardenError && error.code === 'refused') return undefined;
    throw error;
  }
}

/** A restored etcd has the data of another one until a client writes to it. */
function hasDataOf(kept: Etcd, lost: Etcd): boolean {
  const newest = new Map(lost.changes.map((change) => [change.key, change]));
  return [...newest.values()].every((change) => kept.changes.includes(change));
}

const read = (store: MemoryStore): Promise<Catalog> => readCatalog([store], 'prod', { signal });

const policy = {
  keepLast: 1,
  keepHourly: 0,
  keepDaily: 0,
  keepWeekly: 0,
  keepMonthly: 0,
  keepYearly: 0,
  keepWithinMs: 0,
  timeZone: 'UTC',
  maxRemovals: 100,
};

test.each(Array.from({ length: 60 }, (_, seed) => seed))(
  'the last backup of each cluster with the same IDs is kept until an operator accepts the change (seed %i)',
  async (seed) => {
    const random = seeded(seed);
    const store = memoryStore('local');
    const etcds = [written(fresh('etcd 0'), 30, random), written(fresh('etcd 1'), 30, random)];
    /** The newest backup of each etcd. */
    const last = new Map<string, { readonly id: string; readonly etcd: Etcd }>();
    const contents = new Map<string, Etcd>();
    const trace: string[] = [];
    let now = START;
    let current = 0;
    for (let step = 0; step < 14; step += 1) {
      const etcd = etcds[current]!;
      switch (random.below(8)) {
        case 0: // the data directory is lost, and etcd starts empty
          etcds[current] = written(fresh(`etcd ${etcds.length + step}`), random.below(80), random);
          break;
        case 1: {
          const source = [...last.values()][random.below(last.size + 1)];
          if (source !== undefined)
            etcds[current] = restored(`etcd ${10 + etcds.length + step}`, source.etcd, BigInt(random.below(2) * 1000));
          break;
        }
        case 2: // a wrong --endpoints, or the right one again
          current = 1 - current;
          break;
        case 3:
          etcds[current] = compacted(etcd);
          break;
        default:
          etcds[current] = written(etcd, 1 + random.below(60), random);
      }
      now += HOUR_MS;
      const subject = etcds[current]!;
      const before = await read(store);
      const take = async (taken: Etcd, at: number): Promise<Manifest | undefined> => {
        const manifest = await backUp(taken, store, before, at, random.below(2) === 0);
        if (manifest !== undefined) contents.set(manifest.id, taken);
        if (manifest !== undefined && taken.own) last.set(taken.name, { id: manifest.id, etcd: taken });
        trace.push(`${taken.name} at revision ${taken.revision}, compacted at ${taken.compactRevision}: ${manifest?.id ?? 'refused'}`);
        return manifest;
      };
      // Another process backs up the other etcd to the same store at the same time.
      if (random.below(4) === 0) await take(etcds[1 - current]!, now - 1000);
      const manifest = await take(subject, now);
      await pruneCluster(
        [store],
        'prod',
        policy,
        // The `backup` command uses the listing from before its backup. The daemon uses a fresh listing.
        { dryRun: false, catalog: manifest === undefined || random.below(2) === 0 ? undefined : withNewBackup(before, manifest, []) },
        { config: daemonConfig('', []), signal, logger: silentLogger, now: () => new Date(now + 1000), progress: () => {} },
      );
      const left = (await read(store)).backups.map(({ id }) => contents.get(id)!);
      for (const [name, { etcd: lost }] of last)
        expect(
          left.some((kept) => hasDataOf(kept, lost)),
          `${name} has lost its last backup\n${trace.join('\n')}`,
        ).toBe(true);
    }
  },
);

test('if the records of one member differ from the last backup, a second member decides whether this is a different etcd', async () => {
  const store = memoryStore('local');
  const random = seeded(1);
  const etcd = written(fresh('etcd'), 40, random);
  await backUp(etcd, store, await read(store), START, false);
  const now = written(etcd, 5, random);
  const damaged = { ...now, changes: now.changes.map((change) => ({ ...change, value: Buffer.from('damaged') })) };
  const catalog = await readCatalog([store], 'prod', { signal });
  const view = viewOf(now);
  const candidate = { status: (view.members[0] as { status: MemberStatus }).status, drawbacks: [] };
  const request = { cluster: 'prod', onNewGeneration: 'refuse', acceptCluster: false } as const;
  const checked = async (second: Etcd) => {
    const assignment = assignGeneration(catalog, observedClusterOf(view), request, seededBytes(1));
    const check = new HistoryCheck({ catalog, view, assignment, request, identityRevision: undefined, random: seededBytes(1), signal });
    await expect(check.evaluate(await fileOf(damaged), headOf(damaged), candidate, true)).rejects.toMatchObject({ code: 'history-broken' });
    await check.evaluate(await fileOf(second), headOf(second), candidate, true);
    return check.history.relation;
  };
  expect(await checked(now)).toBe('same');
  await expect(checked(damaged)).rejects.toMatchObject({ code: 'refused' });
});

test('a backup does not continue a history if the cluster has lost changes that are in the change log', async () => {
  const store = memoryStore('local');
  const random = seeded(2);
  const before = written(fresh('etcd'), 20, random);
  await backUp(before, store, await read(store), START, false);
  const catalog = await readCatalog([store], 'prod', { signal });
  const { lineage: generationId, clusterId } = catalog.backups[0]!.manifest;
  const recorded = written(before, 30, random);
  const salt = saltOf({ cluster: 'prod', clusterId });
  const tail = new Tail(salt);
  tail.add(recordsOf(recorded.changes).map(([key, value], index) => ({ main: recorded.changes[index]!.main, key, value })));
  // The VM was rolled back to the backup, and then received more writes than the change log has.
  const now = written(before, 50, random);
  const relationOf = async (etcd: Etcd, records: readonly string[], ended: boolean) => {
    const view = viewOf(etcd);
    const request = { cluster: 'prod', onNewGeneration: 'open', acceptCluster: false } as const;
    const assignment = assignGeneration(catalog, observedClusterOf(view), request, seededBytes(1));
    const last = Promise.resolve({ generationId, revision: recorded.revision, records, salt, ended });
    const options = { catalog, view, assignment, request, identityRevision: undefined, random: seededBytes(1), signal, recorded: last };
    const check = new HistoryCheck(options);
    const [member] = view.members;
    await check.evaluate(await fileOf(etcd), headOf(etcd), { status: (member as { status: MemberStatus }).status, drawbacks: [] }, false);
    return check.history.relation;
  };
  expect(await relationOf(now, [], false)).toBe('same');
  expect(await relationOf(now, tail.records, false)).toBe('other');
  expect(await relationOf(written(recorded, 5, random), tail.records, false)).toBe('same');
  // After a compaction nothing can be compared, but the recorder has detected the rollback.
  expect(await relationOf(now, [], true)).toBe('other');
});

test.each([0n, 1_000_000_000_000n])('a restore is recognized by its few raft entries, also if its log starts after %i', async (offset) => {
  const random = seeded(1);
  const store = memoryStore('local');
  const original = written(fresh('etcd'), 30, random);
  await backUp(original, store, await read(store), START, true);
  // The log has outgrown the old one, and the bump hides the records.
  const successor = written({ ...restored('etcd', original, 1_000_000_000n), raftIndex: offset + 6n }, 80, random);
  const first = await backUp(successor, store, await read(store), START + 60_000, true);
  expect(first?.history?.relation).toBe('other');
  const second = await backUp(written(successor, 5, random), store, await read(store), START + 120_000, true);
  expect(second).toMatchObject({ lineage: first?.lineage, history: { relation: 'same' } });
});
