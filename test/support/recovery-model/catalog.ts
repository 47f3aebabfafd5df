/** Applies the real choice of backups to a modelled store. Each write of the model is one key. */
import { isEligible, isNewestAcceptedUnconfirmed, newestAcceptedBackup } from '../../../src/catalog/choice.ts';
import { withEmptiedMarked } from '../../../src/catalog/generations/emptied.ts';
import { confirmedIdsOf } from '../../../src/catalog/generations/states.ts';
import type { Backup, Catalog } from '../../../src/catalog/types.ts';
import { chooseBackup } from '../../../src/restore/choose-backup.ts';
import { catalogOf, storedFact } from '../backups/generations.ts';
import { sampleManifest } from '../backups/manifests.ts';

interface Stored {
  readonly clusterId: string;
  readonly history: number;
  readonly writes: readonly number[];
}

const MANIFEST = sampleManifest();
const COPY = { store: 'store', manifest: 'present', data: 'present', check: undefined, intactMs: {}, verified: true } as const;
const FACTS = {
  cluster: 'prod',
  copies: [COPY],
  state: 'complete',
  unasked: [],
  held: undefined,
  suspect: undefined,
  proof: undefined,
  drills: [],
} as const;

const generationIdOf = ({ clusterId, history }: Stored): string => `${clusterId} ${history}`;

/** Returns the backups that a hint offers as a source. Those in a `diff` command are only compared. */
export function backupsOfferedIn(hint: string): string[] {
  return hint.replaceAll(/`etcd-warden diff [^`]*`/g, '').match(/backup-\d+/g) ?? [];
}

/** Lists one store. Most commands find it unchanged, and building a catalog is slow. */
export class CatalogCache<Data extends Stored> {
  readonly #listed = new Map<string, ModelCatalog<Data>>();

  /** @param stored only grows */
  list(stored: readonly Data[], isAccepted: (data: Data) => boolean): ModelCatalog<Data> {
    const key = stored.map(isAccepted).join();
    const catalog = this.#listed.get(key) ?? new ModelCatalog(stored, isAccepted);
    this.#listed.set(key, catalog);
    return catalog;
  }
}

export class ModelCatalog<Data extends Stored> {
  readonly #catalog: Catalog;
  readonly #accepted: Data | undefined;
  readonly #dataById = new Map<string | undefined, Data>();

  /** @param stored oldest first. The ID of each is `backup-INDEX` */
  constructor(stored: readonly Data[], isAccepted: (data: Data) => boolean) {
    const listed = stored.map((data, index): Backup => {
      const { clusterId, writes } = data;
      const id = `backup-${index}`;
      const manifest = {
        ...MANIFEST,
        clusterId,
        lineage: generationIdOf(data),
        keyCount: writes.length,
        revision: String(writes.length + 1),
      };
      return { id, generationId: manifest.lineage, timeMs: index, asOfMs: index, manifest, ...FACTS };
    });
    for (const [index, { id }] of listed.entries()) this.#dataById.set(id, stored[index]!);

    const facts = Array.from(new Set(stored.filter(isAccepted).map(generationIdOf)), (lineage) => storedFact({ lineage }));
    const backups = withEmptiedMarked(listed, confirmedIdsOf(listed, facts), facts);
    this.#catalog = catalogOf(backups, facts);
    this.#accepted = this.#dataById.get(newestAcceptedBackup(this.#catalog)?.id);
  }

  /** The backup that guards compare with. */
  accepted(): Data | undefined {
    return this.#accepted;
  }

  isAcceptedUnconfirmed(): boolean {
    return isNewestAcceptedUnconfirmed(this.#catalog);
  }

  /** The backup that a recovery uses without a disk and without a named source. */
  newest(): Data | undefined {
    return this.#dataById.get(this.#catalog.backups.findLast(isEligible)?.id);
  }

  /** @throws WardenError if `--latest` is refused */
  latest(): Data | undefined {
    if (this.#dataById.size === 0) return undefined;
    return this.#dataById.get(chooseBackup(this.#catalog, { latest: true }, new Date(0)).backup.id);
  }
}
