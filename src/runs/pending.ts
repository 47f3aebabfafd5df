/** Keeps in the state directory the entries that a store has not got yet. The next write to that store includes them. */
import { statePath } from '../config/state-directory.ts';
import { storeIdOf } from '../config/store-locations.ts';
import type { JobContext } from '../context.ts';
import { type StateFile, stateFile } from '../disk/state-file.ts';
import { asError } from '../errors.ts';
import type { Logger } from '../telemetry/logger.ts';
import { MAX_BATCH_BYTES, readRuns } from './format.ts';
import type { Run } from './types.ts';

/** A week of five-minute backups. Older entries are dropped, and their time shows as a gap. */
const MAX_PENDING_RUNS = 2_016;

export class PendingRuns {
  readonly #file: StateFile<readonly Run[]>;
  readonly #logger: Logger;

  /** @param storeId identifies the location of the store, because without a configuration file all stores have the same names */
  constructor(stateDir: string, cluster: string, storeId: string, logger: Logger) {
    this.#logger = logger;
    this.#file = stateFile<readonly Run[]>(statePath(stateDir, 'runs', `${cluster}.${storeId}.json`), {
      empty: [],
      synced: false,
      maxLength: MAX_BATCH_BYTES,
      encode: (runs) => runs,
      decode: (value) => readRuns(value, ''),
    });
  }

  /** Never rejects, like the other methods. */
  async read(): Promise<readonly Run[]> {
    return (await this.#file.read()).state;
  }

  add(runs: readonly Run[]): Promise<void> {
    return this.#update((pending) => [...pending, ...runs].slice(-MAX_PENDING_RUNS));
  }

  /** Keeps what another process has added meanwhile. */
  remove(runs: readonly Run[]): Promise<void> {
    const ids = new Set(runs.map(({ id }) => id));
    return this.#update((pending) => pending.filter(({ id }) => !ids.has(id)));
  }

  async #update(change: (pending: readonly Run[]) => readonly Run[]): Promise<void> {
    const runs = change(await this.read());
    try {
      await (runs.length === 0 ? this.#file.remove() : this.#file.write(runs));
    } catch (error) {
      // A Job may have no writable state directory. The report then shows a gap.
      this.#logger.debug({ error: asError(error) }, 'cannot keep a run for the record');
    }
  }
}

export function pendingRunsOf(store: string, cluster: string, { config, logger }: Pick<JobContext, 'config' | 'logger'>): PendingRuns {
  return new PendingRuns(config.stateDir, cluster, storeIdOf(config.stores[store]), logger);
}
