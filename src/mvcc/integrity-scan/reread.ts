/** Re-reads the records in key order. The leaf locations are known, so a few large reads are enough. */
import type { LiveRecords } from './changes.ts';
import type { OrderedLeaves } from './leaf-table.ts';
import type { LeafGroup } from './types.ts';

const GROUP_BYTES = 2 ** 20;
/** Up to this many pages between two leaves are read too: branches, and small gaps of free pages. */
const GAP_PAGES = 8;

export interface RereadInput extends OrderedLeaves {
  readonly pageSize: number;
  /** Needed for `survives`. */
  readonly survivors: LiveRecords | undefined;
  readonly signal: AbortSignal;
}

/** @param read returns exactly these bytes in a new buffer */
export async function* rereadLeaves(
  { leaves, order, pageSize, survivors, signal }: RereadInput,
  read: (offset: number, length: number) => Promise<Buffer>,
): AsyncGenerator<LeafGroup> {
  function groupAt(from: number): { readonly from: number; readonly to: number; readonly offset: number; readonly bytes: Promise<Buffer> } {
    const first = leaves.page(order[from]!);
    let end = first + leaves.pages(order[from]!);
    let to = from + 1;
    for (; to < order.length; to += 1) {
      const page = leaves.page(order[to]!);
      const after = page + leaves.pages(order[to]!);
      if (page < end || page > end + GAP_PAGES || (after - first) * pageSize > GROUP_BYTES) break;
      end = after;
    }
    const bytes = read(first * pageSize, (end - first) * pageSize);
    bytes.catch(() => undefined); // awaited below
    return { from, to, offset: first * pageSize, bytes };
  }

  let next = order.length === 0 ? undefined : groupAt(0);
  try {
    while (next !== undefined) {
      signal.throwIfAborted();
      const { from, to, offset, bytes: reading }: ReturnType<typeof groupAt> = next;
      const bytes = await reading;
      next = to < order.length ? groupAt(to) : undefined;
      yield {
        bytes,
        leaves: Array.from({ length: to - from }, (_, i) => {
          const leaf = order[from + i]!;
          return {
            at: leaves.page(leaf) * pageSize - offset,
            lastMain: leaves.lastMain(leaf),
            firstRecord: leaves.record(leaf),
            size: leaves.size(leaf),
            crc: leaves.crc(leaf),
            length: leaves.length(leaf),
          };
        }),
        survives: (record) => survivors!.survives(record),
      };
    }
  } finally {
    await next?.bytes.catch(() => undefined);
  }
}
