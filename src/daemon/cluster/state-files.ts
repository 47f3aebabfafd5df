/**
 * The files in the state directory that hold the daemon's state for each cluster. They are caches: if a file is
 * missing, damaged or from a different version, the daemon starts without it and recovers most of it from the stores.
 */
import { statePath } from '../../config/state-directory.ts';
import { type StateFile, stateFile } from '../../disk/state-file.ts';
import { isRecord } from '../../util/values.ts';
import type { DrillSummary } from '../../verify/drill-summary.ts';
import { NO_CLUSTER } from '../jobs/registry.ts';
import { EMPTY_SLOT_STATE, type Range, type SlotState } from './slots.ts';

/** Returns `storeIdsOf` for the stores of the cluster, which a reload can change. */
export type StoreIds = () => readonly string[];

/** Keyed by store. */
export type DrillState = ReadonlyMap<string, DrillSummary>;

const SCHEMA = 1;
/** A file has a few hundred bytes per store. */
const MAX_FILE_LENGTH = 256 * 1024;
const OTHER_STORES =
  'describes other stores, which is expected after a store has moved. If two daemons run on this host, give each its own stateDir';

export function slotStateFile(stateDir: string, cluster: string, storeIds?: StoreIds): StateFile<SlotState> {
  return clusterStateFile(statePath(stateDir, 'schedule', `${cluster}.json`), cluster, {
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
  return clusterStateFile(statePath(stateDir, 'drills', `${cluster}.json`), cluster, {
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

/** The file also names its schema, its cluster and that cluster's stores. */
export function clusterStateFile<State>(path: string, cluster: string, codec: Codec<State>): StateFile<State> {
  const { storeIds, empty, encode, decode } = codec;
  return stateFile(path, {
    empty,
    synced: true,
    maxLength: MAX_FILE_LENGTH,
    encode: (state) => ({ schema: SCHEMA, cluster, storeIds: storeIds?.(), ...encode(state) }),
    decode: (value) => (isRecord(value) && value['schema'] === SCHEMA && value['cluster'] === cluster ? decode(value) : undefined),
    mismatchOf: (value) => (isRecord(value) && areOtherStores(value['storeIds'], storeIds?.() ?? []) ? OTHER_STORES : undefined),
  });
}

/** A store that was added or removed does not count. Older files name no stores. */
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

/** Persists the names of the watched clusters. Otherwise a restarted daemon would not notice a cluster that has lost all its backups. */
export function knownClustersFile(stateDir: string): StateFile<readonly string[]> {
  return clusterStateFile<readonly string[]>(statePath(stateDir, 'watched.json'), NO_CLUSTER, {
    empty: [],
    encode: (names) => ({ names }),
    decode: ({ names }) => (Array.isArray(names) ? names.filter((name) => typeof name === 'string') : undefined),
  });
}
