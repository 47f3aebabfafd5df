/**
 * The maintenance record as JSON, in etcd and in the state directory:
 *
 *   { "schema": 1, "clusterId": "<hex>", "compaction": { "atMs", "revision": "<decimal>", "newest"?, "oneOff"? },
 *     "defrags": { "<member ID, hex>": { "atMs", "tookMs", ... } }, "disarmedMs", "failure": { "atMs", "count", "rule", "reason" },
 *     "ended": { "atMs", "member", "file"? }?, "marks": [[<ms>, "<revision>"]]?,
 *     "lastRun": { "atMs", "inUseBytes" }?, "cut": { "atMs", "revision", ... }?, "foreign": { "atMs", "revision", "isRepeated" }?,
 *     "retention": { "atMs", "ignored": { "member", "ms" }? }? }
 *
 * Only the file contains the cluster ID, because without a configuration all clusters share one
 * name and one file.
 */
import { asError } from '../errors.ts';
import { decimal, hexId, integer, invalid, list, optional, type Reader, record, schemaOf } from '../format/json-readers.ts';
import type {
  ForeignCompaction,
  IgnoredRetention,
  MaintenanceHistory,
  PastCompaction,
  PastCut,
  PastDefrag,
  RevisionMark,
} from './planner/types.ts';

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
