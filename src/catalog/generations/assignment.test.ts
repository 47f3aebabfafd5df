import { describe, expect, test } from 'vitest';
import { SAME_HISTORY, unknownBecause } from '../../format/history-comparison.ts';
import { announceRestore } from '../facts.ts';
import { readCatalog } from '../load.ts';
import type { Catalog } from '../types.ts';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { catalogOf } from '../../../test/support/backups/generations.ts';
import { GENERATION_ONE, sampleRestore, seededBytes } from '../../../test/support/backups/manifests.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { refineAssignment, assignGeneration } from './assignment.ts';
import { foreignHistoryReason } from './continuity.ts';
import type { ObservedMembers } from './types.ts';

const random = seededBytes(1);

function observe(fields: Partial<ObservedMembers> = {}): ObservedMembers {
  return { clusterId: 'cdf818194e3a8c32', revision: 50n, raftTerm: 7n, raftIndex: 1n, hasQuorum: true, ...fields };
}

/** One backup at revision 41 of raft term 7. */
async function catalogOfOne(): Promise<Catalog> {
  const store = memoryStore('local');
  seedBackup([store]);
  return readCatalog([store], 'prod', { signal: new AbortController().signal });
}

const baseRequest = { cluster: 'prod', onNewGeneration: 'refuse', acceptCluster: false } as const;

describe('stored backups', () => {
  const later = Date.parse('2100-01-01');

  test('of a different cluster, or of a later history, do not protect this cluster', async () => {
    const catalog = await catalogOfOne();
    expect(foreignHistoryReason(catalog, observe(), later)).toBeUndefined();
    expect(foreignHistoryReason(catalog, observe({ clusterId: '5' }), later)).toMatch(/^the cluster ID is 5/i);
    expect(foreignHistoryReason(catalog, observe({ revision: 30n }), later)).toMatch(/^history moved back/);
  });

  test('are not reported as foreign because members lag without quorum, or because a backup finished after the probe', async () => {
    const catalog = await catalogOfOne();
    expect(foreignHistoryReason(catalog, observe({ revision: 30n, hasQuorum: false }), later)).toBeUndefined();
    const [{ timeMs, manifest }] = catalog.backups as [(typeof catalog.backups)[number]];
    const during = timeMs + manifest.timings.totalMs - 1;
    expect(foreignHistoryReason(catalog, observe({ revision: 30n }), during)).toBeUndefined();
    expect(foreignHistoryReason(catalog, observe({ revision: 30n }), during + 2)).toMatch(/^history moved back/);
  });
});

describe('the generation of a backup', () => {
  test('starts with the first backup, without confirmation', () => {
    expect(assignGeneration(catalogOf([]), observe(), baseRequest, random)).toMatchObject({
      parent: undefined,
      opens: undefined,
      uncertainty: undefined,
    });
  });

  test('continues in the same cluster, with the newest backup as parent', async () => {
    const catalog = await catalogOfOne();
    expect(assignGeneration(catalog, observe(), baseRequest, random)).toMatchObject({
      generationId: GENERATION_ONE,
      parent: { id: catalog.backups[0]?.id },
    });
  });

  test('a CLI backup refuses a different cluster ID, with a hint', async () => {
    const catalog = await catalogOfOne();
    expect(() => assignGeneration(catalog, observe({ clusterId: '5' }), baseRequest, random)).toThrow(
      expect.objectContaining({ code: 'refused', hint: expect.stringMatching(/--accept-cluster.*a name of its own.*configuration file/) }),
    );
  });

  test.each([
    ['--accept-cluster', { ...baseRequest, acceptCluster: true }],
    ['the daemon', { ...baseRequest, onNewGeneration: 'open' as const }],
  ])('%s opens a new generation for a different cluster ID', async (_who, request) => {
    const assignment = assignGeneration(await catalogOfOne(), observe({ clusterId: '5' }), request, random);
    expect(assignment.generationId).not.toBe(GENERATION_ONE);
    expect(assignment).toMatchObject({ parent: undefined, opens: expect.stringMatching(/the cluster ID is 5/i) });
  });

  test('a CLI backup accepts a cluster that a restore announced, but not the cluster of a different attempt', async () => {
    const store = memoryStore('local');
    const { id } = seedBackup([store]);
    const restore = sampleRestore({ clusterId: '5', source: { ...sampleRestore().source, backup: id } });
    const { signal } = new AbortController();
    await announceRestore([store], restore, { tool: 'etcd-warden 0.1.0', now: new Date('2026-11-22T11:00:00.000Z'), random, signal });
    const catalog = await readCatalog([store], 'prod', { signal });
    const assignment = assignGeneration(catalog, observe({ clusterId: '5', revision: 3n }), baseRequest, random);
    expect(assignment).toMatchObject({ parent: undefined, announced: true, accepts: undefined });
    expect(assignment.opens).toContain(`it was restored on 2026-11-22T11:00:00.000Z from ${id}`);
    expect(assignment.generationId).not.toBe(GENERATION_ONE);
    expect(() => assignGeneration(catalog, observe({ clusterId: '6' }), baseRequest, random)).toThrow(
      expect.objectContaining({ code: 'refused', message: expect.stringMatching(/cluster ID is 6/i) }),
    );
  });

  test('a cluster that an operator accepted before its first backup is not reported as restored', async () => {
    const catalog = await catalogOfOne();
    const time = '2026-11-22T11:00:00.000Z';
    const fact = { kind: 'advance-acceptance', time, clusterId: '5', reason: 'rebuilt' } as const;
    const assignment = assignGeneration({ ...catalog, facts: [fact] }, observe({ clusterId: '5', revision: 3n }), baseRequest, random);
    expect(assignment.opens).toContain(`it was accepted on ${time}`);
  });

  test('a CLI backup refuses a history that moved back, if the cluster has quorum', async () => {
    const catalog = await catalogOfOne();
    expect(() => assignGeneration(catalog, observe({ revision: 3n }), baseRequest, random)).toThrow(
      expect.objectContaining({ code: 'refused', message: expect.stringMatching(/moved back/) }),
    );
  });

  test('without quorum, a lower revision only makes the history uncertain, because the member may lag', async () => {
    const assignment = assignGeneration(await catalogOfOne(), observe({ revision: 3n, hasQuorum: false }), baseRequest, random);
    expect(assignment).toMatchObject({
      generationId: GENERATION_ONE,
      opens: undefined,
      uncertainty: expect.stringContaining('without a quorum'),
    });
  });

  test('without quorum, a different cluster ID still means a different cluster', async () => {
    const catalog = await catalogOfOne();
    expect(() => assignGeneration(catalog, observe({ clusterId: '5', hasQuorum: false }), baseRequest, random)).toThrow(
      expect.objectContaining({ code: 'refused', message: expect.stringMatching(/cluster ID is 5/i) }),
    );
  });
});

describe('the records of the snapshot', () => {
  const COMPARISONS = {
    same: SAME_HISTORY,
    other: { kind: 'other', reason: 'the records of revision 7 are not the same' },
    unknown: unknownBecause('no-overlap', 'none of the old records is left'),
  } as const;
  const id = 'cdf818194e3a8c32';
  const evaluated = async (
    kind: 'same' | 'unknown' | 'other' | undefined,
    request: Parameters<typeof assignGeneration>[2] = baseRequest,
  ) => {
    const catalog = await catalogOfOne();
    const comparison = kind && COMPARISONS[kind];
    return refineAssignment(assignGeneration(catalog, observe(), request, random), comparison, catalog, id, request, random);
  };

  test('continue the history if they are the same', async () => {
    expect(await evaluated('same')).toMatchObject({
      generationId: GENERATION_ONE,
      relation: 'same',
      uncertainty: undefined,
      opens: undefined,
    });
  });

  test('start a new history if they differ: a CLI backup refuses it, and the daemon opens a generation', async () => {
    await expect(evaluated('other')).rejects.toMatchObject({ code: 'refused', message: expect.stringContaining('revision 7') });
    const opened = await evaluated('other', { ...baseRequest, onNewGeneration: 'open' });
    expect(opened).toMatchObject({
      relation: 'other',
      parent: undefined,
      opens: expect.stringContaining('revision 7'),
      accepts: undefined,
    });
    expect(opened.generationId).not.toBe(GENERATION_ONE);
  });

  test('make the history uncertain if no old record is left, which the caller can accept', async () => {
    expect(await evaluated('unknown')).toMatchObject({
      generationId: GENERATION_ONE,
      relation: 'unknown',
      uncertainty: expect.stringContaining('may be a different etcd'),
    });
    expect(await evaluated('unknown', { ...baseRequest, acceptCluster: true })).toMatchObject({
      accepts: expect.stringContaining('no record'),
    });
  });

  test('are ignored if the earlier backups have none to compare', async () => {
    expect(await evaluated(undefined)).toMatchObject({
      generationId: GENERATION_ONE,
      relation: 'assumed',
      uncertainty: undefined,
      opens: undefined,
    });
  });
});
