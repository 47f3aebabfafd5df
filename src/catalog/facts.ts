/** Writes facts that are recorded after a backup. All stores get the same objects, so that any single store has all facts. */
import { WardenError } from '../errors.ts';
import { encodeAcceptance, encodeCheck, FACT_SCHEMA } from '../format/facts.ts';
import { IMPORTED_GENERATION, type RandomBytes } from '../format/ids.ts';
import { acceptanceKey, checkKey, checksPrefix, parseKey } from '../format/object-keys.ts';
import type { RestoreRecord } from '../format/restore-record.ts';
import type { Signer } from '../format/signatures.ts';
import type { Acceptance, StoredCheck } from '../format/types.ts';
import { queryStores } from '../store/grace-period.ts';
import { maximum } from '../util/values.ts';
import { newestFor } from './choice.ts';
import type { Store } from '../store/types.ts';
import { type NewFact, storedFieldsOf } from './generations/facts.ts';
import type { Backup, Catalog } from './types.ts';

export interface FactContext {
  /** The writer, as `etcd-warden <version>`. */
  readonly tool: string;
  readonly now: Date;
  readonly random: RandomBytes;
  readonly signal: AbortSignal;
  /** Undefined if no signing key is configured. */
  readonly signer?: Signer | undefined;
  /** How long to wait for the other stores after the first store has written the fact. */
  readonly timeoutMs?: number;
}

export interface FactOutcome {
  readonly store: string;
  /** The reason why the fact was not written to the store. */
  readonly error: Error | undefined;
  /** The store is read-only, so the fact is kept on this host. */
  readonly onlyHere?: true;
}

/** The timeout is short because an operator or a restore is waiting. */
const SLOW_STORE_TIMEOUT_MS = 15_000;

/**
 * For a `verify`, pass only the store that was read. For other kinds, pass all stores of the cluster.
 * @throws the first store's error if the write failed on every store, as do all functions in this file
 */
export async function writeCheck(
  stores: readonly Store[],
  cluster: string,
  fields: Pick<StoredCheck, 'kind' | 'id'> &
    Partial<Pick<StoredCheck, 'store' | 'source' | 'level' | 'outcome' | 'proof' | 'drill' | 'reason' | 'objects' | 'manifest'>>,
  context: FactContext,
): Promise<readonly FactOutcome[]> {
  const { now, tool, random, signer } = context;
  const check: StoredCheck = { schema: FACT_SCHEMA, time: now.toISOString(), tool, ...fields, ...(signer && { cluster }) };
  return putEverywhere(stores, checkKey(cluster, check.id, now, check.kind, random), encodeCheck(check, signer), context);
}

/**
 * The newest check of a kind wins, by the time in its object key. A new check is therefore dated after the existing
 * ones, even if another host's clock was ahead.
 */
export async function dateAfterStoredChecks(
  kinds: readonly StoredCheck['kind'][],
  stores: readonly Store[],
  { cluster, id }: Pick<Backup, 'cluster' | 'id'>,
  context: FactContext,
): Promise<FactContext> {
  const { signal, now, timeoutMs = SLOW_STORE_TIMEOUT_MS } = context;
  const results = await queryStores(
    stores,
    signal,
    async (store, reading) => {
      let newestMs = now.getTime();
      for await (const { key } of store.list(checksPrefix(cluster, id), { signal: reading })) {
        const parsed = parseKey(key);
        if (parsed?.type === 'check' && kinds.includes(parsed.kind)) newestMs = Math.max(newestMs, parsed.timeMs + 1);
      }
      return newestMs;
    },
    (sinceMs) => sinceMs + timeoutMs,
  );
  const times = [...results.values()].filter((result) => typeof result === 'number');
  return { ...context, now: new Date(maximum([now.getTime(), ...times])) };
}

/**
 * Releases a hold. Retention also protects the newest verified backup of an earlier generation, so releasing that
 * backup releases its generation too.
 */
export async function releaseBackup(
  stores: readonly Store[],
  catalog: Catalog,
  { id, generationId, manifest }: Backup,
  context: FactContext,
): Promise<{ readonly outcomes: readonly FactOutcome[]; readonly releasedGeneration: string | undefined }> {
  const { cluster, backups, generations } = catalog;
  const dated = await dateAfterStoredChecks(['hold', 'release'], stores, { cluster, id }, context);
  const outcomes = await writeCheck(stores, cluster, { kind: 'release', id }, dated);
  const { clusterId } = manifest;
  const newest = newestFor('restorable', backups, (each) => each.generationId === generationId);
  if (generationId === generations.at(-1)?.id || newest?.id !== id) return { outcomes, releasedGeneration: undefined };
  const released = await writeGenerationFact(stores, cluster, { kind: 'release', generationId, clusterId, reason: `with ${id}` }, context);
  return { outcomes: [...outcomes, ...released], releasedGeneration: generationId };
}

export async function writeGenerationFact(
  stores: readonly Store[],
  cluster: string,
  fact: NewFact,
  context: FactContext,
): Promise<readonly FactOutcome[]> {
  const { now, tool, random, signer } = context;
  const acceptance: Acceptance = {
    schema: FACT_SCHEMA,
    time: now.toISOString(),
    tool,
    ...storedFieldsOf(fact),
    ...(signer && { cluster }),
  };
  return putEverywhere(stores, acceptanceKey(cluster, now, acceptance.kind, random), encodeAcceptance(acceptance, signer), context);
}

/**
 * Stores a restore record. The catalog then accepts the next generation that has the restored cluster's ID.
 * @param cluster the name under which the restored cluster is backed up; undefined if the source was a file
 */
export async function announceRestore(
  stores: readonly Store[],
  restore: RestoreRecord,
  context: FactContext,
  cluster: string | undefined = restore.source.cluster,
): Promise<readonly FactOutcome[]> {
  if (cluster === undefined) return [];
  const { clusterId, source } = restore;
  const sourceGenerationId = source.lineage ?? IMPORTED_GENERATION;
  return writeGenerationFact(stores, cluster, { kind: 'restore', sourceGenerationId, clusterId, record: restore }, context);
}

async function putEverywhere(
  stores: readonly Store[],
  key: string,
  body: Buffer,
  { signal, timeoutMs = SLOW_STORE_TIMEOUT_MS }: FactContext,
): Promise<readonly FactOutcome[]> {
  const put = (store: Store, writing: AbortSignal): ReturnType<Store['put']> => store.put(key, body, { signal: writing });
  const results = await queryStores(stores, signal, put, (sinceMs) => sinceMs + timeoutMs);
  const outcomes = stores.map((store): FactOutcome => {
    const result = results.get(store) ?? slowStoreError(store, timeoutMs);
    if (result instanceof Error) return { store: store.name, error: result };
    return { store: store.name, error: undefined, ...(result.onlyHere === true ? { onlyHere: true } : {}) };
  });
  if (outcomes[0]?.error !== undefined && outcomes.every(({ error }) => error !== undefined)) throw outcomes[0].error;
  return outcomes;
}

function slowStoreError({ name }: Store, timeoutMs: number): WardenError {
  return new WardenError('store-slow', `${name} did not store the object within ${timeoutMs / 1000} s after another store did`);
}
