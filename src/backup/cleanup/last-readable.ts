/** Keeps the last backup that the identity of this host decrypts, while it decrypts no newer one. */
import { loadIdentities } from '../../archive/age/age.ts';
import { isRestorableFrom } from '../../catalog/choice.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { expendableBackups } from '../../retention/apply.ts';
import type { RetentionInput } from '../../retention/types.ts';
import type { Store } from '../../store/types.ts';
import { findRecipientMismatch, hasOwnIdentity, probeReadability, type Readability } from '../identity-check.ts';
import { pushAll } from '../../util/values.ts';

type Pin = RetentionInput['pins'][number];

export interface ReadableSearch {
  readonly catalog: Catalog;
  readonly stores: readonly Store[];
  /** Undefined for a cluster that is not configured. */
  readonly cluster: Pick<ClusterConfig, 'encryption'> | undefined;
  readonly signal: AbortSignal;
}

/**
 * Returns a function that adds those pins to the retention input of a store. It reads a header only if something would
 * be removed, and on a healthy day only that of the newest backup.
 */
export function createReadablePinner(search: ReadableSearch): (input: RetentionInput, store: string) => Promise<RetentionInput> {
  const { catalog, stores, cluster, signal } = search;
  if (cluster === undefined || !hasOwnIdentity(cluster)) return (input) => Promise.resolve(input);

  const probed = new Map<string, Readability>();
  const probe = async (backup: Backup): Promise<Readability> => {
    const readability = probed.get(backup.id) ?? (await probeReadability(backup, stores, (await loadIdentities(cluster))!, signal));
    probed.set(backup.id, readability);
    return readability;
  };

  return async (input, store) => {
    const expendable = new Set(expendableBackups(input).map(({ id }) => id));
    const restorable = catalog.backups.filter((backup) => isRestorableFrom(store, backup));
    const pins = [...input.pins];
    for (const { id: generationId, isReleased } of catalog.generations) {
      const own = catalog.backups.filter((backup) => backup.generationId === generationId);
      if (!own.some(({ id }) => expendable.has(id))) continue;
      // Another cluster has other data, unless an operator has released this one.
      const counted = restorable.filter((backup) => isReleased || backup.generationId === generationId);
      pushAll(pins, await findPins(counted.toReversed(), probe, cluster));
    }
    return { ...input, pins: [...new Map(pins.map((pin) => [`${pin.id} ${pin.reason}`, pin])).values()] };
  };
}

async function findPins(
  [newest, ...older]: readonly Backup[],
  probe: (backup: Backup) => Promise<Readability>,
  cluster: Pick<ClusterConfig, 'encryption'>,
): Promise<Pin[]> {
  if (newest === undefined) return [];
  const ofNewest = await probe(newest);
  if (ofNewest === 'readable') return [];
  // A store that is never readable, such as an archive tier, must still be pruned.
  if (ofNewest === 'unknown' && (await findRecipientMismatch(cluster)) === undefined) return [];

  const pins: Pin[] = [];
  for (const backup of older) {
    const readability = await probe(backup);
    if (readability === 'readable') return [...pins, { id: backup.id, reason: 'the last backup that this host can decrypt' }];
    if (readability === 'unknown') pins.push({ id: backup.id, reason: 'it may be the last backup that this host can decrypt' });
  }
  return pins;
}
