/** Counts the live keys of a range that a backup lacks. A put deletes nothing, so they stay. */
import { WardenError } from '../../errors.ts';
import type { LiveRange } from '../../etcd/kv/live-range.ts';
import { ownKeys, ownRange } from '../../etcd/kv/own-keys.ts';
import { overlapOf } from '../range.ts';
import type { KeyRange } from '../types.ts';
import type { PutPlan } from './plan.ts';

type LiveKeys = Pick<LiveRange, 'count' | 'pages'>;

export interface LiveOnlyRequest {
  readonly range: KeyRange;
  readonly plan: Pick<PutPlan, 'existing'>;
  /** The keys of etcd-warden itself do not count. */
  readonly keyPrefix: string;
}

/**
 * Subtracts instead of listing the keys, because etcd counts from its index, however many there are.
 * @returns undefined if the range cannot be read, as by a user who may read only single keys
 */
export async function countLiveOnly(live: LiveKeys, request: LiveOnlyRequest, signal: AbortSignal): Promise<number | undefined> {
  try {
    const all = Number(await live.count(signal, request.range));
    const own = await countOwnKeys(live, request, signal);
    // A client may have deleted keys since the plan has read them.
    return Math.max(0, all - own - request.plan.existing);
  } catch (error) {
    if (signal.aborted || !(error instanceof WardenError)) throw error;
    return undefined;
  }
}

async function countOwnKeys(live: LiveKeys, { range, keyPrefix }: LiveOnlyRequest, signal: AbortSignal): Promise<number> {
  const [from, to] = ownRange(keyPrefix);
  const overlap = overlapOf(range, { from, to });
  if (overlap === undefined) return 0;
  const isOwn = ownKeys(keyPrefix);
  let own = 0;
  for await (const page of live.pages(overlap, signal)) own += page.filter(({ key }) => isOwn(key)).length;
  return own;
}
