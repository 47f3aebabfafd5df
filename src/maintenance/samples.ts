/**
 * The daemon's samples of one cluster, kept in a small file in the state directory. Timestamped revisions let
 * compaction retain history by time, and sizes show how fast members grow. The file is a cache: if it is missing or
 * damaged, sampling starts over.
 */
import { statePath } from '../config/state-directory.ts';
import { decimal, hexId, integer, list, oneOf, record, text } from '../format/json-readers.ts';
import { stateFile } from '../disk/state-file.ts';
import type { RevisionMark } from './planner/types.ts';
import type { Samples } from './types.ts';

export interface Sample {
  readonly timeMs: number;
  /** The cluster ID in hex. */
  readonly clusterId: string;
  readonly revision: bigint;
  readonly sizes: readonly Omit<Samples['sizes'][number], 'timeMs'>[];
}

export interface SamplesFile {
  /** Never rejects. */
  read(): Promise<Samples>;
  /** @throws the file system error */
  add(sample: Sample): Promise<Samples>;
}

export const NO_SAMPLES: Samples = { clusterId: '', marks: [], sizes: [] };

const SCHEMA = 1;
const RETENTION_MS = 2 * 24 * 60 * 60_000;
/** The minimum interval between two marks. */
const MIN_INTERVAL_MS = 60_000;
/** Size samples older than this are thinned to one per hour. */
const FULL_RESOLUTION_MS = 3 * 60 * 60_000;
const THINNED_INTERVAL_MS = 60 * 60_000;
/** etcd advises against more than seven members. */
const MAX_MEMBERS = 16;
/** Two days of samples for sixteen members take about 150 KB. */
const MAX_FILE_BYTES = 1024 * 1024;
const SOURCES = ['status', 'metrics', 'configured', 'default'] as const;

/**
 * Adds one sample. The times and revisions of the marks never decrease. If the revision decreased, the cluster was
 * restored and the old marks no longer apply. Marks in the future come from a wrong clock.
 */
export function withSample(before: Samples, sample: Sample): Samples {
  const { timeMs, clusterId, revision } = sample;
  const marked = before.marks.filter((mark) => mark.timeMs < timeMs && mark.timeMs > timeMs - RETENTION_MS);
  const newest = marked.at(-1);
  const restored = before.clusterId !== clusterId || before.marks.some((mark) => mark.timeMs <= timeMs && mark.revision > revision);
  const marks = restored ? [] : marked;
  const isTooSoon = !restored && newest !== undefined && timeMs - newest.timeMs < MIN_INTERVAL_MS;
  const sizes = restored && before.clusterId !== clusterId ? [] : thinned(before.sizes, timeMs);
  return {
    clusterId,
    marks: isTooSoon ? marks : [...marks, { timeMs, revision }],
    sizes: isTooSoon ? sizes : [...sizes, ...sample.sizes.slice(0, MAX_MEMBERS).map((size) => ({ timeMs, ...size }))],
  };
}

function thinned(sizes: Samples['sizes'], nowMs: number): Samples['sizes'] {
  const last = new Map<string, number>();
  return sizes.filter(({ timeMs, member }) => {
    const ageMs = nowMs - timeMs;
    if (ageMs <= 0 || ageMs >= RETENTION_MS) return false;
    if (ageMs < FULL_RESOLUTION_MS) return true;
    if (timeMs - (last.get(member) ?? -Infinity) < THINNED_INTERVAL_MS) return false;
    last.set(member, timeMs);
    return true;
  });
}

export function samplesFile(stateDir: string, cluster: string): SamplesFile {
  const file = stateFile(statePath(stateDir, 'samples', `${cluster}.json`), {
    empty: NO_SAMPLES,
    // Without fsync, a power loss costs at most a few samples.
    synced: false,
    maxLength: MAX_FILE_BYTES,
    encode: (samples) => encodeSamples(samples, cluster),
    decode: (value) => decodeSamples(value, cluster),
  });
  const read = async (): Promise<Samples> => (await file.read()).state;
  return {
    read,
    async add(sample) {
      const samples = withSample(await read(), sample);
      await file.write(samples);
      return samples;
    },
  };
}

const cells = list((value) => value, 6);
const readContent = record<Samples & { readonly schema: number; readonly cluster: string }>({
  schema: integer,
  cluster: text,
  clusterId: hexId,
  marks: list((row, path): RevisionMark => {
    const [timeMs, revision] = cells(row, path);
    return { timeMs: integer(timeMs, path), revision: BigInt(decimal(revision, path)) };
  }, MAX_FILE_BYTES),
  sizes: list((row, path): Samples['sizes'][number] => {
    const [timeMs, member, dbSize, dbSizeInUse, bytes, source] = cells(row, path);
    return {
      timeMs: integer(timeMs, path),
      member: text(member, path),
      dbSize: integer(dbSize, path),
      dbSizeInUse: integer(dbSizeInUse, path),
      quota: { bytes: bytes === null ? undefined : integer(bytes, path), source: oneOf(...SOURCES)(source, path) },
    };
  }, MAX_FILE_BYTES),
});

function decodeSamples(value: unknown, name: string): Samples | undefined {
  const { schema, cluster, ...samples } = readContent(value, '');
  return schema === SCHEMA && cluster === name ? samples : undefined;
}

/** Rows are shorter than objects, and the daemon writes the file every few minutes. */
function encodeSamples({ clusterId, marks, sizes }: Samples, cluster: string): unknown {
  return {
    schema: SCHEMA,
    cluster,
    clusterId,
    marks: marks.map(({ timeMs, revision }) => [timeMs, String(revision)]),
    sizes: sizes.map((size) => [size.timeMs, size.member, size.dbSize, size.dbSizeInUse, size.quota.bytes ?? null, size.quota.source]),
  };
}
