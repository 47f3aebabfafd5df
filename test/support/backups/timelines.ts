/** Catalogs and change logs whose times are whole hours after `START`. */
import type { Backup, Catalog } from '../../../src/catalog/types.ts';
import { catalogOf } from './generations.ts';
import { GENERATION_ONE, sampleManifest } from './manifests.ts';

export const HOUR = 3_600_000;
export const START = Date.parse('2026-11-01T00:00:00.000Z');

export interface Seeded {
  readonly hour: number;
  readonly revision: number;
  readonly first?: number;
  readonly generationId?: string;
}

export function catalogWith(seeds: readonly Seeded[]): Catalog {
  const backups = seeds.map(({ hour, revision, first = revision, generationId = GENERATION_ONE }): Backup => {
    const timeMs = START + hour * HOUR;
    const time = new Date(timeMs).toISOString();
    const marks = [{ time, revision: String(revision) }];
    const manifest = sampleManifest({ time, revision: String(revision), compactRevision: String(first), lineage: generationId, marks });
    const copy = { store: 'a', manifest: 'present', data: 'present', check: undefined, intactMs: {}, verified: true } as const;
    const unset = { held: undefined, suspect: undefined, proof: undefined };
    const { id, cluster } = manifest;
    return {
      id,
      cluster,
      generationId,
      timeMs,
      asOfMs: timeMs,
      manifest,
      copies: [copy],
      state: 'complete',
      unasked: [],
      drills: [],
      ...unset,
    };
  });
  return catalogOf(backups);
}

export const segment = (hour: number, first: number, last: number, generationId = GENERATION_ONE) => ({
  key: `${generationId}/${first}-${last}`,
  generationId,
  first: BigInt(first),
  last: BigInt(last),
  storedMs: START + hour * HOUR,
});

/** A backup every six hours, and ten revisions an hour. */
export const steady = (days: number): Seeded[] =>
  Array.from({ length: days * 4 }, (_, index) => ({ hour: index * 6, revision: 100 + index * 60 }));
export const hourly = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, index) => segment(from + index + 1, 101 + (from + index) * 10, 110 + (from + index) * 10));
