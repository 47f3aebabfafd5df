/** Keeps the records of one cluster in memory, and synchronizes them with etcd in the background. No backup or alert waits for that. */
import { statePath } from '../../config/state-directory.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import { optional, record, text } from '../../format/json-readers.ts';
import { readNotices, type SentNotice } from '../../notify/sent-notice.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { orUndefined } from '../../util/values.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { Clock } from '../clock.ts';
import type { StateFile } from '../../disk/state-file.ts';
import { clusterStateFile } from '../cluster/state-files.ts';
import { type Change, DAEMON_SUFFIX, type Entry, isSameEntry, withChanges } from './records.ts';

export type RecordClient = typeof import('./etcd-records.ts');

export interface KeeperContext {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stateDir: string;
  /** The result of `senderOf`. */
  readonly sender: string;
  readonly loadRecordClient: () => Promise<RecordClient>;
  readonly wake: () => void;
}

interface LocalState {
  /** Set while the daemon's record has entries. A recreated container has another host name, and must find that record. */
  readonly record?: string | undefined;
  /** The entries that etcd has not accepted yet. A rejected etcd credential may be the problem itself. */
  readonly unsaved: readonly SentNotice[];
}

const EMPTY_STATE: LocalState = { unsaved: [] };
const readLocalState = record<LocalState>({ record: optional(text), unsaved: readNotices });

const SYNC_TIMEOUT_MS = 20_000;
const RETRY_INTERVAL_MS = 30_000;

export class RecordKeeper {
  readonly #context: KeeperContext;
  readonly #file: StateFile<LocalState>;
  readonly #closed = new AbortController();
  #cluster: ClusterConfig;
  #ownRecord: string;
  /** Undefined until etcd has been read. */
  #stored: readonly Entry[] | undefined;
  #unsaved: readonly Change[] = [];
  /** Undefined until the state file has been read. */
  #savedState: LocalState | undefined;
  #syncing: Promise<void> | undefined;
  #isSyncDue = true;
  /** Set after a failure, on the monotonic clock. */
  #retryAtMs: number | undefined;

  constructor(cluster: ClusterConfig, context: KeeperContext) {
    this.#cluster = cluster;
    this.#context = context;
    this.#ownRecord = context.sender + DAEMON_SUFFIX;
    const path = statePath(context.stateDir, 'notified', 'daemon', `${cluster.name}.json`);
    this.#file = clusterStateFile(path, cluster.name, {
      empty: EMPTY_STATE,
      encode: (state) => state,
      decode: (value) => orUndefined(() => readLocalState(value, '')),
    });
  }

  get cluster(): ClusterConfig {
    return this.#cluster;
  }

  get ownRecord(): string {
    return this.#ownRecord;
  }

  get entries(): readonly Entry[] {
    return withChanges(this.#stored ?? [], this.#unsaved);
  }

  /** Whether the entries are as current as etcd allows. */
  get isSettled(): boolean {
    return !this.#isSyncDue && this.#syncing === undefined;
  }

  configure(cluster: ClusterConfig): void {
    this.#cluster = cluster;
  }

  change(change: Change): void {
    this.#unsaved = [...this.#unsaved.filter((each) => !isSameEntry(each, change)), change];
    this.refresh();
  }

  /** Reads the records again, because other processes may have changed them. */
  refresh(): void {
    this.#isSyncDue = true;
    this.tick();
  }

  tick(): void {
    const { clock, wake } = this.#context;
    if (this.#syncing !== undefined) return;
    if (this.#retryAtMs !== undefined && clock.monotonicMs() >= this.#retryAtMs) this.#isSyncDue = true;
    if (!this.#isSyncDue) return;
    this.#syncing = this.#syncWhileDue().finally(() => {
      this.#syncing = undefined;
      wake();
    });
  }

  /** Gives etcd this long to accept the last changes. Never rejects. */
  async close(timeoutMs: number): Promise<void> {
    const timer = setTimeout(() => this.#closed.abort(), this.#unsaved.length === 0 ? 0 : timeoutMs);
    if (this.#unsaved.length > 0) this.refresh();
    await this.#syncing;
    clearTimeout(timer);
  }

  async #syncWhileDue(): Promise<void> {
    if (this.#savedState === undefined) await this.#loadState();
    while (this.#isSyncDue) {
      this.#isSyncDue = false;
      await this.#syncWithEtcd();
      await this.#saveState();
    }
  }

  async #syncWithEtcd(): Promise<void> {
    const { clock, loadRecordClient, logger } = this.#context;
    const signal = abortAfter(SYNC_TIMEOUT_MS, this.#closed.signal);
    try {
      const client = await loadRecordClient();
      // The read comes first, because it also works under NOSPACE.
      this.#stored = await client.readEntries(this.#cluster, signal);
      const changes = this.#unsaved;
      if (changes.length > 0) await client.writeChanges(this.#cluster, changes, signal);
      this.#stored = withChanges(this.#stored, changes);
      this.#unsaved = this.#unsaved.filter((change) => !changes.includes(change));
      this.#retryAtMs = undefined;
    } catch (error) {
      const isNews = this.#retryAtMs === undefined && !this.#closed.signal.aborted;
      const fields = { cluster: this.#cluster.name, error: asError(error) };
      logger[isNews ? 'warn' : 'debug'](fields, 'cannot keep the record of notifications in etcd; the daemon will retry');
      this.#retryAtMs = clock.monotonicMs() + RETRY_INTERVAL_MS;
    }
  }

  async #loadState(): Promise<void> {
    const { state } = await this.#file.read();
    this.#savedState = state;
    this.#ownRecord = state.record ?? this.#ownRecord;
    const earlier = state.unsaved.map((notice): Change => ({ action: 'open', record: this.#ownRecord, notice }));
    const unchanged = earlier.filter((entry) => !this.#unsaved.some((change) => isSameEntry(change, entry)));
    this.#unsaved = [...unchanged, ...this.#unsaved];
  }

  async #saveState(): Promise<void> {
    const { logger } = this.#context;
    const unsaved = this.#unsaved.filter(({ action }) => action === 'open').map(({ notice }) => notice);
    const hasEntries = this.entries.some((entry) => entry.record === this.#ownRecord);
    const isEarlierRecordUnread = this.#stored === undefined && this.#savedState?.record !== undefined;
    const state = hasEntries || isEarlierRecordUnread ? { record: this.#ownRecord, unsaved } : EMPTY_STATE;
    if (JSON.stringify(state) === JSON.stringify(this.#savedState)) return;
    try {
      await this.#file.write(state);
      this.#savedState = state;
    } catch (error) {
      logger.debug({ cluster: this.#cluster.name, error: asError(error) }, 'cannot save the sent notifications in the state directory');
    }
  }
}
