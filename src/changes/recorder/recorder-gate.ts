/** Keeps the gate of the change log up to date. A recorder runs for hours, while other hosts start or stop encrypting. */
import { type Gate, openGate, readGate } from '../../catalog/encryption-gate.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import { withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';

type Context = Pick<JobContext, 'config' | 'logger' | 'signal'>;

export class RecorderGate {
  readonly #cluster: ClusterConfig;
  readonly #context: Context;
  #gate: Gate | undefined;
  #hasRefused = false;

  constructor(cluster: ClusterConfig, context: Context) {
    this.#cluster = cluster;
    this.#context = context;
  }

  /** Reuses a listing of the backups. One that lacks a store does not overrule an earlier decision for encryption. */
  async update(catalog: Catalog, stores: readonly Store[]): Promise<void> {
    const gate = await openGate({ settings: this.#cluster, catalog, stores }, this.#context);
    const wasEncrypting = (this.#gate?.recipients.length ?? 0) > 0;
    if (catalog.unreachable.length === 0 || !wasEncrypting) this.#gate = gate;
  }

  async readRecipients(): Promise<readonly string[]> {
    const { recipients } = this.#gate ?? (await this.#read());
    return recipients;
  }

  /** After a refusal, the next call decides anew, because an operator may have ended it. */
  async admitPlainData(store: Store): Promise<void> {
    const gate = this.#gate === undefined || this.#hasRefused ? await this.#read() : this.#gate;
    try {
      await gate.admitPlainData(store, this.#context.signal);
    } catch (error) {
      if (error instanceof WardenError && error.code === 'refused') this.#hasRefused = true;
      throw error;
    }
  }

  async #read(): Promise<Gate> {
    const { config, logger } = this.#context;
    const { name, backup } = this.#cluster;
    this.#hasRefused = false;
    this.#gate = await withStores(config, backup.stores, logger, (stores) => readGate(name, this.#cluster, stores, this.#context));
    return this.#gate;
  }
}
