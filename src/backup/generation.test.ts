import { describe, expect, test } from 'vitest';
import { announceRestore } from '../catalog/facts.ts';
import { readCatalog } from '../catalog/read.ts';
import type { Catalog } from '../catalog/types.ts';
import { viewOfStatuses } from '../../test/support/membership.ts';
import type { ClusterView, MemberStatus } from '../etcd/types.ts';
import { seedBackup } from '../../test/support/backups.ts';
import { LINEAGE_ONE, sampleRestore, seededBytes } from '../../test/support/manifests.ts';
import { memoryStore } from '../../test/support/memory-store.ts';
import { afterComparison, belongsTo, foreignHistory } from './generation.ts';

const CLUSTER_ID = 0xcdf818194e3a8c32n;
const random = seededBytes(1);

function status(fields: Partial<MemberStatus>): MemberStatus {
  return {
    endpoint: 'http://10.0.0.1:2379',
    clusterId: CLUSTER_ID,
    memberId: 1n,
    name: 'm1',
    role: 'follower',
    leader: 1n,
    version: '3.6.16',
    storageVersion: undefined,
    dbSize: 1,
    dbSizeInUse: 1,
    dbSizeQuota: undefined,
    raftIndex: 1n,
    raftAppliedIndex: 1n,
    raftTerm: 7n,
    revision: 50n,
    alarms: [],
    latencyMs: 1,
    ...fields,
  };
}

const view = (statuses: readonly MemberStatus[], quorum = true): ClusterView => viewOfStatuses(statuses, { quorum });

/** One backup at revision 41 of raft term 7. */
async function catalogOfOne(): Promise<Catalog> {
  const store = memoryStore('local');
  seedBackup([store]);
  return readCatalog([store], 'prod', { signal: new AbortController().signal });
}

const ask = { cluster: 'prod', onNewGeneration: 'refuse', acceptCluster: false } as const;

describe('stored backups', () => {
  const later = Date.parse('2100-01-01');

  test('of a different cluster, or of a later history, do not protect this cluster', async () => {
    const catalog = await catalogOfOne();
    expect(foreignHistory(catalog, view([status({})]), later)).toBeUndefined();
    expect(foreignHistory(catalog, view([status({ clusterId: 5n })]), later)).toMatch(/^the cluster ID is 5/i);
    expect(foreignHistory(catalog, view([status({ revision: 30n })]), later)).toMatch(/^history moved back/);
  });

  test('are not reported as foreign because members lag without quorum, or because a backup finished after the probe', async () => {
    const catalog = await catalogOfOne();
    expect(foreignHistory(catalog, view([status({ revision: 30n })], false), later)).toBeUndefined();
    const [{ timeMs, manifest }] = catalog.backups as [(typeof catalog.backups)[number]];
    const during = timeMs + manifest.timings.totalMs - 1;
    expect(foreignHistory(catalog, view([status({ revision: 30n })]), during)).toBeUndefined();
    expect(foreignHistory(catalog, view([status({ revision: 30n })]), during + 2)).toMatch(/^history moved back/);
  });
});

describe('the lineage of a backup', () => {
  test('starts with the first backup, without confirmation', () => {
    const empty: Catalog = {
      cluster: 'prod',
      backups: [],
      generations: [],
      seams: [],
      acceptances: [],
      oddities: [],
      leftovers: [],
      unreachable: [],
    };
    expect(belongsTo(empty, view([status({})]), ask, random)).toMatchObject({ parent: undefined, opens: undefined, doubt: undefined });
  });

  test('continues in the same cluster, with the newest backup as parent', async () => {
    const catalog = await catalogOfOne();
    expect(belongsTo(catalog, view([status({})]), ask, random)).toMatchObject({
      lineage: LINEAGE_ONE,
      parent: { id: catalog.backups[0]?.id },
    });
  });

  test('continues if only one member lags behind the last backup', async () => {
    const behind = status({ revision: 30n });
    expect(belongsTo(await catalogOfOne(), view([behind, status({ memberId: 2n })]), ask, random)).toMatchObject({
      lineage: LINEAGE_ONE,
      opens: undefined,
    });
  });

  test('a CLI backup refuses a different cluster ID, with a hint', async () => {
    const catalog = await catalogOfOne();
    expect(() => belongsTo(catalog, view([status({ clusterId: 5n })]), ask, random)).toThrow(
      expect.objectContaining({ code: 'refused', hint: expect.stringMatching(/--accept-cluster.*a name of its own/) }),
    );
  });

  test.each([
    ['--accept-cluster', { ...ask, acceptCluster: true }],
    ['the daemon', { ...ask, onNewGeneration: 'open' as const }],
  ])('%s opens a new generation for a different cluster ID', async (_who, request) => {
    const belonging = belongsTo(await catalogOfOne(), view([status({ clusterId: 5n })]), request, random);
    expect(belonging.lineage).not.toBe(LINEAGE_ONE);
    expect(belonging).toMatchObject({ parent: undefined, opens: expect.stringMatching(/the cluster ID is 5/i) });
  });

  test('a CLI backup accepts a cluster that a restore announced, but not the cluster of a different attempt', async () => {
    const store = memoryStore('local');
    const { id } = seedBackup([store]);
    const restore = sampleRestore({ clusterId: '5', source: { ...sampleRestore().source, backup: id } });
    const { signal } = new AbortController();
    await announceRestore([store], restore, { tool: 'etcd-warden 0.1.0', now: new Date('2026-11-22T11:00:00.000Z'), random, signal });
    const catalog = await readCatalog([store], 'prod', { signal });
    const belonging = belongsTo(catalog, view([status({ clusterId: 5n, revision: 3n })]), ask, random);
    expect(belonging).toMatchObject({ parent: undefined, announced: true, accepts: undefined });
    expect(belonging.opens).toContain(`it was restored on 2026-11-22T11:00:00.000Z from ${id}`);
    expect(belonging.lineage).not.toBe(LINEAGE_ONE);
    expect(() => belongsTo(catalog, view([status({ clusterId: 6n })]), ask, random)).toThrow(/cluster ID is 6/i);
  });

  test('a cluster that an operator accepted before its first backup is not reported as restored', async () => {
    const catalog = await catalogOfOne();
    const time = '2026-11-22T11:00:00.000Z';
    const fact = {
      schema: 1,
      kind: 'restore',
      time,
      tool: 'etcd-warden 0.1.0',
      lineage: 'imported',
      clusterId: '5',
      reason: 'rebuilt',
    } as const;
    const belonging = belongsTo({ ...catalog, acceptances: [fact] }, view([status({ clusterId: 5n, revision: 3n })]), ask, random);
    expect(belonging.opens).toContain(`it was accepted on ${time}`);
  });

  test('a CLI backup refuses a history that moved back, if the cluster has quorum', async () => {
    const catalog = await catalogOfOne();
    expect(() => belongsTo(catalog, view([status({ revision: 3n })]), ask, random)).toThrow(/moved back/);
  });

  test('without quorum, a lower revision only makes the history uncertain, because the member may lag', async () => {
    const belonging = belongsTo(await catalogOfOne(), view([status({ revision: 3n })], false), ask, random);
    expect(belonging).toMatchObject({ lineage: LINEAGE_ONE, opens: undefined, doubt: expect.stringContaining('without a quorum') });
  });

  test('without quorum, a different cluster ID still means a different cluster', async () => {
    const catalog = await catalogOfOne();
    expect(() => belongsTo(catalog, view([status({ clusterId: 5n })], false), ask, random)).toThrow(/cluster ID is 5/i);
  });
});

describe('the records of the snapshot', () => {
  const id = 'cdf818194e3a8c32';
  const judged = async (kind: 'same' | 'unknown' | 'other' | undefined, request: Parameters<typeof belongsTo>[2] = ask) => {
    const catalog = await catalogOfOne();
    const comparison = kind === 'other' ? { kind, reason: 'the records of revision 7 are not the same' } : kind && { kind };
    return afterComparison(belongsTo(catalog, view([status({})]), request, random), comparison, catalog, id, request, random);
  };

  test('continue the history if they are the same', async () => {
    expect(await judged('same')).toMatchObject({ lineage: LINEAGE_ONE, relation: 'same', doubt: undefined, opens: undefined });
  });

  test('start a new history if they differ: a CLI backup refuses it, and the daemon opens a generation', async () => {
    await expect(judged('other')).rejects.toMatchObject({ code: 'refused', message: expect.stringContaining('revision 7') });
    const opened = await judged('other', { ...ask, onNewGeneration: 'open' });
    expect(opened).toMatchObject({
      relation: 'other',
      parent: undefined,
      opens: expect.stringContaining('revision 7'),
      accepts: undefined,
    });
    expect(opened.lineage).not.toBe(LINEAGE_ONE);
  });

  test('make the history uncertain if no old record is left, which the caller can accept', async () => {
    expect(await judged('unknown')).toMatchObject({
      lineage: LINEAGE_ONE,
      relation: 'unknown',
      doubt: expect.stringContaining('may be a different etcd'),
    });
    expect(await judged('unknown', { ...ask, acceptCluster: true })).toMatchObject({ accepts: expect.stringContaining('no record') });
  });

  test('are ignored if the earlier backups have none to compare', async () => {
    expect(await judged(undefined)).toMatchObject({ lineage: LINEAGE_ONE, relation: 'assumed', doubt: undefined, opens: undefined });
  });
});
