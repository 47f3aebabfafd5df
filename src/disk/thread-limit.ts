/** Limits the calls to one disk. It may hang at any moment, and must then leave a pool thread for the other stores. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { Semaphore } from '../util/semaphore.ts';

interface Slot {
  readonly limit: ThreadLimit;
  /** Work that a call has started may outlast it. */
  isHeld: boolean;
}

const currentSlot = new AsyncLocalStorage<Slot>();

export class ThreadLimit {
  readonly #semaphore: Semaphore;

  constructor(maxCalls: number) {
    this.#semaphore = new Semaphore(maxCalls);
  }

  /** A nested call uses the slot of the call that waits for it. */
  run<T>(call: () => Promise<T>): Promise<T> {
    const outer = currentSlot.getStore();
    if (outer?.limit === this && outer.isHeld) return call();
    return this.#semaphore.run(async () => {
      const slot = { limit: this, isHeld: true };
      try {
        return await currentSlot.run(slot, call);
      } finally {
        slot.isHeld = false;
      }
    });
  }
}
