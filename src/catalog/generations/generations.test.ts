import { describe, expect, test } from 'vitest';
import { keyOfData, keyOfManifest, seedAcceptance, seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_ONE, GENERATION_TWO, sampleRestore, seededBytes } from '../../../test/support/backups/manifests.ts';
import { RandomHistory } from '../../../test/support/backups/random-history.ts';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { type MemoryStore, memoryStore } from '../../../test/support/stores/memory-store.ts';
import { retentionVerdictsOn } from '../../backup/cleanup/verdicts.ts';
import { unknownBecause } from '../../format/history-comparison.ts';
import { findBackup } from '../find.ts';
import { readCatalog } from '../load.ts';
import type { Backup, Catalog } from '../types.ts';
import { assignGeneration, factsOfBackup } from './assignment.ts';
import { storedFieldsOf } from './facts.ts';
import { identifyOwner } from './identify.ts';
import { isOwnerInDoubt, unidentifiedOwnerOf, withOwner } from './owner.ts';
import { currentGeneration } from './states.ts';

const list = (store: MemoryStore): Promise<Catalog> => readCatalog([store], 'prod', { signal: new AbortController().signal });

function removedBy(catalog: Catalog, keepLast: number, nowMs: number): Backup[] {
  const verdicts = retentionVerdictsOn(catalog, 'local', { ...clusterConfig().retention, keepLast }, new Date(nowMs));
  return verdicts.filter(({ action }) => action === 'remove').map(({ id }) => findBackup(catalog, id));
}

test('the example in generations.ts happens as it says', async () => {
  const store = memoryStore('local');
  const production = { id: GENERATION_ONE, clusterId: 'a', keepLast: 3 };
  const staging = { id: GENERATION_TWO, clusterId: 'b', keepLast: 1 };
  const timeOf = (clock: string): string => `2026-11-22T${clock}:00.000Z`;
  const rows: string[] = [];

  async function addRow(clock: string, removed: readonly Backup[] = []): Promise<void> {
    for (const { manifest } of removed) for (const key of [keyOfManifest(manifest), keyOfData(manifest)]) store.objects.delete(key);
    const catalog = await list(store);
    const facts = catalog.facts.filter(({ time }) => time === timeOf(clock)).map(({ kind }) => kind);
    const states = [production, staging].flatMap(({ id }) => catalog.generations.find((each) => each.id === id)?.state ?? []);
    const labels = removed.map(({ manifest }) => `-${manifest.label}`);
    rows.push([clock, ...facts, ...states, findBackup(catalog, 'latest').manifest.label, ...labels].join(' '));
  }

  const observe = (clusterId: string) => ({ clusterId, revision: BigInt(100 + rows.length), raftTerm: 7n, raftIndex: 0n, hasQuorum: true });
  const identify = (catalog: Catalog, clusterId: string): Promise<Catalog> =>
    identifyOwner(catalog, {
      ...observe(clusterId),
      endpoint: '',
      compareRecords: () => Promise.resolve(unknownBecause('unreadable', 'it does not respond')),
    });

  /** Lists the store again, as the daemon does. @param clusterId undefined without endpoints */
  async function prune(clock: string, clusterId: string | undefined, keepLast: number): Promise<void> {
    const listed = await list(store);
    const isInDoubt = isOwnerInDoubt(listed);
    const measured = isInDoubt && clusterId !== undefined ? await identify(listed, clusterId) : listed;
    const owner = isInDoubt && measured.owner.kind === 'assumed' ? unidentifiedOwnerOf(listed, clusterId) : measured.owner;
    await addRow(clock, removedBy({ ...listed, owner }, keepLast, Date.parse(timeOf(clock))));
  }

  async function backUpAndPrune(clock: string, { id, clusterId, keepLast }: typeof production, label: string): Promise<void> {
    const time = timeOf(clock);
    const observed = observe(clusterId);
    const before = await identify(await list(store), clusterId);
    const assignment = assignGeneration(
      before,
      observed,
      { cluster: 'prod', acceptCluster: false, onNewGeneration: 'open' },
      seededBytes(1),
    );
    // A new generation gets a random ID. The test keeps its own.
    const generationId = assignment.parent === undefined ? id : assignment.generationId;
    const manifest = seedBackup([store], { time, label, clusterId, lineage: generationId, revision: String(observed.revision) });
    for (const fact of factsOfBackup(before, assignment, manifest)) seedAcceptance([store], { ...storedFieldsOf(fact), time });
    await prune(clock, clusterId, keepLast);
  }

  for (const hour of [1, 2, 3]) await backUpAndPrune(`0${hour}:00`, production, `p${hour}`);
  const restore = sampleRestore({ clusterId: 'b' });
  seedAcceptance([store], { kind: 'restore', time: timeOf('03:30'), lineage: production.id, clusterId: 'b', restore });
  await prune('03:30', staging.clusterId, staging.keepLast);
  await backUpAndPrune('04:00', staging, 's1');
  await backUpAndPrune('05:00', production, 'p4');
  await backUpAndPrune('06:00', staging, 's2');
  await prune('06:30', undefined, 1);
  seedAcceptance([store], { kind: 'accept', time: timeOf('06:45'), lineage: staging.id, clusterId: 'b' });
  await prune('06:45', staging.clusterId, staging.keepLast);

  expect(rows).toEqual([
    '01:00 active p1',
    '02:00 active p2',
    '03:00 active p3',
    '03:30 restore active p3',
    '04:00 active active s1',
    '05:00 clone active clone p4 -p1',
    '06:00 active clone p4 -s1',
    '06:30 active clone p4',
    '06:45 acceptance ended active s2',
  ]);
  const after32Days = removedBy(await list(store), 1, Date.parse('2026-12-25'));
  expect(after32Days.map(({ manifest }) => manifest.label)).toContain('p2');
});

describe('in random histories', async () => {
  const histories = Array.from({ length: 200 }, (_, seed) => new RandomHistory(seed));
  const cases = await Promise.all(histories.map(async ({ store, nowMs }) => ({ catalog: await list(store), nowMs })));
  const withOwnBackups = cases.filter(({ catalog }) => currentGeneration(catalog.generations) !== undefined);

  test('every state occurs, and the current generation is active or unaccepted', () => {
    const states = cases.flatMap(({ catalog }) => catalog.generations.map(({ state }) => state));
    expect(new Set(states)).toEqual(new Set(['imported', 'clone', 'unaccepted', 'active', 'ended']));
    const ofCurrent = withOwnBackups.map(({ catalog }) => currentGeneration(catalog.generations)?.state);
    expect(new Set(ofCurrent)).toEqual(new Set(['active', 'unaccepted']));
  });

  test('an unknown owner removes nothing', () => {
    const removed = withOwnBackups.flatMap(({ catalog, nowMs }) => removedBy({ ...catalog, owner: { kind: 'unknown' } }, 1, nowMs));
    expect(removed).toEqual([]);
  });

  test('an owner other than the current generation removes only its own backups', () => {
    const removals = cases.flatMap(({ catalog, nowMs }) =>
      catalog.generations
        .slice(0, -1)
        .flatMap(({ id }) => removedBy(withOwner(catalog, id), 1, nowMs).map(({ generationId }) => generationId === id)),
    );
    expect(new Set(removals)).toEqual(new Set([true]));
  });

  test('no owner removes the last verified backup of a generation that is not released', () => {
    for (const { catalog, nowMs } of cases) {
      const removed = new Set(catalog.generations.flatMap(({ id }) => removedBy(withOwner(catalog, id), 1, nowMs)));
      const verified = catalog.backups.filter(({ copies }) => copies.some((copy) => copy.verified));
      const keptIds = new Set(verified.filter((backup) => !removed.has(backup)).map(({ generationId }) => generationId));
      const protectedOnes = catalog.generations.filter(
        ({ id, isReleased }) => !isReleased && verified.some((each) => each.generationId === id),
      );
      expect(protectedOnes.filter(({ id }) => !keptIds.has(id))).toEqual([]);
    }
  });
});
