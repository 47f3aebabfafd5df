/** Applies the real choice of backups to a modelled store. Each write of the model is one key. */
import { isEligible, newestAcceptedBackup } from '../../../src/catalog/eligible.ts';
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

export class ModelCatalog<Data extends Stored> {
  readonly #catalog: Catalog;
  readonly #dataById = new Map<string | undefined, Data>();

  /** @param stored oldest first. The ID of each is `backup-INDEX` */
  constructor(stored: readonly Data[], isAccepted: (data: Data) => boolean) {
    const generationIdOf = ({ clusterId, history }: Data): string => `${clusterId} ${history}`;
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
      return { ...FACTS, id, generationId: manifest.lineage, timeMs: index, asOfMs: index, manifest };
    });
    for (const [index, { id }] of listed.entries()) this.#dataById.set(id, stored[index]!);

    const facts = Array.from(new Set(stored.filter(isAccepted).map(generationIdOf)), (lineage) => storedFact({ lineage }));
    const backups = withEmptiedMarked(listed, confirmedIdsOf(listed, facts));
    this.#catalog = catalogOf(backups, facts);
  }

  /** The backup that guards compare with. */
  accepted(): Data | undefined {
    return this.#dataById.get(newestAcceptedBackup(this.#catalog)?.id);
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
