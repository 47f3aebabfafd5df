/** Presents the running cluster as one side of a diff. */
import { WardenError } from '../errors.ts';
import type { LiveRange } from '../etcd/kv/live-range.ts';
import type { DiffSide } from './diff.ts';
import { displayKey } from './display/text.ts';

export function liveSide(live: LiveRange): DiffSide {
  return {
    async *keys(range, signal) {
      for await (const key of live.keys(range, signal))
        yield {
          ...key,
          valueBytes: undefined,
          async value(readSignal) {
            const found = await live.get(key.key, readSignal);
            if (found !== undefined) return found.value;
            throw new WardenError('etcd-failed', `the cluster listed ${displayKey(key.key)}, but did not return it at the same revision`);
          },
        };
    },
  };
}
