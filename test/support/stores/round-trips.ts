/** Counts the round trips that follow each other, which is what a far store costs, without measuring time. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Store } from '../../../src/store/types.ts';

export class RoundTrips {
  /** The longest chain of requests in which each was sent after the response to the one before. */
  consecutive = 0;
  requests = 0;

  async run<T>(request: () => Promise<T>): Promise<T> {
    const position = this.consecutive + 1;
    this.requests += 1;
    await nextTurn();
    this.consecutive = Math.max(this.consecutive, position);
    return request();
  }

  /** Presents a store as a bucket whose reads are counted. */
  through(store: Store): Store {
    const travel = (): Promise<void> => this.run(async () => {});
    return {
      ...store,
      kind: 's3',
      get: (key, options) => this.run(() => store.get(key, options)),
      head: (key, options) => this.run(() => store.head(key, options)),
      async *stream(key, options) {
        await travel();
        yield* store.stream(key, options);
      },
      async *list(prefix, options) {
        await travel();
        yield* store.list(prefix, options);
      },
    };
  }
}
