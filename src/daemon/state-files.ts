/**
 * The files in the state directory that hold the daemon's state for each cluster. They are caches: if a file is
 * missing, damaged or from a different version, the daemon starts without it and recovers most of it from the stores.
 */
import { join } from 'node:path';
import { asError } from '../errors.ts';
import { readSmallFile, replaceSmallFile } from '../store/local/small-file.ts';
import type { DrillSurvey } from '../verify/drill-survey.ts';
import { EMPTY_MEMORY, type Range, type SlotMemory } from './slots.ts';

export interface StateFile<Memory> {
  /** @returns the empty state if the file cannot be used; `problem` gives the reason */
  read(): Promise<{ readonly memory: Memory; readonly problem: string | undefined }>;
  /** @throws the file system error */
  write(memory: Memory): Promise<void>;
}

/** Keyed by store. */
export type DrillMemory = ReadonlyMap<string, DrillSurvey>;

const SCHEMA = 1;
/** A file has a few hundred bytes per store. */
const LONGEST_FILE = 256 * 1024;

export function slotMemoryFile(stateDir: string, cluster: string): StateFile<SlotMemory> {
  return stateFile(join(stateDir, 'schedule', `${cluster}.json`), cluster, {
    empty: EMPTY_MEMORY,
    encode: ({ handled, lastDueMs }) => ({ handled, lastDueMs: lastDueMs ?? null }),
    decode: ({ handled, lastDueMs }) => {
      if (!Array.isArray(handled) || !handled.every(isRange) || !(lastDueMs === null || isTime(lastDueMs))) return undefined;
      return { handled, lastDueMs: lastDueMs ?? undefined, pending: undefined };
    },
  });
}

export function drillMemoryFile(stateDir: string, cluster: string): StateFile<DrillMemory> {
  return stateFile(join(stateDir, 'drills', `${cluster}.json`), cluster, {
    empty: new Map(),
    encode: (memory) => ({ stores: [...memory.values()] }),
    decode: ({ stores }) =>
      Array.isArray(stores) ? new Map(stores.filter(isDrillSurvey).map((entry) => [entry.store, entry])) : undefined,
  });
}

interface Codec<Memory> {
  readonly empty: Memory;
  readonly encode: (memory: Memory) => object;
  readonly decode: (value: Readonly<Record<string, unknown>>) => Memory | undefined;
}

export function stateFile<Memory>(path: string, cluster: string, { empty, encode, decode }: Codec<Memory>): StateFile<Memory> {
  return {
    async read() {
      let text: string;
      try {
        text = await readSmallFile(path);
      } catch (error) {
        const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
        return { memory: empty, problem: isMissing ? undefined : `${path} cannot be read: ${asError(error).message}` };
      }
      const value = text.length > LONGEST_FILE ? undefined : parse(text);
      const memory = isRecord(value) && value['schema'] === SCHEMA && value['cluster'] === cluster ? decode(value) : undefined;
      return { memory: memory ?? empty, problem: memory === undefined ? `${path} is damaged or from a different version` : undefined };
    },
    write: (memory) => replaceSmallFile(path, `${JSON.stringify({ schema: SCHEMA, cluster, ...encode(memory) })}\n`, { synced: true }),
  };
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function isDrillSurvey(value: unknown): value is DrillSurvey {
  if (!isRecord(value) || typeof value['store'] !== 'string') return false;
  return [value['last'], value['sound'], value['failed']].every((drill) => drill === undefined || isDrill(drill));
}

function isDrill(value: unknown): boolean {
  if (!isRecord(value) || !isTime(value['atMs'])) return false;
  const { outcome, level } = value;
  return ['ok', 'failed', 'inconclusive'].includes(String(outcome)) && [undefined, 'started', 'offline'].includes(level as undefined);
}

export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isRange(value: unknown): value is Range {
  return Array.isArray(value) && value.length === 2 && isTime(value[0]) && isTime(value[1]) && value[0] <= value[1];
}

/** The value must be within the range of Date, because croner throws outside it. */
export function isTime(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && Math.abs(value) <= 8.64e15;
}
