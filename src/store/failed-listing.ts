import type { Store } from './types.ts';

/**
 * Wraps a store whose listing has just failed, so that a command does not wait for the same failure again. All other
 * calls are still attempted.
 */
export function withFailedListing(store: Store, error: Error): Store {
  const failing = { next: () => Promise.reject(error) };
  return new Proxy(store, {
    get(target, name) {
      if (name === 'list') return () => ({ [Symbol.asyncIterator]: () => failing });
      const value: unknown = Reflect.get(target, name, target);
      return typeof value === 'function' ? (value.bind(target) as unknown) : value;
    },
  });
}
