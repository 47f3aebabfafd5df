/**
 * Simulates random backup histories of a cluster, with clock jumps and killed processes. Whatever happens, no held
 * backup is removed, and the newest content of each history is kept.
 */
import { expect, test } from 'vitest';
import { withoutEvidence } from '../../../test/support/backups/clearance.ts';
import { keyOfData, keyOfManifest, seedBackup } from '../../../test/support/backups/backups.ts';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { seededBytes } from '../../../test/support/backups/manifests.ts';
import { type MemoryStore, memoryStore } from '../../../test/support/stores/memory-store.ts';
import { type Random, seeded } from '../../../test/support/random.ts';
import { releaseBackup } from '../../catalog/facts.ts';
import { earlierGenerationIds } from '../../catalog/generations/states.ts';
import { holdBackup } from '../../catalog/removal/hold.ts';
import { readCatalog } from '../../catalog/load.ts';
import { sweepCluster } from '../../catalog/removal/sweep.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { RetentionConfig } from '../../config/types.ts';
import { IMPORTED_GENERATION, newGenerationId } from '../../format/ids.ts';
import { parseKey } from '../../format/object-keys.ts';
import type { Manifest } from '../../format/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { pruneCluster } from './prune.ts';

const { signal } = new AbortController();
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const START = Date.parse('2026-06-01T00:00:00Z');
const RULES = ['keepLast', 'keepHourly', 'keepDaily', 'keepWeekly', 'keepMonthly'] as const;

/**
 * Wraps the stores for one simulated process, which may be killed at any call. Each call takes a random time, so that
 * other processes can overtake it.
 * @param onRemoval called when the process is about to delete a manifest
 */
function processOn(stores: readonly MemoryStore[], random: Random, onRemoval: (id: string) => void = () => {}): MemoryStore[] {
  const diesAt = random.below(3) === 0 ? random.below(60) : Infinity;
  let calls = 0;
  async function enter(ticks = 12): Promise<void> {
    calls += 1;
    if (calls > diesAt) throw new Error('killed');
    for (let left = random.below(ticks); left > 0; left -= 1) await Promise.resolve();
  }
  return stores.map((store) => ({
    ...store,
    get: async (...given) => (await enter(), store.get(...given)),
    head: async (...given) => (await enter(), store.head(...given)),
    put: async (...given) => (await enter(), store.put(...given)),
    async delete(key, options) {
      const parsed = parseKey(key);
      if (parsed?.type === 'manifest') onRemoval(parsed.id);
      await enter(400);
      return store.delete(key, options);
    },
    async *list(...given) {
      await enter();
      yield* store.list(...given);
    },
  }));
}

class Simulation {
  readonly random: Random;
  readonly stores = [memoryStore('disk'), memoryStore('bucket')];
  /** How far the clock of each of the two hosts is ahead. */
  readonly clocks = [0, 0];
  readonly story: string[] = [];
  /** Maps a backup ID to its manifest and the stores on which it is held. */
  readonly held = new Map<string, { readonly manifest: Manifest; readonly on: readonly string[] }>();
  readonly released = new Set<string>();
  /** The newest content of each history. */
  readonly newest = new Map<string, Manifest>();
  readonly bytes: (length: number) => Uint8Array;
  nowMs = START;
  revision = 1;
  raftIndex = 1;
  generationId: string;
  listing: Catalog | undefined;

  constructor(seed: number) {
    this.random = seeded(seed);
    this.bytes = seededBytes(seed);
    this.generationId = newGenerationId(this.bytes);
  }

  clock(): Date {
    return new Date(this.nowMs + this.clocks[this.random.below(2)]!);
  }

  /** The clock of a host also sets the modification times on its disk. */
  begin(): { readonly tool: string; readonly now: Date; readonly random: Simulation['bytes']; readonly signal: AbortSignal } {
    const now = this.clock();
    [this.stores[0]!.now, this.stores[1]!.now] = [now, new Date(this.nowMs)];
    return { tool: 'test', now, random: this.bytes, signal };
  }

  read(): Promise<Catalog> {
    return readCatalog(this.stores, 'prod', { signal });
  }

  async backUp(): Promise<void> {
    const { now } = this.begin();
    const catalog = await this.read();
    this.revision += this.random.below(3);
    this.raftIndex += 1 + this.random.below(9);
    const own = catalog.backups.filter(({ generationId }) => generationId === this.generationId);
    const manifest = seedBackup(this.stores, {
      time: now.toISOString(),
      lineage: this.generationId,
      parent: own.at(-1)?.id,
      // Older manifests have no `follows` field.
      follows: this.random.below(3) === 0 ? undefined : earlierGenerationIds(catalog, this.generationId),
      revision: String(this.revision),
      history: { relation: own.length === 0 ? 'first' : 'same', raftIndex: String(this.raftIndex), records: [] },
    });
    this.newest.set(this.generationId, manifest);
    this.story.push(`backup ${manifest.id} at revision ${manifest.revision} of ${this.generationId}`);
  }

  import(): void {
    const { now } = this.begin();
    const imported = {
      name: this.random.below(2) === 0 ? 'a.db' : 'b-2026-05-01.db',
      sha256: 'e'.repeat(64),
      modified: now.toISOString(),
      members: 1,
    };
    const { id } = seedBackup(this.stores, { time: now.toISOString(), lineage: IMPORTED_GENERATION, revision: '5', imported });
    this.story.push(`import ${id}`);
  }

  async hold({ backups }: Pick<Catalog, 'backups'>, id?: string, stores: readonly MemoryStore[] = this.stores): Promise<void> {
    const context = this.begin();
    const backup = id === undefined ? backups[this.random.below(backups.length)] : backups.find((each) => each.id === id);
    if (backup === undefined) return;
    try {
      const outcomes = await holdBackup(stores, backup, 'needed', { ...context, timeoutMs: 50 });
      const on = outcomes.flatMap(({ store, error }) =>
        error === undefined && backup.copies.some((copy) => copy.store === store && copy.manifest === 'present') ? [store] : [],
      );
      this.held.set(backup.id, { manifest: backup.manifest, on });
      this.story.push(`hold ${backup.id} on ${on.join(', ')}`);
    } catch {
      this.story.push(`no hold of ${backup.id}`);
    }
  }

  async release(): Promise<void> {
    const context = this.begin();
    const catalog = await this.read();
    const backup = catalog.backups.find(({ id }) => this.held.has(id));
    if (backup === undefined) return;
    this.held.delete(backup.id);
    const { releasedGeneration } = await releaseBackup(this.stores, catalog, backup, context);
    if (releasedGeneration !== undefined) this.released.add(releasedGeneration);
    this.story.push(`release ${backup.id} ${releasedGeneration ?? ''}`);
  }

  async prune(): Promise<void> {
    const { now } = this.begin();
    const rule = RULES[this.random.below(RULES.length)]!;
    const policy: RetentionConfig = {
      ...clusterConfig().retention,
      [rule]: 1 + this.random.below(3),
      keepWithinMs: this.random.below(2) * 7 * DAY_MS,
      maxRemovals: 1 + this.random.below(5),
    };
    const others: Promise<void>[] = [];
    const before = await this.read();
    const stores = processOn(this.stores, this.random, (id) => {
      if (this.random.below(2) === 0) others.push(this.hold(before, id));
    });
    const catalog = this.random.below(3) === 0 ? this.listing : undefined;
    const context = { config: daemonConfig('', []), signal, logger: silentLogger, now: () => now, progress: () => {} };
    const result = await pruneCluster(stores, 'prod', policy, { dryRun: false, catalog }, context).catch(() => undefined);
    await Promise.all(others);
    const gone = result?.lines.filter(({ outcome }) => outcome === 'removed').map(({ id, store }) => `${id} on ${store}`) ?? ['killed'];
    this.story.push(`prune by a clock of ${now.toISOString()} with ${rule}: ${gone.join(', ')}`);
  }

  async sweep(now: Date, stores: readonly MemoryStore[] = this.stores): Promise<void> {
    const catalog = await this.read();
    for (const store of stores)
      await sweepCluster(store, { clearance: withoutEvidence(catalog, now), stores, graceMs: DAY_MS, now, signal });
  }

  /** Returns the backups that should exist but do not. */
  lost(): string[] {
    const isGone = (manifest: Manifest, on: readonly string[]): boolean =>
      this.stores.some(
        ({ name, objects }) => on.includes(name) && !(objects.has(keyOfData(manifest)) && objects.has(keyOfManifest(manifest))),
      );
    const held = Array.from(this.held.values(), ({ manifest, on }) => (isGone(manifest, on) ? [`held ${manifest.id}`] : []));
    const newest = Array.from(this.newest, ([generationId, manifest]) =>
      !this.released.has(generationId) && isGone(manifest, ['disk', 'bucket']) ? [`the newest ${manifest.id}`] : [],
    );
    return [...held, ...newest].flat();
  }
}

test.each(Array.from({ length: 30 }, (_, seed) => seed))(
  'no held backup is removed, and the newest content of each history is kept (seed %i)',
  async (seed) => {
    const simulation = new Simulation(seed);
    const { random, clocks, story } = simulation;
    for (let step = 0; step < 30; step += 1) {
      simulation.nowMs += (1 + random.below(40)) * HOUR_MS;
      const chance = random.below(20);
      if (chance < 8) await simulation.backUp();
      else if (chance < 12) await simulation.prune();
      else if (chance === 12) await simulation.hold(await simulation.read(), undefined, processOn(simulation.stores, random));
      else if (chance === 13) await simulation.release();
      else if (chance === 14) simulation.import();
      else if (chance === 15) simulation.listing = await simulation.read();
      else if (chance === 16)
        await simulation.sweep(simulation.clock(), processOn(simulation.stores, random)).catch(() => story.push('a sweep was killed'));
      else if (chance === 17) {
        // The cluster is restored from an older backup, and starts a new history.
        [simulation.generationId, simulation.revision, simulation.raftIndex] = [
          newGenerationId(simulation.bytes),
          1 + random.below(simulation.revision),
          4,
        ];
        story.push(`restore: ${simulation.generationId}`);
      } else {
        const jumpMs = (random.below(121) - 60) * DAY_MS;
        const which = random.below(3);
        for (const host of clocks.keys()) if (which === 2 || which === host) clocks[host] = random.below(3) === 0 ? 0 : jumpMs;
        story.push(`clocks: ${clocks.map((ms) => ms / DAY_MS).join(', ')} days`);
      }
    }
    await simulation.sweep(new Date(simulation.nowMs + 200 * DAY_MS));
    expect(simulation.lost(), story.join('\n')).toEqual([]);
  },
);
