import { describe, expect, test } from 'vitest';
import { seedAcceptance, seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_ONE, GENERATION_TWO } from '../../../test/support/backups/manifests.ts';
import { sampleSuccession } from '../../../test/support/backups/successions.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import { type Succession, withChoice } from '../../format/succession.ts';
import { findBackup } from '../find.ts';
import { readCatalog } from '../load.ts';
import { retentionView } from '../retention-view.ts';
import type { Catalog } from '../types.ts';
import { currentGeneration, isAccepted } from './states.ts';
import { detectGeneration } from './continuity.ts';
import { acceptedClusterIds, votersBeforeRestore, votersReached } from './cluster-ids.ts';
import { backupsOfCluster } from './owner.ts';

const GENERATIONS = { a: GENERATION_ONE, b: GENERATION_TWO, c: '33333333333333ab' };
const FOLLOWS = { a: undefined, b: [GENERATION_ONE], c: [GENERATION_TWO, GENERATION_ONE] };
const at = (hour: number): string => `2026-11-22T${hour}:00:00.000Z`;
/** Cluster a was recovered as b at 11:00. */
const ab = sampleSuccession();

/** @param backups the cluster and the hour of each, such as `a10` */
function catalogOf(backups: readonly string[], records: readonly Succession[], restored?: string): Promise<Catalog> {
  const store = memoryStore('disk');
  for (const [index, name] of backups.entries()) {
    const clusterId = name[0] as keyof typeof GENERATIONS;
    const follows = FOLLOWS[clusterId];
    const identity = { clusterId, clusterIdAtEnd: clusterId, lineage: GENERATIONS[clusterId], ...(follows && { follows }) };
    const content = { revision: String(100 + index), keyCount: 1, voters: clusterId === 'a' ? 3 : 1 };
    seedBackup([store], { time: at(Number(name.slice(1))), label: name, ...identity, ...content });
  }
  const about = { lineage: IMPORTED_GENERATION, time: at(11) };
  for (const succession of records) seedAcceptance([store], { ...about, kind: 'succession', clusterId: succession.successor, succession });
  if (restored !== undefined) seedAcceptance([store], { ...about, kind: 'restore', clusterId: restored });
  return readCatalog([store], 'prod', { signal: new AbortController().signal });
}

const latestOf = (catalog: Catalog, reference = 'latest'): string | undefined => findBackup(catalog, reference).manifest.label;
const pinsOf = (catalog: Catalog): unknown[] => retentionView(catalog, 'disk').pins.map(({ id }) => findBackup(catalog, id).manifest.label);

describe('after a recovery', () => {
  test('the successor is accepted before its first backup, unless the recovery was undone', async () => {
    expect(acceptedClusterIds(await catalogOf(['a10'], [ab]))).toEqual(['a', 'b']);
    expect(acceptedClusterIds(await catalogOf(['a10', 'b12'], [ab]))).toEqual(['a', 'b']);
    expect(acceptedClusterIds(await catalogOf(['a10'], [ab, { ...ab, withdrawn: true }]))).toEqual(['a']);
  });

  test('later backups of the old cluster never become latest, and cast no doubt on any timestamp', async () => {
    const catalog = await catalogOf(['a10', 'b12', 'a13', 'a14'], [ab]);
    expect([latestOf(catalog), latestOf(catalog, '2026-11-22T13:30'), latestOf(catalog, '2026-11-22T10:30')]).toEqual([
      'b12',
      'b12',
      'a10',
    ]);
    expect(catalog.backups.map(({ supersededBy, doubt }) => supersededBy ?? doubt)).toEqual([undefined, undefined, 'b', 'b']);
    expect(catalog.generations.map(isAccepted)).toEqual([true, true]);
    expect(pinsOf(catalog)).toEqual(['a10']);
    expect(latestOf(await catalogOf(['a10', 'a13'], [ab]))).toBe('a10');
  });

  test('each cluster continues its own generation, and counts only its own backups for its schedule', async () => {
    const catalog = await catalogOf(['a10', 'b12', 'a13'], [ab]);
    const detect = (clusterId: string): unknown =>
      detectGeneration(catalog, { clusterId, revision: 900n, raftTerm: 900n, raftIndex: 900n });
    expect(['a', 'b', 'f'].map(detect)).toMatchObject([
      { generationId: GENERATION_ONE },
      { generationId: GENERATION_TWO },
      { kind: 'new' },
    ]);
    const own = (clusterId: string | undefined): unknown => backupsOfCluster(catalog, clusterId).map(({ manifest }) => manifest.label);
    expect(['a', 'b', undefined].map(own)).toEqual([['a10', 'a13'], ['b12'], ['a10', 'b12']]);
  });

  test("the successor's backup is latest although its clock is behind", async () => {
    const catalog = await catalogOf(['a10', 'a15', 'a16', 'b12'], [ab]);
    expect(latestOf(catalog)).toBe('b12');
    expect(currentGeneration(catalog.generations)).toMatchObject({ clusterId: 'b', state: 'active' });
  });

  test('a second recovery supersedes both earlier clusters', async () => {
    const bc = sampleSuccession({ id: '20261122T130000000Z-bbbbbb', time: at(13), predecessor: 'b', successor: 'c' });
    const catalog = await catalogOf(['a10', 'b12', 'c14', 'b15', 'a16'], [ab, bc]);
    expect(latestOf(catalog)).toBe('c14');
    expect(catalog.backups.map(({ supersededBy }) => supersededBy)).toEqual([undefined, undefined, undefined, 'c', 'c']);
  });

  test.each([
    ['undone', { ...ab, withdrawn: true as const }],
    ['overruled', withChoice({ ...ab, contested: true }, 'a', new Date(0))],
  ])('that was %s, the old cluster is the current one again', async (_, record) => {
    const catalog = await catalogOf(['a10', 'a12', 'b13'], [ab, record]);
    expect(latestOf(catalog)).toBe('a12');
    expect(currentGeneration(catalog.generations)).toMatchObject({ clusterId: 'a', state: 'active' });
    expect(votersBeforeRestore(catalog, 'a')).toBeUndefined();
  });

  test('that is contested, every backup of both clusters is kept', async () => {
    expect(pinsOf(await catalogOf(['a10', 'b12', 'a13'], [{ ...ab, contested: true }]))).toEqual(['a10', 'b12', 'a13']);
  });
});

test('a restore record alone supersedes nothing, but shows how many voters the cluster had', async () => {
  const catalog = await catalogOf(['a10', 'a13'], [], 'b');
  expect(latestOf(catalog)).toBe('a13');
  expect(['a', 'b', 'f'].map((clusterId) => votersBeforeRestore(catalog, clusterId))).toEqual([undefined, 3, undefined]);
  expect(votersBeforeRestore(await catalogOf(['a10', 'b12'], [], 'b'), 'b')).toBe(3);
});

test("the old cluster's backups do not show that its successor has regained its size", async () => {
  expect(votersReached(await catalogOf(['a10', 'b12', 'a13'], [ab]))).toEqual({ a: 3, b: 1 });
});
