import { expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_TWO } from '../../../test/support/backups/manifests.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import type { GenerationFact } from '../../catalog/generations/facts.ts';
import { readCatalog } from '../../catalog/load.ts';
import { findReplacement } from './gap.ts';

const at = (clock: string): string => `2026-11-22T${clock}:00.000Z`;

test('the time between two clusters is a gap, unless a record shows that the new one did not exist yet', async () => {
  const stores = [memoryStore('local')];
  seedBackup(stores, { time: at('08:00') });
  const { id, clusterId } = seedBackup(stores, { time: at('12:00'), lineage: GENERATION_TWO, clusterId: 'b0b' });
  const listed = await readCatalog(stores, 'prod', { signal: new AbortController().signal });
  const accepted = { ...listed, generations: listed.generations.map((each) => ({ ...each, state: listed.generations[0]!.state })) };
  const restored = { ...accepted, facts: [{ kind: 'restore', clusterId, time: at('11:00') } as GenerationFact] };
  const replacementAt = (catalog: typeof listed, clock: string): string | undefined =>
    findReplacement(catalog, listed.backups[0]!, Date.parse(at(clock)))?.id;

  expect(replacementAt(accepted, '10:00')).toBe(id);
  expect(replacementAt(restored, '10:00')).toBeUndefined();
  expect(replacementAt(restored, '11:30')).toBe(id);
  // Nobody has accepted this cluster, so it may only share the name.
  expect(replacementAt(listed, '11:30')).toBeUndefined();
});
