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
import { decimal, hexId, integer, invalid, list, optional, type Reader, record, schemaOf } from '../format/json-readers.ts';
import type { Logger } from '../telemetry/logger.ts';
import { ignoreErrno } from '../util/errno.ts';
import { abortAfter } from '../util/timeouts.ts';
import type {
  ForeignCompaction,
  IgnoredRetention,
  MaintenanceHistory,
  PastCompaction,
  PastCut,
  PastDefrag,
  RevisionMark,
} from './planner/types.ts';
import { type Change, EMPTY_HISTORY, historyOf, merged, withChange, withoutEntriesAfter } from './record-entries.ts';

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

// The maintenance record as JSON, in etcd and in the state directory:
//
//   { "schema": 1, "clusterId": "<hex>", "compaction": { "atMs", "revision": "<decimal>", "newest"?, "oneOff"? },
//     "defrags": { "<member ID, hex>": { "atMs", "tookMs", ... } }, "disarmedMs", "failure": { "atMs", "count", "rule", "reason" },
//     "ended": { "atMs", "member", "file"? }?, "marks": [[<ms>, "<revision>"]]?,
//     "lastRun": { "atMs", "inUseBytes" }?, "cut": { "atMs", "revision", ... }?, "foreign": { "atMs", "revision", "isRepeated" }?,
//     "retention": { "atMs", "ignored": { "member", "ms" }? }? }
//
// Only the file contains the cluster ID, because without a configuration all clusters share one
// name and one file.

/** Records with a higher schema version are never overwritten. */
const RECORD_SCHEMA = 1;
/** Each member takes a few hundred bytes, and the marks at most 4 KiB. */
export const MAX_RECORD_BYTES = 16 * 1024;
const MAX_DATE_MS = 8.64e15;

const nonNegative: Reader<number> = (value, path) => {
  if (typeof value === 'number' && value >= 0 && value <= MAX_DATE_MS) return value;
  throw invalid(path, 'a non-negative number', value);
};
const rate: Reader<number> = (value, path) => {
  if (nonNegative(value, path) > 0) return value as number;
  throw invalid(path, 'more than 0', value);
};
const anyString: Reader<string> = (value, path) => {
  if (typeof value === 'string') return value;
  throw invalid(path, 'a string', value);
};

const readRevision: Reader<bigint> = (value, path) => BigInt(decimal(value, path));

const readStoredCut = record<Omit<PastCut, 'isEarly'>>({
  atMs: nonNegative,
  revision: readRevision,
  step: integer,
  headRevision: readRevision,
  tookMs: optional(nonNegative),
  freedLess: optional(list(hexId, 100)),
  wasInVain: optional(() => true),
  earlyMs: optional(nonNegative),
  writer: optional(record<NonNullable<PastCut['writer']>>({ writer: optional(anyString), place: anyString })),
  floor: optional(record<NonNullable<PastCut['floor']>>({ atMs: nonNegative, bytes: nonNegative, keys: nonNegative })),
});

/** The stored record marks an early cut only by two equal times. */
const readCut: Reader<PastCut> = (value, path) => {
  const cut = readStoredCut(value, path);
  return { ...cut, isEarly: cut.earlyMs === cut.atMs };
};

const readDefrag = record<PastDefrag>({
  atMs: nonNegative,
  tookMs: nonNegative,
  pausedMs: optional(nonNegative),
  beforeBytes: nonNegative,
  afterBytes: nonNegative,
  inUseBytes: nonNegative,
  bytesPerRecord: optional(rate),
  revision: optional(decimal),
  compactRevision: optional(decimal),
  rates: optional(list(rate, 100)),
});

const readMark: Reader<RevisionMark> = (row, path) => {
  const [timeMs, revision] = list((cell) => cell, 2)(row, path);
  return { timeMs: nonNegative(timeMs, path), revision: BigInt(decimal(revision, path)) };
};

const readRecord = record<MaintenanceHistory & { readonly clusterId: string | undefined }>({
  clusterId: optional(hexId),
  compaction: optional(
    record<PastCompaction>({
      atMs: nonNegative,
      revision: readRevision,
      // These are written only if they are true.
      newest: optional(() => true),
      oneOff: optional(() => true),
    }),
  ),
  defrags: (value, path) => {
    if (typeof value !== 'object' || value === null) throw invalid(path, 'an object', value);
    return Object.fromEntries(Object.entries(value).map(([id, defrag]) => [hexId(id, path), readDefrag(defrag, `${path}.${id}`)]));
  },
  disarmedMs: optional(nonNegative),
  failure: optional(
    record<NonNullable<MaintenanceHistory['failure']>>({ atMs: nonNegative, count: integer, rule: anyString, reason: anyString }),
  ),
  ended: optional(record<NonNullable<MaintenanceHistory['ended']>>({ atMs: nonNegative, member: hexId, file: optional(anyString) })),
  marks: optional(list(readMark, 1000)),
  lastRun: optional(record<NonNullable<MaintenanceHistory['lastRun']>>({ atMs: nonNegative, inUseBytes: nonNegative })),
  cut: optional(readCut),
  foreign: optional(record<ForeignCompaction>({ atMs: nonNegative, revision: readRevision, isRepeated: (value) => value === true })),
  retention: optional(
    record<NonNullable<MaintenanceHistory['retention']>>({
      atMs: nonNegative,
      ignored: optional(record<IgnoredRetention>({ member: hexId, ms: rate })),
    }),
  ),
});

/** @param clusterId the cluster ID in hex */
export function encodeRecord({ compaction, marks, ...past }: MaintenanceHistory, clusterId?: string): string {
  const rows = marks?.map(({ timeMs, revision }) => [timeMs, revision]);
  const content = { schema: RECORD_SCHEMA, clusterId, compaction, ...past, marks: rows };
  return JSON.stringify(content, (_key, value: unknown) => (typeof value === 'bigint' ? String(value) : value));
}

export type DecodedRecord =
  | { readonly past: MaintenanceHistory; readonly clusterId: string | undefined }
  /** Why the text is not a valid record. `newer`: a later version wrote it, so it must not be overwritten. */
  | { readonly reason: string; readonly newer: boolean };

/** Damaged records are ignored. That is safe: maintenance then runs once more than necessary. */
export function decodeRecord(text: string): DecodedRecord {
  if (text.length > MAX_RECORD_BYTES) return { reason: `it is longer than ${MAX_RECORD_BYTES} bytes`, newer: false };
  try {
    const value: unknown = JSON.parse(text);
    const schema = schemaOf(value);
    if (schema !== RECORD_SCHEMA) return { reason: `its schema is ${schema}`, newer: schema > RECORD_SCHEMA };
    const { clusterId, compaction, defrags, disarmedMs, failure, ...others } = readRecord(value, '');
    return { past: { compaction, defrags, disarmedMs, failure, ...others }, clusterId };
  } catch (error) {
    return { reason: asError(error).message, newer: false };
  }
}
