/**
 * Fills a store with what several clusters and their operators could have written to one name. It uses only the stored
 * formats, and is more careless than the product: facts also arrive late, twice, or about the wrong generation.
 */
import { IMPORTED_GENERATION, newGenerationId } from '../../../src/format/ids.ts';
import type { Acceptance, HistoryRelation } from '../../../src/format/types.ts';
import { type Random, seeded } from '../random.ts';
import { type MemoryStore, memoryStore } from '../stores/memory-store.ts';
import { keyOfData, keyOfManifest, seedAcceptance, seedBackup, seedCheck } from './backups.ts';
import { sampleRestore, seededBytes } from './manifests.ts';
import { sampleSuccession } from './successions.ts';

const MINUTE_MS = 60_000;
const DAY_MINUTES = 1440;
const PAUSES_MINUTES = [1, 5, 60, 60, 60, 60, 600, DAY_MINUTES, 20 * DAY_MINUTES];

export interface Site {
  readonly generationId: string;
  readonly clusterId: string;
  readonly endpoint: string;
  revision: number;
  raftTerm: number;
  rules: string;
  lastBackup?: string;
}

export class RandomHistory {
  readonly store: MemoryStore = memoryStore('local');
  readonly sites: Site[] = [];
  readonly segments: { key: string; generationId: string; first: bigint; last: bigint; storedMs: number }[] = [];
  nowMs = Date.parse('2026-06-01T00:00:00Z');
  readonly #random: Random;
  readonly #bytes: (length: number) => Uint8Array;

  constructor(seed: number) {
    this.#random = seeded(seed);
    this.#bytes = seededBytes(seed);
    this.#addSite('a');
    const backUp = (): void => this.#backUp(this.#pick(this.sites));
    const backUpNewest = (): void => this.#backUp(this.sites.at(-1)!);
    const events = [
      ...Array.from({ length: 6 }, () => backUp),
      ...Array.from({ length: 4 }, () => backUpNewest),
      () => this.#restore(),
      () => this.#recover(),
      () => this.#copyOrRollBack(),
      () => this.#restart(),
      () => this.#import(),
      () => this.#record({ kind: 'accept' }),
      () => this.#record({ kind: this.#pick(['release', 'release', 'ended', 'succession']) }),
    ];
    for (let left = 2 + this.#random.below(28); left > 0; left--) {
      this.nowMs += this.#pick(PAUSES_MINUTES) * MINUTE_MS;
      this.#pick(events)();
    }
    this.nowMs += this.#pick(PAUSES_MINUTES) * MINUTE_MS;
  }

  #backUp(site: Site): void {
    const { generationId, clusterId, endpoint, raftTerm, rules } = site;
    const position = this.sites.indexOf(site);
    const first = BigInt(site.revision + 1);
    site.revision += 1 + this.#random.below(5);
    this.segments.push({ key: `${this.segments.length}`, generationId, first, last: BigInt(site.revision), storedMs: this.nowMs });

    const clockErrorMs = this.#oneIn(15) ? (this.#random.below(7) - 3) * DAY_MINUTES * MINUTE_MS + 1 : 0;
    const time = new Date(this.nowMs + clockErrorMs).toISOString();
    const revision = String(this.#oneIn(25) ? 1 : site.revision);
    const continuing: HistoryRelation = this.#oneIn(10) ? 'unknown' : 'same';
    const relation = site.lastBackup === undefined ? this.#pick<HistoryRelation>(['first', 'other', 'other']) : continuing;
    const earlier = this.sites.slice(0, position).map((each) => each.generationId);
    const manifest = seedBackup([this.store], {
      time,
      lineage: generationId,
      clusterId,
      clusterIdAtEnd: clusterId,
      parent: site.lastBackup,
      follows: earlier.length === 0 || this.#oneIn(4) ? undefined : earlier.toReversed().slice(0, 8),
      member: { id: '1', name: 'm1', endpoint, role: 'leader' },
      revision,
      compactRevision: '1',
      raftTerm: String(raftTerm),
      marks: [{ time, revision }],
      history: { relation, raftIndex: revision, records: [`1.0:000${this.#random.below(4)}`] },
      retention: rules,
      keyCount: this.#oneIn(12) ? 1 : 100,
      voters: this.#pick([1, 3, 5]),
      suspect: this.#oneIn(20) ? 'damaged' : undefined,
    });
    site.lastBackup = manifest.id;

    if (this.#oneIn(25)) seedCheck([this.store], { kind: 'hold', id: manifest.id, time: this.#time });
    if (this.#oneIn(20)) this.store.objects.delete(keyOfData(manifest));
    if (this.#oneIn(20)) for (const key of [keyOfData(manifest), keyOfManifest(manifest)]) this.store.objects.delete(key);
    for (const later of this.sites.slice(position + 1))
      if (later.lastBackup !== undefined && this.#oneIn(2)) this.#record({ kind: 'clone', backup: manifest.id }, later);
  }

  /** Stores one of the three meanings of the kind `restore`, or nothing, as other tools do. */
  #restore(): void {
    const source = this.#pick(this.sites);
    const site = this.#addSite(this.#oneIn(4) ? this.#pick(this.sites).clusterId : this.#newClusterId());
    const restore = { lineage: source.generationId, restore: sampleRestore({ clusterId: site.clusterId }) };
    const withoutRecord = { lineage: source.generationId };
    const accepted = { lineage: IMPORTED_GENERATION, reason: 'rebuilt' };
    if (this.#oneIn(5)) return;
    if (this.#oneIn(5)) this.#backUp(site);
    this.nowMs += this.#pick([0, 5, 30]) * MINUTE_MS;
    const fields = this.#pick([restore, restore, withoutRecord, accepted]);
    seedAcceptance([this.store], { kind: 'restore', time: this.#time, clusterId: site.clusterId, ...fields });
  }

  #recover(): void {
    const predecessor = this.#pick(this.sites).clusterId;
    const successor = this.#addSite(this.#newClusterId()).clusterId;
    const time = this.#time;
    const choice = { clusterId: this.#pick([predecessor, successor]), serial: 1, time };
    const outcome = this.#pick([{}, {}, {}, { contested: true }, { withdrawn: true }, { contested: true, choice }] as const);
    const id = `${time.replaceAll(/[-:.]/g, '')}-aaaaaa`;
    const succession = sampleSuccession({ id, predecessor, successor, time, ...outcome });
    const about = { time, lineage: IMPORTED_GENERATION, clusterId: successor };
    if (!this.#oneIn(3)) seedAcceptance([this.store], { ...about, kind: 'restore' });
    seedAcceptance([this.store], { ...about, kind: 'succession', succession });
  }

  #copyOrRollBack(): void {
    const { clusterId, revision, raftTerm } = this.#pick(this.sites);
    Object.assign(this.#addSite(clusterId), { revision: this.#random.below(revision + 1), raftTerm: raftTerm + 1 });
  }

  #restart(): void {
    const site = this.#pick(this.sites);
    site.raftTerm += 1;
    site.rules = this.#pick(['long', 'short']);
  }

  #import(): void {
    const imported = { name: 'a.db', sha256: 'e'.repeat(64), modified: this.#time, members: 1 };
    seedBackup([this.store], { time: this.#time, lineage: IMPORTED_GENERATION, clusterId: '0', imported });
  }

  #record(fields: Partial<Acceptance>, { generationId, clusterId, lastBackup }: Site = this.#pick(this.sites)): void {
    const backup = lastBackup === undefined || this.#oneIn(10) ? {} : { backup: lastBackup };
    seedAcceptance([this.store], { time: this.#time, lineage: generationId, clusterId, ...backup, ...fields });
  }

  #addSite(clusterId: string): Site {
    const endpoint = `http://10.0.0.${1 + this.#random.below(3)}:2379`;
    const rules = this.#pick(['long', 'short']);
    const site = { generationId: newGenerationId(this.#bytes), clusterId, endpoint, revision: this.#random.below(40), raftTerm: 2, rules };
    this.sites.push(site);
    return site;
  }

  #newClusterId(): string {
    return (0xb0 + this.sites.length).toString(16);
  }

  get #time(): string {
    return new Date(this.nowMs).toISOString();
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)]!;
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0;
  }
}
