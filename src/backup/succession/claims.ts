/** Writes and reads the claims of recoveries in the stores. A store that is down never stops a recovery. */
import { WardenError } from '../../errors.ts';
import { type Claim, CLAIM_MAX_BYTES, decodeClaim, encodeClaim, standingClaimsOf } from '../../format/claim.ts';
import { checksPrefix, claimKey, parseKey } from '../../format/object-keys.ts';
import type { Succession } from '../../format/succession.ts';
import { readAhead } from '../../store/read/read-ahead.ts';
import type { Store } from '../../store/types.ts';
import { listSuccessions, type StoresContext, askStore } from './in-stores.ts';

/** @returns the stores that are worth reading. A store that may not be written can still show a rival. */
export async function publishClaim(stores: readonly Store[], cluster: string, claim: Claim, context: StoresContext): Promise<Store[]> {
  if (claim.predecessors.length === 0) return [];
  const key = claimKey(cluster, claim.successor, claim.serial);
  const results = await Promise.all(
    stores.map((store) => askStore(store, context, ({ signal }) => store.put(key, encodeClaim(claim), { signal }))),
  );
  const hangs = (result: unknown): boolean => result instanceof WardenError && result.code === 'store-slow';
  return stores.filter((_, index) => !hangs(results[index]));
}

/** `isComplete`: every store has responded. */
export async function listClaims(
  stores: readonly Store[],
  cluster: string,
  context: StoresContext,
): Promise<{ readonly claims: readonly Claim[]; readonly isComplete: boolean }> {
  const results = await Promise.all(
    stores.map((store) =>
      askStore(store, context, async ({ signal }) => {
        const listed = await Array.fromAsync(store.list(checksPrefix(cluster, 'claims'), { signal }));
        const objects = listed.filter(({ key, size }) => parseKey(key)?.type === 'claim' && size <= CLAIM_MAX_BYTES);
        const bodies = readAhead(objects, ({ key }, reading) => store.get(key, { signal: reading, maxLength: CLAIM_MAX_BYTES }), {
          signal,
          bytesOf: ({ size }) => size,
        });
        return (await Array.fromAsync(bodies)).flatMap((body) => decodeClaim(body) ?? []);
      }),
    ),
  );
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
