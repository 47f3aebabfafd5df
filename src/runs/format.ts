/**
 * The objects of the record of runs. They lie outside the directory of their cluster, which every command lists:
 *
 *     _runs/<cluster>/<day>/<UTC>-<random>.json       a batch: the entries that one process wrote at that time
 *     _runs/<cluster>/days/<UTC>-<random>.json.gz     a bundle: batches of one day, up to that time
 *
 * The day is that of the write, so an entry that is recorded late never belongs to a finished day.
 */
import { gunzipSync, gzipSync } from 'node:zlib';
import { isId, stampOf, timeOfStamp } from '../format/ids.ts';
import * as json from '../format/json-readers.ts';
import { RUNS_DIRECTORY } from '../format/object-keys.ts';
import { type Signer, signerOfJson, signJson } from '../format/signatures.ts';
import type { BackupRun, CheckRun, CopyRun, Pause, Run, RunSchedule, StoreOutcome } from './types.ts';

const SCHEMA = 1;
export const MAX_BATCH_RUNS = 3_000;
export const MAX_BATCH_BYTES = 4 * 2 ** 20;
export const MAX_BUNDLE_BATCHES = 20_000;
export const MAX_BUNDLE_BYTES = 64 * 2 ** 20;
const MAX_STORES = 100;

/** A batch as it was stored, so that its signature stays valid inside a bundle. */
export interface StoredBatch {
  /** The last part of its object key, without `.json`. */
  readonly name: string;
  /** The public key of its signature, as the writer of the bundle has verified it. */
  readonly signer?: string | undefined;
  readonly text: string;
}

export interface RecordObject {
  readonly key: string;
  /** `YYYYMMDD`, in UTC. */
  readonly day: string;
  /** The name of a batch. That of a bundle starts with the time of its last batch. */
  readonly name: string;
}

export function dayOf(ms: number): string {
  return stampOf(new Date(ms)).slice(0, 8);
}

export function startOf(day: string): number {
  return timeOfStamp(`${day}T000000000Z`)!;
}

export function recordPrefix(cluster: string): string {
  return `${RUNS_DIRECTORY}/${cluster}/`;
}

/** Days start with the year, so this skips the bundles. */
export function batchesPrefix(cluster: string): string {
  return `${recordPrefix(cluster)}2`;
}

/** It sorts before the batches of that day. */
export function dayPrefix(cluster: string, day: string): string {
  return `${recordPrefix(cluster)}${day}/`;
}

export function bundlesPrefix(cluster: string): string {
  return `${recordPrefix(cluster)}days/`;
}

export function batchKey(cluster: string, name: string): string {
  return `${dayPrefix(cluster, name.slice(0, 8))}${name}.json`;
}

export function bundleKey(cluster: string, lastBatch: string, suffix: string): string {
  return `${bundlesPrefix(cluster)}${stampOfName(lastBatch)}-${suffix}.json.gz`;
}

/** Returns a key that sorts after the batches that this bundle covers. */
export function endOfBundle(cluster: string, { day, name }: RecordObject): string {
  return `${dayPrefix(cluster, day)}${stampOfName(name)}~`;
}

function stampOfName(name: string): string {
  return name.slice(0, name.indexOf('-'));
}

export function parseRecordKey(key: string): RecordObject | undefined {
  const [, directory, name = '', gzip] = /\/([^/]+)\/([^/.]+)\.json(\.gz)?$/.exec(key) ?? [];
  const day = name.slice(0, 8);
  const isOurs = isId(name) && key.split('/').length === 4 && directory === (gzip === undefined ? day : 'days');
  return isOurs ? { key, day, name } : undefined;
}

const { optional } = json;
const ENTRY = { id: json.id, time: json.time, host: json.text };

function code(value: unknown, path: string): string {
  if (typeof value !== 'string' || !/^[a-z0-9-]{1,60}$/.test(value)) throw json.invalid(path, 'a code', value);
  return value;
}

function anyText(value: unknown, path: string): string {
  if (typeof value !== 'string') throw json.invalid(path, 'a string', value);
  return value;
}

const readCheck = json.record<CheckRun>({
  kind: json.oneOf('verify', 'drill'),
  ...ENTRY,
  outcome: json.oneOf('ok', 'failed', 'inconclusive'),
  store: json.text,
  backup: optional(json.id),
  level: optional(code),
  code: optional(code),
  recoveryMs: optional(json.integer),
});

const readPause = json.record<Pause>({ kind: json.oneOf('pause', 'stop'), ...ENTRY });

const RUN_READERS = new Map<string, json.Reader<Run>>([
  [
    'backup',
    json.record<BackupRun>({
      kind: json.oneOf('backup'),
      ...ENTRY,
      outcome: json.oneOf('complete', 'partial', 'failed', 'skipped'),
      by: json.oneOf('schedule', 'daemon', 'command'),
      durationMs: json.integer,
      schedule: optional(json.record<RunSchedule>({ cron: json.text, timeZone: json.text })),
      slot: optional(json.time),
      backup: optional(json.id),
      previous: optional(json.id),
      stores: json.list(json.record<StoreOutcome>({ store: json.text, code: optional(code) }), MAX_STORES),
      code: optional(code),
      shortfalls: optional(json.list(code, MAX_STORES)),
      unaccepted: optional(json.lineage),
      proved: optional(json.onlyTrue),
    }),
  ],
  ['verify', readCheck],
  ['drill', readCheck],
  ['copy', json.record<CopyRun>({ kind: json.oneOf('copy'), ...ENTRY, store: json.text, backup: json.id })],
  ['pause', readPause],
  ['stop', readPause],
]);

const readKind = json.record<{ kind: string }>({ kind: code });
const readEntry = (value: unknown, path: string): Run | undefined => RUN_READERS.get(readKind(value, path).kind)?.(value, path);

/** Skips the kinds that a later release has added. */
export function readRuns(value: unknown, path: string, maxRuns = MAX_BATCH_RUNS): Run[] {
  const entries = json.list(readEntry, maxRuns)(value, path);
  return entries.filter((run) => run !== undefined);
}

const readHead = json.record<{ schema: number; cluster: string }>({ schema: json.integer, cluster: json.name });
const readBatch = json.record<{ runs: readonly Run[] }>({ runs: readRuns });
const readBundle = json.record<{ batches: readonly StoredBatch[] }>({
  batches: json.list(json.record<StoredBatch>({ name: json.id, signer: optional(json.text), text: anyText }), MAX_BUNDLE_BATCHES),
});

/** The signature has a line of its own, as in a manifest. */
function encode(cluster: string, field: 'runs' | 'batches', items: readonly object[], signer: Signer | undefined): Buffer {
  const head = `{\n  "schema": ${SCHEMA},\n  "cluster": ${JSON.stringify(cluster)},\n`;
  const tail = `  "${field}": [\n${items.map((item) => JSON.stringify(item)).join(',\n')}\n  ]\n}\n`;
  if (signer === undefined) return Buffer.from(head + tail);
  return signJson((signature) => Buffer.from(`${head}  "signature": "${signature}",\n${tail}`), signer);
}

/** The signature does not cover the object key, so the content names its cluster. */
function decode(text: string, cluster: string): unknown {
  const value: unknown = JSON.parse(text);
  const head = readHead(value, '');
  if (head.schema !== SCHEMA) throw json.invalid('schema', String(SCHEMA), head.schema);
  if (head.cluster !== cluster) throw json.invalid('cluster', cluster, head.cluster);
  return value;
}

export function encodeBatch(cluster: string, runs: readonly Run[], signer: Signer | undefined): Buffer {
  return encode(cluster, 'runs', runs, signer);
}

/** @throws if the text is no batch of this cluster */
export function decodeBatch(text: string, cluster: string): readonly Run[] {
  return readBatch(decode(text, cluster), '').runs;
}

export function encodeBundle(cluster: string, batches: readonly Omit<StoredBatch, 'signer'>[], signer: Signer | undefined): Buffer {
  // Readers then verify one signature for each day, instead of one for each run.
  const attested = batches.map(({ name, text }) => ({ name, signer: signer && signerOfJson(Buffer.from(text)), text }));
  return gzipSync(encode(cluster, 'batches', attested, signer));
}

export interface Bundle {
  /** The public key that signed the bundle. */
  readonly signer: string | undefined;
  readonly batches: readonly StoredBatch[];
}

/** @throws if the bytes are no bundle of this cluster */
export function decodeBundle(bytes: Buffer, cluster: string): Bundle {
  const plain = gunzipSync(bytes, { maxOutputLength: MAX_BUNDLE_BYTES });
  return { ...readBundle(decode(plain.toString(), cluster), ''), signer: signerOfJson(plain) };
}
