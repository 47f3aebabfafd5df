/**
 * Creates, writes and reads the succession records and the claims of recoveries in the stores. A store that is down is a
 * result, never an error.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { type FactOutcome, writeGenerationFact } from '../../catalog/facts.ts';
import { successionsOf } from '../../catalog/generations/successions.ts';
import { readTrustedCatalog } from '../../catalog/load.ts';
import { factContext } from '../../catalog/signing.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ListedMember } from '../../etcd/types.ts';
import { type Claim, CLAIM_MAX_BYTES, decodeClaim, encodeClaim, standingClaimsOf } from '../../format/claim.ts';
import { newId } from '../../format/ids.ts';
import { sanitizeText } from '../../format/manifest.ts';
import { checksPrefix, claimKey, parseKey } from '../../format/object-keys.ts';
import { isKnownTo, mergeSuccessions, type Succession, SUCCESSION_SCHEMA, validateSuccession } from '../../format/succession.ts';
import { readAhead } from '../../store/read/read-ahead.ts';
import { withStores } from '../../store/stores.ts';
import type { ObjectInfo, Store } from '../../store/types.ts';
import { abortAfter, isTimeUp } from '../../util/timeouts.ts';

export type StoresContext = Omit<JobContext, 'progress'>;

export interface StoredSuccessions {
  /** Merged, oldest first. */
  readonly records: readonly Succession[];
  /** These stores may have more records. */
  readonly unreachable: Catalog['unreachable'];
}

/** Only a few small objects are read or written, and a recovery may be waiting. */
const STORE_TIMEOUT_MS = 10_000;
const PEEK_TIMEOUT_MS = 5_000;

/** Reads only the facts about generations, so it is cheap enough to poll. */
export async function listSuccessions(stores: readonly Store[], cluster: string, context: StoresContext): Promise<StoredSuccessions> {
  const results = await askStores(stores, context, (store, limited) => readFacts(store, cluster, limited));
  return {
    records: mergeSuccessions(results.flatMap((result) => (result instanceof Error ? [] : successionsOf(result)))),
    unreachable: results.flatMap((error, index) => (error instanceof Error ? [{ store: stores[index]!.name, error }] : [])),
  };
}

/** Returns the records of those stores that respond quickly, for a command that must work without stores. */
export async function peekSuccessions({ name, backup }: ClusterConfig, context: StoresContext): Promise<Succession[]> {
  const limited = { ...context, signal: abortAfter(PEEK_TIMEOUT_MS, context.signal) };
  const results = await Promise.allSettled(
    backup.stores.map((store) => withStores(context.config, [store], context.logger, (stores) => listSuccessions(stores, name, limited))),
  );
  context.signal.throwIfAborted();
  return mergeSuccessions(results.flatMap((result) => (result.status === 'fulfilled' ? result.value.records : [])));
}

/**
 * Writes to each store whatever the records know beyond it. Backups of a successor are accepted from then on.
 * @param cluster the name under which this host backs the cluster up; a recovery without configuration may have used another
 */
export async function publishSuccessions(
  stores: readonly Store[],
  cluster: string,
  records: readonly Succession[],
  context: StoresContext,
): Promise<readonly FactOutcome[]> {
  const results = await askStores(stores, context, (store, limited) => publishTo(store, cluster, records, limited));
  return results.map((result, index) => (result instanceof Error ? { store: stores[index]!.name, error: result } : result));
}

async function publishTo(store: Store, cluster: string, records: readonly Succession[], context: StoresContext): Promise<FactOutcome> {
  const present = await readFacts(store, cluster, context);
  const facts = factContext(context, cluster);
  let outcome: FactOutcome | undefined;
  for (const succession of records.filter((each) => !isKnownTo(successionsOf(present), each))) {
    if (present.trust !== undefined && facts.signer === undefined)
      throw new WardenError('refused', 'this host has no signing.key, so the record would be ignored');
    const clusterId = succession.successor;
    [outcome] = await writeGenerationFact([store], cluster, { kind: 'succession', clusterId, record: succession }, facts);
  }
  return outcome ?? { store: store.name, error: undefined };
}

async function readFacts(store: Store, cluster: string, context: StoresContext): Promise<Pick<Catalog, 'facts' | 'trust'>> {
  const objects = await Array.fromAsync(store.list(checksPrefix(cluster, 'generations'), { signal: context.signal }));
  // This partial listing must not replace the cache of the whole catalog.
  const cache = { open: () => undefined };
  const catalog = await readTrustedCatalog([store], cluster, context, { listed: new Map([[store, objects]]), cache });
  const [failed] = catalog.unreachable;
  if (failed !== undefined) throw failed.error;
  return catalog;
}

type StoreWork<T> = (store: Store, context: StoresContext) => Promise<T>;

/** @throws only when the signal aborts */
export function askStores<T>(stores: readonly Store[], context: StoresContext, work: StoreWork<T>): Promise<(T | Error)[]> {
  return Promise.all(stores.map((store) => askStore(store, context, work)));
}

async function askStore<T>(store: Store, context: StoresContext, work: StoreWork<T>): Promise<T | Error> {
  const limited = abortAfter(STORE_TIMEOUT_MS, context.signal);
  const result = await work(store, { ...context, signal: limited }).catch(asError);
  context.signal.throwIfAborted();
  if (!(result instanceof Error) || !isTimeUp(limited)) return result;
  return new WardenError('store-slow', `${store.name} did not respond within ${STORE_TIMEOUT_MS / 1000} s`, { cause: result });
}

// Writes and reads the claims of recoveries in the stores. A store that is down never stops a recovery.

/** @returns the stores that are worth reading. A store that may not be written can still show a rival. */
export async function publishClaim(stores: readonly Store[], cluster: string, claim: Claim, context: StoresContext): Promise<Store[]> {
  if (claim.predecessors.length === 0) return [];
  const key = claimKey(cluster, claim.successor, claim.serial);
  const results = await askStores(stores, context, (store, { signal }) => store.put(key, encodeClaim(claim), { signal }));
  const hangs = (result: unknown): boolean => result instanceof WardenError && result.code === 'store-slow';
  return stores.filter((_, index) => !hangs(results[index]));
}

/** `isComplete`: every store has responded. */
export async function listClaims(
  stores: readonly Store[],
  cluster: string,
  context: StoresContext,
): Promise<{ readonly claims: readonly Claim[]; readonly isComplete: boolean }> {
  const results = await askStores(stores, context, async (store, { signal }) => {
    const listed = await Array.fromAsync(store.list(checksPrefix(cluster, 'claims'), { signal }));
    const objects = listed.filter(({ key, size }) => parseKey(key)?.type === 'claim' && size <= CLAIM_MAX_BYTES);
    const read = ({ key }: ObjectInfo, reading: AbortSignal): Promise<Buffer> =>
      store.get(key, { signal: reading, maxLength: CLAIM_MAX_BYTES });
    const bodies = readAhead(objects, read, { signal, bytesOf: ({ size }) => size });
    return (await Array.fromAsync(bodies)).flatMap((body) => decodeClaim(body) ?? []);
  });
  return {
    claims: standingClaimsOf(results.flatMap((result) => (result instanceof Error ? [] : result))),
    isComplete: results.every((result) => !(result instanceof Error)),
  };
}

export async function listRecoveries(
  stores: readonly Store[],
  cluster: string,
  context: StoresContext,
): Promise<Awaited<ReturnType<typeof listClaims>> & { readonly successions: readonly Succession[] }> {
  const [claims, { records }] = await Promise.all([listClaims(stores, cluster, context), listSuccessions(stores, cluster, context)]);
  return { ...claims, successions: records };
}

export interface Recovery extends Pick<
  Succession,
  'cluster' | 'statefulSet' | 'predecessor' | 'successor' | 'source' | 'revision' | 'lost'
> {
  /** The members of the predecessor. */
  readonly members: readonly ListedMember[];
}

/**
 * Call this when the successor runs, and keep the result: all later writes must use the same record. It is plain JSON.
 * @throws WardenError `manifest-invalid` or `manifest-too-long`
 */
export function newSuccession({ members, lost, ...recovery }: Recovery, now: Date): Succession {
  return validateSuccession({
    ...recovery,
    schema: SUCCESSION_SCHEMA,
    id: newId(now, randomBytes),
    time: now.toISOString(),
    host: sanitizeText(hostname()),
    members: members.map(({ name, id, peerUrls, clientUrls, learner }) => ({
      name: sanitizeText(name),
      id: hex(id),
      peerUrls,
      clientUrls,
      voter: !learner,
    })),
    lost: lost.map(sanitizeText),
    voters: members.filter(({ learner }) => !learner).length,
  });
}
