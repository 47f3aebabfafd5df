/** Collects the objects that stay encrypted, so that one message and few commands cover them all. */
import type { DiffSide } from '../diff.ts';
import { prefixRange } from '../range.ts';
import type { Obstacle } from './keyring.ts';

const MAX_GROUPS = 20;
const MAX_KEYS = 100;

/** The objects of one kind and namespace that have the same obstacle. */
export interface UnreadableGroup extends Obstacle {
  readonly prefix: Buffer;
  count: number;
  /** The first keys. */
  readonly keys: Buffer[];
}

export class UnreadableObjects {
  readonly groups: UnreadableGroup[] = [];
  /** The number of objects beyond the last group. */
  ungrouped = 0;

  add(key: Buffer, obstacle: Obstacle): void {
    const own = Buffer.from(key);
    // One command decrypts all that were not requested, whatever their prefix.
    const prefix = own.subarray(0, obstacle.fault === 'not-requested' ? 0 : own.lastIndexOf('/') + 1);
    const group = this.groups.find((each) => each.reason === obstacle.reason && each.prefix.equals(prefix));
    if (group !== undefined) {
      group.count += 1;
      if (group.keys.length < MAX_KEYS) group.keys.push(own);
    } else if (this.groups.length < MAX_GROUPS) this.groups.push({ ...obstacle, prefix, count: 1, keys: [own] });
    else this.ungrouped += 1;
  }
}

/** Whether a put of the prefix writes only this group. Otherwise it would also give readable objects their old owners. */
export async function fillsPrefix({ prefix, count }: UnreadableGroup, side: DiffSide, signal: AbortSignal): Promise<boolean> {
  let keys = 0;
  for await (const _ of side.keys(prefixRange(prefix), signal)) keys += 1;
  return keys === count;
}
