/** Production and its clone write to one name in one store, each with its own rules, in any order. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { keyOfData, keyOfManifest, seedAcceptance, seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_ONE, GENERATION_TWO, type ManifestFields, sampleRestore } from '../../../test/support/backups/manifests.ts';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { withOwner } from './owner.ts';
import { findBackup } from '../find.ts';
import { earlierGenerationIds, generationsOutlivedBy } from './states.ts';
import { readCatalog } from '../load.ts';
import type { Catalog } from '../types.ts';
import { obsoleteSegments } from '../../changes/retention.ts';
import type { Manifest } from '../../format/types.ts';
import { retentionVerdictsOn } from '../../backup/cleanup/verdicts.ts';

const { signal } = new AbortController();
const HOUR_MS = 3_600_000;
const PRODUCTION = { lineage: GENERATION_ONE, clusterId: 'cdf818194e3a8c32' };
const STAGING = { lineage: GENERATION_TWO, clusterId: sampleRestore().clusterId };

type Site = typeof PRODUCTION & ManifestFields;

class SharedStore {
  readonly store = memoryStore('local');
  readonly #segments: { key: string; generationId: string; first: bigint; last: bigint; storedMs: number }[] = [];
  nowMs = Date.parse('2026-11-22T10:00:00Z');

  static async withThreeBackups(site: Site = PRODUCTION): Promise<SharedStore> {
    const shared = new SharedStore();
    for (let count = 0; count < 3; count++) await shared.run(site, 10);
    return shared;
  }

  list(): Promise<Catalog> {
    return readCatalog([this.store], 'prod', { signal });
  }

  announceRestore(): void {
    const time = new Date(this.nowMs).toISOString();
    seedAcceptance([this.store], {
      kind: 'restore',
      time,
      lineage: GENERATION_ONE,
      clusterId: STAGING.clusterId,
      restore: sampleRestore(),
    });
  }

  /** Takes a backup an hour later, and prunes. @returns the generations of what the run removes */
  async run(site: Site, keepLast: number): Promise<{ backups: string[]; segments: string[] }> {
    this.nowMs += HOUR_MS;
    await this.#backUp(site);
    const catalog = withOwner(await this.list(), site.lineage);
    const verdicts = retentionVerdictsOn(catalog, 'local', { ...clusterConfig().retention, keepLast }, new Date(this.nowMs));
    const removed = verdicts.filter(({ action }) => action === 'remove').map(({ id }): Manifest => findBackup(catalog, id).manifest);
    for (const key of [...removed.map(keyOfManifest), ...removed.map(keyOfData)]) this.store.objects.delete(key);
    const segments = obsoleteSegments(catalog, ['local'], { segments: this.#segments, keepMs: keepLast * HOUR_MS }, this.nowMs);
    return { backups: removed.map(({ lineage }) => lineage), segments: segments.map(({ generationId }) => generationId) };
  }

  async #backUp(site: Site): Promise<void> {
    const before = await this.list();
    const time = new Date(this.nowMs).toISOString();
    const revision = BigInt(100 + this.#segments.filter(({ generationId }) => generationId === site.lineage).length);
    this.#segments.push({ key: time, generationId: site.lineage, first: revision, last: revision, storedMs: this.nowMs });
    const marks = [{ time, revision: String(revision) }];
    const { id } = seedBackup([this.store], {
      ...site,
      time,
      marks,
      revision: String(revision),
      follows: earlierGenerationIds(before, site.lineage),
    });
    for (const { id: lineage, clusterId } of generationsOutlivedBy(before, site.lineage))
      seedAcceptance([this.store], { kind: 'clone', time, lineage, clusterId, backup: id });
  }
}

test('each run removes only backups and changes of its own cluster, and `latest` stays with an original that was seen running', async () => {
  const runs = fc.array(fc.record({ isProduction: fc.boolean(), keepLast: fc.integer({ min: 1, max: 4 }) }), {
    minLength: 4,
    maxLength: 14,
  });
  const property = fc.asyncProperty(runs, fc.boolean(), async (schedule, isRestored) => {
    const shared = await SharedStore.withThreeBackups();
    if (isRestored) shared.announceRestore();
    const staging = isRestored ? STAGING : { ...STAGING, clusterId: PRODUCTION.clusterId };
    let hasStagingRun = false;
    let isSeenRunning = false;
    for (const { isProduction, keepLast } of schedule) {
      const site = isProduction ? PRODUCTION : staging;
      hasStagingRun ||= !isProduction;
      isSeenRunning ||= isProduction && hasStagingRun;
      const { backups, segments } = await shared.run(site, keepLast);
      expect([...backups, ...segments].filter((lineage) => lineage !== site.lineage)).toEqual([]);

      const catalog = await shared.list();
      expect(catalog.backups.filter(({ manifest }) => manifest.lineage === site.lineage).length).toBeLessThanOrEqual(keepLast);
      expect(catalog.backups.filter(({ doubt }) => doubt !== undefined)).toEqual([]);
      expect(findBackup(catalog, 'latest').manifest.lineage).toBe((isSeenRunning ? PRODUCTION : site).lineage);
    }
  });
  await fc.assert(property, { numRuns: 30, seed: 1 });
});

test.each(['is released', 'has had no backup for 32 days'])('after a restore, the old cluster is pruned once it %s', async (ending) => {
  const shared = await SharedStore.withThreeBackups();
  shared.announceRestore();
  expect((await shared.run(STAGING, 1)).backups).toEqual([]);
  if (ending === 'is released') seedAcceptance([shared.store], { kind: 'release', ...PRODUCTION });
  else shared.nowMs += 32 * 24 * HOUR_MS;
  expect((await shared.run(STAGING, 1)).backups).toContain(PRODUCTION.lineage);
});

test('shorter rules apply at once, but only after 25 hours if etcd has restarted with them, as on a copied VM', async () => {
  const changed = { ...PRODUCTION, retention: 'shorter' };
  const running = await SharedStore.withThreeBackups({ ...PRODUCTION, retention: 'longer' });
  expect((await running.run(changed, 1)).backups).toHaveLength(3);

  const restarted = await SharedStore.withThreeBackups({ ...PRODUCTION, retention: 'longer' });
  expect(await restarted.run({ ...changed, raftTerm: '8' }, 1)).toEqual({ backups: [], segments: [] });
  restarted.nowMs += 24 * HOUR_MS;
  expect((await restarted.run({ ...changed, raftTerm: '8' }, 1)).backups).toHaveLength(4);
});
