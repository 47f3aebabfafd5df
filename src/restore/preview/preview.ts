/** Previews what a restore would undo, by comparing its data with the running cluster or with the database of a stopped member. */
import { stat } from 'node:fs/promises';
import { blame } from '../../boltdb/errors.ts';
import type { Catalog } from '../../catalog/types.ts';
import { readStoredChanges } from '../../changes/segments/segments.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { JobContext } from '../../context.ts';
import { asError, errorDetails, type ErrorDetails, WardenError } from '../../errors.ts';
import { accessThrough } from '../../etcd/client/access.ts';
import { hex } from '../../etcd/ids.ts';
import { ownKey, ownKeys } from '../../etcd/kv/own-keys.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { type DiffCounts, type DiffSide, snapshotSide } from '../../inspect/diff.ts';
import { checkSameEtcd } from '../../inspect/same-etcd.ts';
import { OPENSHIFT_KUBERNETES, prefixOf, RESOURCES } from '../../kubernetes/resources.ts';
import type { RecoveryPointInputs } from '../changes/database.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { PreparedRestore } from '../prepare/prepare.ts';
import { withPatroniChanges } from './patroni-side.ts';
import { openRunningCluster, type RunningCluster } from './running-cluster.ts';
import { compareData, type ComparisonProgress, initialProgress, prefixesFirst, type PreviewKey, restrictedTo } from './compare.ts';
import { EXTERNAL_RESOURCES, resourceName, Tally, type UndoneChanges } from './tally.ts';
import { continuesHistory, openData, type OpenedData } from './open-data.ts';
import { dataTimeMs } from '../../changes/recovery-window.ts';
import type { LoginChanges } from '../logins/changes.ts';
import { type NewerRestorePoint, newerRestorePoints } from './newer-restore-points.ts';

export interface PreviewInputs extends RecoveryPointInputs {
  readonly catalog: Catalog | undefined;
  readonly access: ClusterAccess | undefined;
  readonly keyPrefix: string | undefined;
  /** How many names to keep for each kind and namespace. */
  readonly names: number;
  readonly timeoutMs: number;
}

export interface CurrentData {
  readonly kind: 'cluster' | 'database';
  /** The cluster name, or the path of the database. */
  readonly name: string;
  readonly revision: bigint;
  /** False if the cluster has no quorum and a single member responded. */
  readonly quorum: boolean;
  /** False if the revisions are not comparable, so that the values were compared instead. */
  readonly sameHistory: boolean;
  /** The error with which etcd rejected the request. It explains why a database was used although etcd may be running. */
  readonly refusal?: string;
}

export interface Preview {
  /** When the cluster had this data. Undefined for a file, whose age is based on its mtime. */
  readonly time: string | undefined;
  readonly ageMs: number;
  readonly revision: bigint | undefined;
  readonly newer: readonly NewerRestorePoint[];
  /** Undefined if there is nothing to compare with. */
  readonly compared:
    | (UndoneChanges & { readonly with: CurrentData; readonly counts: DiffCounts; readonly part: ComparedPart | undefined })
    | undefined;
  /** Undefined if no change was found. The caller compares them. */
  readonly logins?: LoginChanges | undefined;
  /** Why the comparison failed or is incomplete. */
  readonly error: ErrorDetails | undefined;
}

/** The part that was compared before the timeout or an error. */
export interface ComparedPart {
  readonly volumesAndNodes: boolean;
  /** All keys before this key were compared. Undefined if none were. */
  readonly before: Buffer | undefined;
}

const PRIORITY_PREFIXES = RESOURCES.filter((resource) => EXTERNAL_RESOURCES.includes(resourceName(resource)))
  .toSorted((a, b) => EXTERNAL_RESOURCES.indexOf(resourceName(a)) - EXTERNAL_RESOURCES.indexOf(resourceName(b)))
  .flatMap((resource) => [prefixOf(resource), prefixOf(resource, '', OPENSHIFT_KUBERNETES)]);

/** @throws only if the signal is aborted */
export async function previewRestore(prepared: PreparedRestore, inputs: PreviewInputs, context: JobContext): Promise<Preview> {
  const { timeoutMs } = inputs;
  const age = await readDataAge(prepared, inputs, context);
  const tally = new Tally(RESOURCES, inputs.names);
  const reached = initialProgress();
  let started: ComparisonStart | undefined;
  let error: ErrorDetails | undefined;
  let deadline = context.signal;
  const opened: ComparisonState['opened'] = [];
  try {
    await withTimeout(timeoutMs, context.signal, async (signal) => {
      deadline = signal;
      const state = { tally, reached, opened, onStart: (found: ComparisonStart) => void (started = found) };
      await compareWithCurrent(prepared, inputs, { ...context, signal }, state);
    });
  } catch (thrown) {
    context.signal.throwIfAborted();
    error = deadline.aborted
      ? { code: 'timeout', message: `the comparison did not finish within ${formatDurationShort(timeoutMs)}` }
      : errorDetails(thrown);
  } finally {
    for (const each of opened.toReversed()) await each.close();
  }
  if (started === undefined || (error !== undefined && reached.ranges === 0 && reached.key === undefined))
    return { ...age, compared: undefined, error };
  const part = error === undefined ? undefined : partOf(reached, started);
  return { ...age, compared: { ...tally.result(), with: started.present, counts: reached.counts, part }, error };
}

function partOf({ ranges, key }: ComparisonProgress, { first }: ComparisonStart): ComparedPart {
  return { volumesAndNodes: first > 0 && ranges >= first, before: ranges >= first ? key : undefined };
}

interface ComparisonStart {
  readonly present: CurrentData;
  /** The number of priority ranges, which are compared first. */
  readonly first: number;
}

interface ComparisonState {
  readonly tally: Tally;
  readonly reached: ComparisonProgress;
  /** The caller closes these in reverse order. */
  readonly opened: { close(): Promise<void> | void }[];
  readonly onStart: (started: ComparisonStart) => void;
}

async function compareWithCurrent(
  prepared: PreparedRestore,
  inputs: PreviewInputs,
  context: JobContext,
  { tally, reached, opened, onStart }: ComparisonState,
): Promise<void> {
  const { request, chosen } = prepared;
  const { source, content } = request;
  const { signal, progress } = context;
  const cluster = await tryOpenCluster(prepared, inputs, signal);
  if (!(cluster instanceof Error)) opened.push(cluster);
  const path = cluster instanceof Error ? await findCurrentDatabase(prepared) : undefined;
  if (cluster instanceof Error && path === undefined) throw cluster;
  progress({ step: 'compare', message: `opening ${source.name}` });
  const data = await openData(chosen?.recoveryPoint ?? source.backup ?? { path: source.name }, inputs, context);
  opened.push(data);
  const revision = content.revision ?? data.revision;
  const stored = snapshotSide(data.directory, revision);
  let now: DiffSide<PreviewKey>;
  let present: CurrentData;
  if (cluster instanceof Error) {
    const database = await openData({ path: path! }, inputs, context).catch((error: unknown) => {
      // This reads all of it, so any later damage is that of the other side.
      throw blame(error, path!, `the damage is in the member's data, which the restore replaces, and not in ${source.name}`);
    });
    opened.push(database);
    const sameHistory = await continuesHistory(database.snapshot, data, signal);
    now = snapshotSide(database.directory, database.revision);
    present = { kind: 'database', name: path!, revision: database.revision, quorum: false, sameHistory, ...refusalOf(cluster) };
  } else {
    const sameHistory = await isSameCluster(cluster, data, revision, inputs.keyPrefix, signal);
    now = cluster.side(!sameHistory, stored);
    present = { kind: 'cluster', name: inputs.access!.name, revision: cluster.revision, quorum: cluster.quorum, sameHistory };
  }
  // Without an index, the entire file is read in a single sequential pass.
  const first = data.indexed && present.kind === 'cluster' ? PRIORITY_PREFIXES.length : 0;
  onStart({ present, first });
  progress({ step: 'compare', message: `comparing ${source.name} with ${present.name}` });
  await compareData({
    now,
    restored: withPatroniChanges(prepared.leases.patroni, restrictedTo(content, stored)),
    ranges: first > 0 ? prefixesFirst(PRIORITY_PREFIXES) : [{}],
    first,
    sameHistory: present.sameHistory,
    own: inputs.keyPrefix === undefined ? () => false : ownKeys(inputs.keyPrefix),
    tally,
    reached,
    signal,
  });
}

async function tryOpenCluster(
  { responding, running }: PreparedRestore,
  { access }: PreviewInputs,
  signal: AbortSignal,
): Promise<RunningCluster | Error> {
  if (access === undefined || !responding) return new WardenError('unreachable', 'no member of the cluster responds');
  // The other endpoints have just been waited for.
  const found = running.found.endpoints.map(({ endpoint }) => endpoint);
  return openRunningCluster(found.length === 0 ? access : accessThrough(access, found), signal).catch((error: unknown) => {
    signal.throwIfAborted();
    return asError(error);
  });
}

function refusalOf(error: Error): Pick<CurrentData, 'refusal'> {
  return error instanceof WardenError && error.code === 'unreachable' ? {} : { refusal: error.message };
}

/** Finds the database that the restore would replace in a data directory on this host. */
async function findCurrentDatabase({ everyTarget, platform: { platform, local = [] } }: PreparedRestore): Promise<string | undefined> {
  for (const dataDir of [
    ...everyTarget.filter(({ here }) => here).map((target) => target.dataDir),
    ...(PLATFORM_TABLE[platform].rancher === undefined ? [] : local.flatMap((setup) => setup.dataDir ?? [])),
  ]) {
    const path = `${dataDir}/member/snap/db`;
    if ((await stat(path).catch(() => undefined))?.isFile() === true) return path;
  }
  return undefined;
}

async function isSameCluster(
  { clusterId, revision: newest, live, hasDiverged }: RunningCluster,
  { directory, snapshot }: OpenedData,
  revision: bigint,
  keyPrefix: string | undefined,
  signal: AbortSignal,
): Promise<boolean> {
  // A snapshot file does not record its cluster ID.
  if (snapshot.backup?.manifest.clusterId !== hex(clusterId) || newest < revision || keyPrefix === undefined) return false;
  const found = await checkSameEtcd({ directory, revision, live, identity: Buffer.from(ownKey(keyPrefix, 'identity')), signal });
  // Old keys also match after a rollback, so check for divergence too.
  return found.kind === 'same' && !(await hasDiverged(snapshot, BigInt(snapshot.backup.manifest.revision)));
}

async function readDataAge(
  { request, chosen }: PreparedRestore,
  { catalog, changeStores }: PreviewInputs,
  { now, signal }: JobContext,
): Promise<Pick<Preview, 'time' | 'ageMs' | 'revision' | 'newer'>> {
  const { source, content } = request;
  const { backup } = source;
  if (backup === undefined || chosen === undefined || catalog === undefined) {
    const written = (await stat(source.name)).mtimeMs;
    return { time: undefined, ageMs: now().getTime() - written, revision: content.revision, newer: [] };
  }
  const { segments } = await readStoredChanges(changeStores, catalog.cluster, signal);
  const revision = content.revision ?? BigInt(backup.manifest.revision);
  const timeMs = chosen.timeBracket?.before.timeMs ?? dataTimeMs(chosen.backup, revision, catalog, segments);
  return {
    time: new Date(timeMs).toISOString(),
    ageMs: Math.max(0, now().getTime() - timeMs),
    revision,
    newer: newerRestorePoints({ timeMs, revision, generationId: backup.generationId }, catalog, segments),
  };
}
