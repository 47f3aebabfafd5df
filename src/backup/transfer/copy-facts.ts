/**
 * Copies the facts by which retention and restores treat a backup, so that the destination alone decides as its sources
 * did. They keep their keys and bytes, and so their order and signatures. The result of a verification or a drill is
 * about one copy, and stays in its store.
 */
import { backupsFor } from '../../catalog/choice.ts';
import type { Backup, Catalog, SharedCheck } from '../../catalog/types.ts';
import { asError, errorDetails } from '../../errors.ts';
import { ACCEPTANCE_MAX_BYTES } from '../../format/facts.ts';
import { checksPrefix, parseKey } from '../../format/object-keys.ts';
import type { Store } from '../../store/types.ts';
import { unusableManifestsOf } from './missing.ts';

type StoredFact = Pick<SharedCheck, 'key' | 'holders'>;

/** Returns the holds, releases and marks that a source has and the destination lacks, newest first. */
export function missingChecksOf({ sharedChecks = [] }: Backup, sources: readonly Store[], to: Store): SharedCheck[] {
  const isOnSource = ({ holders }: SharedCheck): boolean => sources.some(({ name }) => name !== to.name && holders.includes(name));
  const isOnDestination = ({ holders }: SharedCheck): boolean => holders.includes(to.name);
  const decidesHold = ({ kind }: SharedCheck): boolean => kind === 'hold' || kind === 'release';
  // An archive may hold a backup that was released in its source. No release may end the archive's own hold, and no hold may hide it.
  const deciding = sharedChecks.filter(isOnDestination).find(({ kind }) => kind === 'hold' || kind === 'release');
  const hasOwnHold = deciding?.kind === 'hold' && !isOnSource(deciding);
  const missing = sharedChecks.filter((check) => isOnSource(check) && !isOnDestination(check));
  return hasOwnHold ? missing.filter((check) => !decidesHold(check)) : missing;
}

/** Lists the acceptances, and the other facts about generations, that a source has and the destination lacks. */
export async function listMissingAcceptances(
  cluster: string,
  sources: readonly Store[],
  to: Store,
  signal: AbortSignal,
): Promise<StoredFact[]> {
  const holdersByKey = new Map<string, string[]>();
  for (const store of new Set([...sources, to]))
    for await (const { key } of store.list(checksPrefix(cluster, 'generations'), { signal }))
      if (parseKey(key)?.type === 'acceptance') holdersByKey.set(key, [...(holdersByKey.get(key) ?? []), store.name]);
  return Array.from(holdersByKey, ([key, holders]) => ({ key, holders })).filter(({ holders }) => !holders.includes(to.name));
}

/**
 * Whether the store has backups of a history that no other store knows. An acceptance would declare them the past of the
 * accepted cluster, whose rules would then remove them.
 */
export function hasOtherCluster(catalog: Catalog, store: string): boolean {
  const stored = backupsFor('own', catalog.backups);
  const elsewhere = stored.filter(({ copies }) => copies.some((copy) => copy.store !== store && copy.manifest === 'present'));
  const known = new Set(elsewhere.flatMap(({ generationId, manifest }) => [generationId, ...(manifest.follows ?? [])]));
  const hasUnknownHistory = stored.some(({ generationId }) => !known.has(generationId));
  const hasUnknownBackups = unusableManifestsOf(catalog).some(({ stores }) => stores.every((name) => name === store));
  return hasUnknownHistory || hasUnknownBackups;
}

/**
 * Copies the facts in the given order.
 * @returns the number of copied bytes
 */
export async function copyFacts(facts: readonly StoredFact[], sources: readonly Store[], to: Store, signal: AbortSignal): Promise<number> {
  let bytes = 0;
  for (const fact of facts) {
    const body = await readFact(fact, sources, signal);
    await to.put(fact.key, body, { signal }).catch((error: unknown) => {
      if (errorDetails(error).code !== 'object-exists') throw error;
    });
    bytes += body.length;
  }
  return bytes;
}

async function readFact({ key, holders }: StoredFact, sources: readonly Store[], signal: AbortSignal): Promise<Buffer> {
  let lastError: unknown;
  for (const from of sources.filter(({ name }) => holders.includes(name))) {
    try {
      return await from.get(key, { signal, maxLength: ACCEPTANCE_MAX_BYTES });
    } catch (error) {
      signal.throwIfAborted();
      lastError = error;
    }
  }
  throw asError(lastError);
}
