/** Backups and facts for tests of generations that need no store. */
import { decodeFact, type GenerationFact } from '../../../src/catalog/generations/facts.ts';
import { ASSUMED_OWNER } from '../../../src/catalog/generations/owner.ts';
import { generationsOf } from '../../../src/catalog/generations/states.ts';
import type { Backup, Catalog } from '../../../src/catalog/types.ts';
import type { Acceptance } from '../../../src/format/types.ts';
import { type ManifestFields, sampleAcceptance, sampleManifest } from './manifests.ts';

/** A backup at this hour of 2026-11-22. */
export function backupAt(hour: number, fields: ManifestFields = {}): Backup {
  const manifest = sampleManifest({ time: `2026-11-22T${String(hour).padStart(2, '0')}:00:00.000Z`, ...fields });
  const { id, cluster, lineage: generationId, suspect, host } = manifest;
  const timeMs = Date.parse(manifest.time);
  const unset = { copies: [], unasked: [], drills: [], held: undefined, proof: undefined };
  return {
    id,
    cluster,
    generationId,
    timeMs,
    asOfMs: timeMs,
    manifest,
    state: 'complete',
    suspect,
    ...(host !== undefined && { host }),
    ...unset,
  };
}

/** @param fields those of the stored object */
export function storedFact(fields: Partial<Acceptance>): GenerationFact {
  return decodeFact(sampleAcceptance(fields));
}

export function catalogOf(backups: readonly Backup[], facts: readonly GenerationFact[] = []): Catalog {
  const empty = { discontinuities: [], anomalies: [], leftovers: [], drills: [], addresses: new Map(), unreachable: [] };
  return { cluster: 'prod', backups, facts, generations: generationsOf(backups, facts), owner: ASSUMED_OWNER, ...empty };
}
