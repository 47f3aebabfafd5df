/** `state.json` in the local directory of a recorder. With it, a recorder resumes even if no store responds. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fromStoredNames, toStoredNames, type WithStoredNames } from '../format/stored-names.ts';
import { replaceSmallFile } from '../disk/small-file.ts';
import { compareBigints } from '../util/values.ts';
import type { BreakReason } from './recorder/recording-report.ts';

/** A request for a full backup. */
export interface BackupNeed {
  readonly reason: BreakReason;
  readonly sinceMs: number;
  /** The changes before this revision are missing, so the backup must contain them. */
  readonly from: bigint;
}

export interface RecordingState {
  /** In hexadecimal. */
  readonly clusterId: string;
  /** Undefined until there is a backup to which the changes belong. */
  readonly generationId: string | undefined;
  /** The last revision that is on disk or in a store. */
  readonly recorded: bigint;
  /** The raft term and index never decrease within one history. */
  readonly term: bigint;
  readonly index: bigint;
  /** The revision of etcd's users and roles at the last check. */
  readonly authRevision: bigint | undefined;
  readonly need: BackupNeed | undefined;
  /** Fingerprints of the last changes up to `recorded`. Older state files lack them. */
  readonly records?: readonly string[] | undefined;
  /** The history that the cluster has diverged from. The next backup must not continue it. */
  readonly ended?: EndedHistory | undefined;
}

export interface EndedHistory {
  readonly clusterId: string;
  readonly generationId: string;
  readonly recorded: bigint;
  readonly records: readonly string[];
}

interface StoredState extends WithStoredNames<Omit<RecordingState, 'ended'>> {
  readonly schema: number;
  readonly ended?: WithStoredNames<EndedHistory> | undefined;
}

const SCHEMA = 1;
const BIGINT_FIELDS = new Set(['recorded', 'term', 'index', 'authRevision', 'from']);

/** Returns undefined if the state is missing or unusable. The stores then determine where to resume. */
export async function readRecordingState(directory: string): Promise<RecordingState | undefined> {
  try {
    const text = await readFile(join(directory, 'state.json'), 'utf8');
    const value = JSON.parse(text, (key, each: unknown) =>
      BIGINT_FIELDS.has(key) && typeof each === 'string' ? BigInt(each) : each,
    ) as StoredState | null;
    const isUsable =
      value?.schema === SCHEMA &&
      typeof value.clusterId === 'string' &&
      [value.recorded, value.term, value.index].every((each) => typeof each === 'bigint');
    if (!isUsable) return undefined;
    const { clusterId, lineage, recorded, term, index, authRevision, need, records, ended } = value;
    return { clusterId, generationId: lineage, recorded, term, index, authRevision, need, records, ended: ended && fromStoredNames(ended) };
  } catch {
    return undefined;
  }
}

/** Returns the usable states in these directories, the one with the highest revision first. */
export async function readRecordingStates(directories: readonly string[]): Promise<RecordingState[]> {
  const states = await Promise.all(directories.map(readRecordingState));
  return states.filter((state) => state !== undefined).toSorted((a, b) => compareBigints(b.recorded, a.recorded));
}

/** @throws the file system error */
export async function writeRecordingState(directory: string, state: RecordingState): Promise<void> {
  const stored: StoredState = { schema: SCHEMA, ...toStoredNames(state), ended: state.ended && toStoredNames(state.ended) };
  const text = JSON.stringify(stored, (_, each: unknown) => (typeof each === 'bigint' ? String(each) : each));
  await replaceSmallFile(join(directory, 'state.json'), `${text}\n`, { synced: true });
}
