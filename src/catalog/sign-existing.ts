/** Signs backups that were stored without a signature, or were signed with a different key. */
import { isAccepted, isClone } from './generations/states.ts';
import { WardenError } from '../errors.ts';
import { FACT_MAX_BYTES, MAX_OBJECTS } from '../format/facts.ts';
import { checksPrefix, parseKey } from '../format/object-keys.ts';
import type { Signer } from '../format/signatures.ts';
import type { Store } from '../store/types.ts';
import { assembleCatalog } from './assemble.ts';
import { type FactContext, type FactOutcome, writeGenerationFact, writeCheck } from './facts.ts';
import { scanStore, type StoreScan } from './scan.ts';
import { trustedScans } from './signing.ts';
import type { Backup, Catalog, Trust } from './types.ts';
import type { Generation } from './generations/types.ts';

export interface UnsignedObjects {
  readonly isEmpty: boolean;
  readonly backups: readonly UnsignedBackup[];
  /** The newest generation that an operator or a restore accepted without a valid signature. */
  readonly accepted: Generation | undefined;
  readonly released: readonly Generation[];
  /** The generations that only unsigned facts mark as clones. */
  readonly clones: readonly Generation[];
}

export interface UnsignedBackup {
  readonly backup: Backup;
  /** Another trusted key has signed the backup. */
  readonly trusted: boolean;
  /** The SHA-256 digests of the manifest and checks. Undefined if the stores have different manifests, one of which may be forged. */
  readonly objects: readonly string[] | undefined;
}

/**
 * Finds everything that this signing key has not signed.
 * @param trust undefined if signatures are not checked yet
 * @throws the error of any store, because the remaining stores could have a forged manifest
 */
export async function findUnsigned(
  stores: readonly Store[],
  cluster: string,
  { publicKey }: Pick<Signer, 'publicKey'>,
  trust: Trust | undefined,
  signal: AbortSignal,
): Promise<UnsignedObjects> {
  const scans = await Promise.all(stores.map((store) => scanStore(store, cluster, { signatures: true, signal })));
  const all = assembleCatalog(cluster, scans, []);
  const signedBy = (keys: ReadonlySet<string>): Catalog => assembleCatalog(cluster, trustedScans(scans, cluster, { keys, except: [] }), []);
  const signed = signedBy(new Set([publicKey]));
  const signedIds = new Set(signed.backups.map(({ id }) => id));
  const checks = Map.groupBy(
    scans.flatMap((scan) => scan.checks.map(({ id, key, timeMs }) => ({ id, key, timeMs, scan }))),
    ({ id }) => id,
  );
  const trusted = new Set(signedBy(trust?.keys ?? new Set()).backups.map(({ id }) => id));
  const isSigned = (generation: Generation, has: (generation: Generation) => boolean): boolean =>
    signed.generations.some((each) => each.id === generation.id && has(each));
  const isReleased = (generation: Generation): boolean => generation.isReleased;
  const accepted = all.generations.findLast(isAccepted);
  return {
    isEmpty: all.backups.length === 0,
    backups: all.backups
      .filter(({ id }) => !signedIds.has(id))
      .map((backup) => ({ backup, trusted: trusted.has(backup.id), objects: objectsOf(backup.id, scans, checks.get(backup.id) ?? []) })),
    accepted: accepted === undefined || isSigned(accepted, isAccepted) ? undefined : accepted,
    released: all.generations.filter((each) => isReleased(each) && !isSigned(each, isReleased)),
    clones: all.generations.filter((each) => isClone(each) && !isSigned(each, isClone)),
  };
}

interface ScannedCheck {
  readonly scan: StoreScan;
  readonly key: string;
  readonly timeMs: number;
}

function objectsOf(id: string, scans: readonly StoreScan[], ownChecks: readonly ScannedCheck[]): readonly string[] | undefined {
  const digests = (scan: StoreScan, key: string | undefined): string[] => {
    const digest = key === undefined ? undefined : scan.cacheable.get(key)?.digest;
    return digest === undefined ? [] : [digest];
  };
  const manifests = new Set(scans.flatMap((scan) => digests(scan, scan.manifests.get(id)?.info.key)));
  if (manifests.size !== 1) return undefined;
  const newestFirst = ownChecks.toSorted((a, b) => b.timeMs - a.timeMs);
  const checks = newestFirst.flatMap(({ scan, key }) => digests(scan, key));
  return [...new Set([...manifests, ...checks])].slice(0, MAX_OBJECTS);
}

export async function signBackup(
  stores: readonly Store[],
  { backup: { id, cluster }, objects = [] }: UnsignedBackup,
  context: FactContext & { readonly signer: Signer },
): Promise<readonly FactOutcome[]> {
  return signObjects(stores, { cluster, id }, objects, context);
}

/**
 * The signature is stored as an inconclusive verification, which changes no verdict.
 * @param objects the SHA-256 digests of stored objects
 */
export async function signObjects(
  stores: readonly Store[],
  { cluster, id }: Pick<Backup, 'cluster' | 'id'>,
  objects: readonly string[],
  context: FactContext,
): Promise<readonly FactOutcome[]> {
  const store = stores[0]!.name;
  return writeCheck(stores, cluster, { kind: 'verify', id, store, level: 'stored', outcome: 'inconclusive', objects }, context);
}

/** Rewrites earlier facts about generations with a signature. */
export async function signGenerations(
  stores: readonly Store[],
  cluster: string,
  { accepted, released, clones, backups }: UnsignedObjects,
  context: FactContext & { readonly signer: Signer },
): Promise<void> {
  const reason = 'accepted before signatures were checked';
  if (accepted !== undefined) {
    const { id: generationId, clusterId, firstId } = accepted;
    const newest = backups.findLast(({ backup }) => backup.generationId === generationId)?.backup.id ?? firstId;
    await writeGenerationFact(stores, cluster, { kind: 'acceptance', generationId, clusterId, backup: newest, reason }, context);
  }
  for (const { id: generationId, clusterId } of released)
    await writeGenerationFact(stores, cluster, { kind: 'release', generationId, clusterId, reason }, context);
  for (const { id: generationId, clusterId, firstId } of clones)
    await writeGenerationFact(stores, cluster, { kind: 'clone', generationId, clusterId, backup: firstId }, context);
}

/**
 * Copies detached signatures, so that a copy is also trusted when its store is read alone. Signatures inside the
 * manifest need no copying.
 */
export async function copySignatures(
  from: Store,
  to: Store,
  { cluster, id }: Pick<Backup, 'cluster' | 'id'>,
  signal: AbortSignal,
): Promise<void> {
  for await (const { key } of from.list(checksPrefix(cluster, id), { signal })) {
    const parsed = parseKey(key);
    if (parsed?.type !== 'check' || parsed.kind !== 'verify') continue;
    const body = await from.get(key, { signal, maxLength: FACT_MAX_BYTES });
    if (!body.includes('"objects": [')) continue;
    try {
      await to.put(key, body, { signal });
    } catch (error) {
      if (!(error instanceof WardenError && error.code === 'object-exists')) throw error;
    }
  }
}
