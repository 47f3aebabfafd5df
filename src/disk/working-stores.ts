/** Tracks which stores can still take a running backup. Giving up on a slow store helps only while another one works. */
import { AsyncLocalStorage } from 'node:async_hooks';

export class WorkingStores {
  readonly #listCandidates: () => readonly string[];
  readonly #failed = new Set<string>();

  /** @param listCandidates returns the names of the stores that the backup has not dropped */
  constructor(listCandidates: () => readonly string[]) {
    this.#listCandidates = listCandidates;
  }

  recordFailure(store: string): void {
    this.#failed.add(store);
  }

  isLast(store: string): boolean {
    return this.#listCandidates().every((name) => name === store || this.#failed.has(name));
  }
}

const current = new AsyncLocalStorage<WorkingStores>();

/** Runs one attempt of a backup. */
export function withWorkingStores<T>(listCandidates: () => readonly string[], attempt: () => T): T {
  return current.run(new WorkingStores(listCandidates), attempt);
}

/** Returns undefined outside a backup. */
export function currentWorkingStores(): WorkingStores | undefined {
  return current.getStore();
}
