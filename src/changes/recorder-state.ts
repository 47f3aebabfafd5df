/**
 * The local directory of a recorder holds the changes that are not in all stores yet:
 *
 *     <changes.folder>/<cluster>/<digest of endpoints and stores>-<digest of recipients>
 *
 * Two daemons on one host may use one cluster name for two etcd clusters, so the name alone is not enough. Older segments
 * may lie in `<changes.folder>/<cluster>` itself.
 */
import { readdir, readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { changesRoot } from '../config/scratch-directory.ts';
import { shortDigestOf, storeIdsOf } from '../config/store-locations.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { replaceSmallFile } from '../disk/small-file.ts';
import { fromStoredNames, toStoredNames, type WithStoredNames } from '../format/stored-texts.ts';
import { compareBigints } from '../util/values.ts';
import type { BreakReason } from './recorder/recording-report.ts';

type Locations = Pick<Config, 'stateDir' | 'stores'>;

const DIRECTORY_NAME = /^[0-9a-f]{12}-[0-9a-f]{12}$/;

export function clusterChangesDirectory(config: Pick<Config, 'stateDir'>, cluster: ClusterConfig): string {
  return join(changesRoot(config, cluster), cluster.name);
}

export function changesDirectory(config: Locations, cluster: ClusterConfig): string {
  const route = shortDigestOf([cluster.endpoints.toSorted(), storeIdsOf(cluster.changes.stores, config.stores)]);
  return join(clusterChangesDirectory(config, cluster), `${route}-${recipientsDigestOf(cluster)}`);
}

/** Whether the recorder of this directory had the recipients that the cluster has now. */
export function hasSameRecipients(directory: string, cluster: ClusterConfig): boolean {
  return basename(directory).endsWith(`-${recipientsDigestOf(cluster)}`);
}

/** Returns the cluster's directory itself, and those of earlier configurations and other daemons with this cluster name. */
export async function listOtherDirectories(config: Locations, cluster: ClusterConfig): Promise<string[]> {
  const parent = clusterChangesDirectory(config, cluster);
  const own = changesDirectory(config, cluster);
  const names = await readdir(parent).catch((): string[] => []);
  const directories = names.filter((name) => DIRECTORY_NAME.test(name)).map((name) => join(parent, name));
  return [parent, ...directories.filter((directory) => directory !== own)];
}

function recipientsDigestOf({ encryption }: ClusterConfig): string {
  return shortDigestOf(encryption.recipients.toSorted());
}

// `state.json` in the local directory of a recorder. With it, a recorder resumes even if no store responds.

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
