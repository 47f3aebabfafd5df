/**
 * The files in the state directory that hold the daemon's state for each cluster. They are caches: if a file is
 * missing, damaged or from a different version, the daemon starts without it and recovers most of it from the stores.
 */
import { join } from 'node:path';
import { asError } from '../../errors.ts';
import { readSmallFile, replaceSmallFile } from '../../store/local/small-file.ts';
import { isRecord } from '../../util/values.ts';
import type { DrillSummary } from '../../verify/drill-summary.ts';
import { tryParseJson } from '../../util/fallback.ts';
import { isErrno } from '../../util/errno.ts';
import { EMPTY_SLOT_STATE, type Range, type SlotState } from './slots.ts';

export interface StateFile<State> {
  /** @returns the empty state if the file cannot be used; `problem` gives the reason */
  read(): Promise<{ readonly state: State; readonly problem: string | undefined }>;
  /** @throws the file system error */
  write(state: State): Promise<void>;
}

/** Returns `storeIdsOf` for the stores of the cluster, which a reload can change. */
export type StoreIds = () => readonly string[];

/** Keyed by store. */
export type DrillState = ReadonlyMap<string, DrillSummary>;

const SCHEMA = 1;
/** A file has a few hundred bytes per store. */
const MAX_FILE_LENGTH = 256 * 1024;

export function slotStateFile(stateDir: string, cluster: string, storeIds?: StoreIds): StateFile<SlotState> {
  return clusterStateFile(join(stateDir, 'schedule', `${cluster}.json`), cluster, {
    storeIds,
    empty: EMPTY_SLOT_STATE,
    encode: ({ handled, lastDueMs }) => ({ handled, lastDueMs: lastDueMs ?? null }),
    decode: ({ handled, lastDueMs }) => {
      if (!Array.isArray(handled) || !handled.every(isRange) || !(lastDueMs === null || isTime(lastDueMs))) return undefined;
      return { handled, lastDueMs: lastDueMs ?? undefined, pending: undefined };
    },
  });
}

export function drillStateFile(stateDir: string, cluster: string, storeIds?: StoreIds): StateFile<DrillState> {
  return clusterStateFile(join(stateDir, 'drills', `${cluster}.json`), cluster, {
    storeIds,
    empty: new Map(),
    encode: (state) => ({ stores: [...state.values()] }),
    decode: ({ stores }) =>
      Array.isArray(stores) ? new Map(stores.filter(isDrillHistory).map((entry) => [entry.store, entry])) : undefined,
  });
}

interface Codec<State> {
  /** Set this if the state describes backups. Another daemon may use the same name and state directory for another etcd. */
  readonly storeIds?: StoreIds | undefined;
  readonly empty: State;
  readonly encode: (state: State) => object;
  readonly decode: (value: Readonly<Record<string, unknown>>) => State | undefined;
}

export function clusterStateFile<State>(path: string, cluster: string, { storeIds, empty, encode, decode }: Codec<State>): StateFile<State> {
  return {
    async read() {
      let text: string;
      try {
        text = await readSmallFile(path);
      } catch (error) {
        const isMissing = isErrno(error, 'ENOENT');
        return { state: empty, problem: isMissing ? undefined : `${path} cannot be read: ${asError(error).message}` };
      }
      const value = text.length > MAX_FILE_LENGTH ? undefined : tryParseJson(text);
      if (isRecord(value) && areOtherStores(value['storeIds'], storeIds?.() ?? []))
        return {
          state: empty,
          problem: `${path} describes other stores, which is expected after a store has moved. If two daemons run on this host, give each its own stateDir`,
        };
      const state = isRecord(value) && value['schema'] === SCHEMA && value['cluster'] === cluster ? decode(value) : undefined;
      return { state: state ?? empty, problem: state === undefined ? `${path} is damaged or from a different version` : undefined };
    },
    write: (state) =>
      replaceSmallFile(path, `${JSON.stringify({ schema: SCHEMA, cluster, storeIds: storeIds?.(), ...encode(state) })}\n`, {
        synced: true,
      }),
  };
}

/** A store that was added or removed does not count. Files of 1.5.0 and earlier name no stores. */
function areOtherStores(saved: unknown, current: readonly string[]): boolean {
  if (!Array.isArray(saved) || saved.length === 0 || current.length === 0) return false;
  return !current.some((id) => saved.includes(id));
}

function isDrillHistory(value: unknown): value is DrillSummary {
  if (!isRecord(value) || typeof value['store'] !== 'string') return false;
  return [value['last'], value['sound'], value['failed']].every((drill) => drill === undefined || isDrill(drill));
}

function isDrill(value: unknown): boolean {
  if (!isRecord(value) || !isTime(value['atMs'])) return false;
  const { outcome, level } = value;
  return ['ok', 'failed', 'inconclusive'].includes(String(outcome)) && [undefined, 'started', 'offline'].includes(level as undefined);
}

function isRange(value: unknown): value is Range {
  return Array.isArray(value) && value.length === 2 && isTime(value[0]) && isTime(value[1]) && value[0] <= value[1];
}

/** The value must be within the range of Date, because croner throws outside it. */
export function isTime(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && Math.abs(value) <= 8.64e15;
}
