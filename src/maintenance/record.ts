/**
 * The maintenance record: when the cluster was last compacted and disarmed, when and how fast each member was
 * defragmented, the last failure, and the times of revisions. It is stored in etcd, so that all processes share it, and
 * in the state directory, because etcd rejects writes under NOSPACE. It only spaces steps out, predicts their duration
 * and dates revisions, so a problem with the record never stops a round.
 */
import { statePath } from '../config/state-directory.ts';
import { readFileHead } from '../data-dir/files.ts';
import { replaceSmallFile } from '../disk/small-file.ts';
import { asError, WardenError } from '../errors.ts';
import { fallbackDelayMsOf } from '../etcd/cluster/known-members-file.ts';
import { hex } from '../etcd/ids.ts';
import { KeysClient, keyText } from '../etcd/kv/keys-client.ts';
import { ownKeyIn } from '../etcd/kv/own-keys.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import type { Logger } from '../telemetry/logger.ts';
import { ignoreErrno } from '../util/errno.ts';
import { abortAfter } from '../util/timeouts.ts';
import type { MaintenanceHistory } from './planner/types.ts';
import { type Change, EMPTY_HISTORY, historyOf, merged, withChange, withoutEntriesAfter } from './record-entries.ts';
import { MAX_RECORD_BYTES, encodeRecord, decodeRecord } from './record-format.ts';

export interface RecordOptions {
  readonly name: string;
  readonly stateDir: string;
  readonly keyPrefix: string;
  readonly access: ClusterAccess;
  readonly logger: Logger;
  readonly now: () => Date;
  readonly keys?: Pick<KeysClient, 'read' | 'put'> & Partial<Pick<KeysClient, 'clusterId' | 'close'>>;
}

export interface MaintenanceRecordStore {
  /**
   * Reads and merges both copies.
   * @param options.fileOnly the cluster is known to have no quorum
   * @throws only when the signal aborts
   */
  read(signal: AbortSignal, options?: { readonly fileOnly: boolean }): Promise<MaintenanceHistory>;
  /**
   * Returns what `read` found, plus the changes recorded since.
   * @param clusterId in hex. If etcd could not be read, the file may belong to a different cluster with this name, and
   *   is then ignored.
   */
  current(clusterId?: string): MaintenanceHistory;
  /**
   * Writes to both copies, on a best-effort basis.
   * @throws only when the signal aborts; the file then already has the change
   */
  note(change: Change, signal: AbortSignal): Promise<void>;
  close(): void;
}

/** Clocks on other hosts may be this far ahead. */
const MAX_CLOCK_SKEW_MS = 10 * 60_000;
/** Without quorum, a read would otherwise wait for the full request timeout. */
const ETCD_TIMEOUT_MS = 5_000;
const MAX_ATTEMPTS = 5;

export function openRecord(options: RecordOptions): MaintenanceRecordStore {
  const { logger, now } = options;
  const keys: NonNullable<RecordOptions['keys']> = options.keys ?? new KeysClient(options.access);
  const key = Buffer.from(ownKeyIn(options.keyPrefix, 'maintenance', options.name));
  const path = statePath(options.stateDir, 'maintenance', `${options.name}.json`);
  let past: MaintenanceHistory = EMPTY_HISTORY;
  /** The cluster ID from the file, until etcd has reported its own. */
  let unconfirmed: string | undefined;
  const warned = new Set<string>();

  function warnOnce(fields: Readonly<Record<string, unknown>>, message: string): void {
    if (warned.has(message)) return;
    warned.add(message);
    logger.warn(fields, message);
  }

  function parse(
    text: string,
    where: string,
  ): { readonly past: MaintenanceHistory; readonly clusterId?: string | undefined; readonly newer: boolean } {
    const decoded = decodeRecord(text);
    if ('past' in decoded)
      return { ...decoded, past: withoutEntriesAfter(decoded.past, now().getTime() + MAX_CLOCK_SKEW_MS), newer: false };
    warnOnce({ where, reason: decoded.reason, error: decoded.reason }, 'ignoring an invalid maintenance record');
    return { past: EMPTY_HISTORY, newer: decoded.newer };
  }

  /** Returns undefined until etcd has responded to a read. */
  function clusterId(): string | undefined {
    const id = keys.clusterId?.();
    return id === undefined ? undefined : hex(id);
  }

  async function readFromFile(): Promise<MaintenanceHistory> {
    try {
      const text = await readRecordFile(path);
      if (text === undefined) return EMPTY_HISTORY;
      const found = parse(text, path);
      const [ours, theirs] = [clusterId(), found.clusterId];
      unconfirmed = ours === undefined ? theirs : undefined;
      if (ours === undefined || theirs === undefined || ours === theirs) return found.past;
      logger.debug(
        { path, clusterId: ours, recorded: theirs },
        'the maintenance record in the state directory belongs to a different cluster',
      );
    } catch (error) {
      warnOnce({ error: asError(error), path }, 'cannot read the maintenance record in the state directory');
    }
    return EMPTY_HISTORY;
  }

  async function writeToFile(): Promise<void> {
    try {
      await replaceSmallFile(path, encodeRecord(past, clusterId()), { synced: true });
    } catch (error) {
      warnOnce({ error: asError(error), path }, 'cannot write the maintenance record in the state directory');
    }
  }

  /** Merges with the record in etcd, and writes only if no other process has changed it in the meantime. */
  async function writeToEtcd(signal: AbortSignal): Promise<void> {
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const present = (await keys.read([key], signal)).get(keyText(key));
      if (present !== undefined) {
        const text = present.value.toString('utf8');
        const stored = parse(text, key.toString());
        if (stored.newer) return;
        past = merged(past, stored.past);
        if (encodeRecord(past) === text) return;
      }
      const put = { key, value: Buffer.from(encodeRecord(past)), modRevision: present?.modRevision ?? 0n, lease: 0n };
      if ((await keys.put([put], signal)).outcome === 'put') return;
      // The key was changed, or the response was lost. The next read shows which.
    }
    throw new WardenError('changed-meanwhile', `another process changed ${key.toString()} ${MAX_ATTEMPTS} times in a row`);
  }

  async function tryInEtcd(operation: 'read' | 'write', signal: AbortSignal, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    try {
      await work(abortAfter(ETCD_TIMEOUT_MS + fallbackDelayMsOf(options.access), signal));
    } catch (error) {
      signal.throwIfAborted();
      const fields = { error: asError(error), key: key.toString() };
      if (error instanceof WardenError && error.code === 'no-space')
        logger.debug(fields, 'the maintenance record will be written when etcd accepts writes again');
      else warnOnce(fields, `cannot ${operation} the maintenance record in etcd`);
    }
  }

  return {
    async read(signal, { fileOnly } = { fileOnly: false }) {
      signal.throwIfAborted();
      let found = EMPTY_HISTORY;
      if (!fileOnly)
        await tryInEtcd('read', signal, async (inner) => {
          const present = (await keys.read([key], inner)).get(keyText(key));
          if (present !== undefined) found = parse(present.value.toString('utf8'), key.toString()).past;
        });
      past = merged(past, merged(found, await readFromFile()));
      return historyOf(past);
    },
    current: (observedClusterId) =>
      historyOf(unconfirmed === undefined || observedClusterId === undefined || unconfirmed === observedClusterId ? past : EMPTY_HISTORY),
    async note(change, signal) {
      past = withChange(past, change);
      await writeToFile();
      await tryInEtcd('write', signal, writeToEtcd);
    },
    close: () => keys.close?.(),
  };
}

/** Reads one byte more than the maximum record size. @returns undefined if there is no file */
async function readRecordFile(path: string): Promise<string | undefined> {
  const head = await readFileHead(path, MAX_RECORD_BYTES + 1).catch(ignoreErrno('ENOENT'));
  return head?.toString();
}
