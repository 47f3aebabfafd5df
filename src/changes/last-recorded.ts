/** Reads the end of the change log. A backup continues that history only if the cluster still has these changes. */
import { loadIdentities } from '../archive/age/age.ts';
import { saltOf } from '../catalog/history/fingerprints.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { subOf } from '../mvcc/revision.ts';
import type { Store } from '../store/types.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { changesDirectory, listOtherDirectories, readRecordingState, readRecordingStates, type RecordingState } from './recorder-state.ts';
import { withChangesStores } from './cluster-changes.ts';
import { readSegments, type ReadSegmentOptions } from './segments/read-segments.ts';
import { readStoredChanges, type StoredSegment } from './segments/segments.ts';
import { Tail } from './segments/frames.ts';

export interface LastRecorded {
  readonly generationId: string;
  readonly revision: bigint;
  /** Fingerprints, which are comparable only with fingerprints of the same salt. */
  readonly records: readonly string[];
  readonly salt: string;
  /** The recorder has observed that the cluster diverged from this history. */
  readonly ended: boolean;
}

/** Larger segments are joined ones. They are old, so etcd has probably compacted their revisions. */
export const MAX_SEGMENT_BYTES = 16 * 2 ** 20;

/** A slow store must not delay a backup. */
const READ_TIMEOUT_MS = 10_000;

/** Reads from the recorder on this host, or else from the stores. Returns undefined if neither has the data. Never rejects. */
export async function readLastRecorded(
  stores: readonly Store[],
  cluster: ClusterConfig,
  generationId: string,
  { config, logger, signal }: Pick<JobContext, 'config' | 'logger' | 'signal'>,
): Promise<LastRecorded | undefined> {
  const local = lastRecordedOf(await readLocalState(config, cluster, generationId), cluster);
  if (local !== undefined) return local;
  const reading = raceTimeout(READ_TIMEOUT_MS, signal, (limited) => readLastStored(stores, cluster, { config, logger, signal: limited }));
  return reading.catch(() => undefined);
}

/** A command may have other endpoints or stores than the daemon. It then recognizes the daemon's state by its generation. */
async function readLocalState(config: Config, cluster: ClusterConfig, generationId: string): Promise<RecordingState | undefined> {
  const own = await readRecordingState(changesDirectory(config, cluster));
  if (own !== undefined) return own;
  const others = await readRecordingStates(await listOtherDirectories(config, cluster));
  return others.find((state) => (state.ended ?? state).generationId === generationId);
}

function lastRecordedOf(state: RecordingState | undefined, cluster: ClusterConfig): LastRecorded | undefined {
  const { clusterId = '', generationId, recorded = 0n, records = [], ended } = state ?? {};
  const salt = saltOf({ cluster: cluster.name, clusterId: ended?.clusterId ?? clusterId });
  if (ended !== undefined) return { generationId: ended.generationId, revision: ended.recorded, records: ended.records, salt, ended: true };
  return generationId === undefined || records.length === 0 ? undefined : { generationId, revision: recorded, records, salt, ended: false };
}

/** Returns undefined if there is no change log, or if this host cannot read it. */
async function readLastStored(
  stores: readonly Store[],
  cluster: ClusterConfig,
  { config, logger, signal }: Pick<JobContext, 'config' | 'logger' | 'signal'>,
): Promise<LastRecorded | undefined> {
  if (config.file !== undefined && cluster.changes.keepMs === undefined) return undefined;
  try {
    return await withChangesStores(stores, cluster.name, { config, logger, signal }, async (all) => {
      const { segments } = await readStoredChanges(all, cluster.name, signal);
      const newest = segments.reduce<StoredSegment | undefined>((a, b) => (a === undefined || b.storedMs >= a.storedMs ? b : a), undefined);
      if (newest === undefined || newest.bytes > MAX_SEGMENT_BYTES) return undefined;
      const tail = await readTail([newest], { stores: all, identities: await loadIdentities(cluster), signal });
      return { generationId: newest.generationId, revision: newest.last, ...tail, ended: false };
    });
  } catch (error) {
    logger.debug({ error: asError(error) }, 'cannot read the end of the change log, so the backup is not compared with it');
    return undefined;
  }
}

/**
 * Reads the fingerprints of the last changes in the segments.
 * @throws WardenError as `readSegments` does
 */
export async function readTail(
  segments: readonly StoredSegment[],
  options: ReadSegmentOptions,
): Promise<Pick<LastRecorded, 'records' | 'salt'>> {
  let salt = '';
  let tail = new Tail(salt);
  for await (const entry of readSegments(segments, options)) {
    if (entry.kind === 'header') tail = new Tail((salt = saltOf(entry.header)), tail.records);
    else if (entry.kind === 'record' && subOf(entry.key) === 0n)
      tail.add([{ main: entry.key.readBigInt64BE(0), key: Buffer.from(entry.key), value: Buffer.from(entry.value) }]);
  }
  return { records: tail.records, salt };
}
