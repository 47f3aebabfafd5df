/**
 * Builds the data directories of one or more members on this host. The backup is read once. No directory moves to its
 * final path before all of them are complete and synced.
 */
import { constants } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { diskError } from '../../archive/disk-errors.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { asError, usageError, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { encodeRestoreRecord, RESTORE_RECORD_SCHEMA, type RestoreRecord } from '../../format/restore-record.ts';
import { toolName } from '../../version.ts';
import { buildWithEtcdutl, cannotBuild, chooseBuilder, type ChosenBuilder } from './builder.ts';
import { buildDatabase } from './database/build.ts';
import { excludesKeys } from './database/records.ts';
import { checkLocations, checkUnchanged } from './directory/check.ts';
import { findLeftovers, openStaging, removeLeftovers, type Staging, syncStaging, writeLogs } from './directory/staging.ts';
import { findOwnerWarnings, findVolumeWarnings, resolveLocation, type TargetLocation } from './directory/location.ts';
import { finishStaging, publish, type Published } from './directory/publish.ts';
import type { BuildRequest, BuildResult, BuiltDatabase, RestoreContext, Swap } from './types.ts';

export interface BuiltMembers extends BuildResult {
  /** The directories of the targets, as they were before. */
  readonly locations: readonly TargetLocation[];
}

/**
 * On failure, rolls back all directories and removes the new files.
 * @throws WardenError `usage` for an unknown member; `refused` and `disk-full` before anything is written
 */
export async function buildMembers(
  request: BuildRequest,
  context: RestoreContext,
  swap: Swap = { state: 'not-started' },
): Promise<BuiltMembers> {
  const { cluster, minor } = request;
  const { signal, logger } = context;
  requireMembers(request);
  const preferred = await chooseBuilder({ ...request, alarms: false }, signal);
  const locations = await prepareLocations(request, context);
  const chosen = await checkDiskSpace(locations, preferred, request, signal);

  const stagings: Staging[] = [];
  try {
    for (const location of locations) stagings.push(await openStaging(location));
    const { database, builder } = await buildDatabases(request, chosen, stagings, context);
    logger.debug({ builder: builder.name, reason: builder.reason, hash: database.hash }, 'built the database');
    for (const staging of stagings) {
      await writeLogs(staging, cluster, minor, database.logOffset);
      await finishStaging(staging, request, signal);
      await syncStaging(staging);
    }
    const record = recordOf(request, database, context.now());
    const warnings = await Promise.all(locations.flatMap(({ data }) => [findVolumeWarnings(data), findOwnerWarnings(data, request)]));
    crashPoint('restore-built');

    signal.throwIfAborted();
    await checkUnchanged(locations, signal);
    swap.state = 'started';
    const published = await publishAll(stagings, encodeRestoreRecord(record), context);
    swap.state = 'finished';
    crashPoint('restore-published');
    return { database, builder, record, targets: published.map(builtTargetOf), locations, warnings: warnings.flat() };
  } catch (error) {
    for (const staging of stagings) staging.explain(error);
    throw error;
  } finally {
    for (const staging of stagings)
      // A failure here does not change the result. The next restore to the same path removes the staging directory.
      await staging.remove().catch((error: unknown) => {
        logger.warn(
          { error: staging.explain(error), path: staging.location.data.buildDirectory },
          'could not remove the staging directory of the restore',
        );
      });
  }
}

function noMemberError(): WardenError {
  return usageError('no member to restore was specified', 'specify one with --member');
}

function requireMembers({ targets, cluster }: BuildRequest): void {
  if (targets.length === 0) throw noMemberError();
  const names = cluster.members.map(({ name }) => name);
  for (const [index, { member }] of targets.entries()) {
    if (!names.includes(member))
      throw usageError(`the initial cluster has no member ${JSON.stringify(member)}`, `its members are ${names.join(', ')}`);
    if (targets.findIndex((other) => other.member === member) !== index)
      throw usageError(
        `member ${member} was specified twice`,
        'specify each member once: two data directories of the same member must never be in use at the same time',
      );
  }
}

/** Resolves the directories of all targets, and removes the files that a killed restore left there. */
async function prepareLocations({ targets, needed }: BuildRequest, { logger }: RestoreContext): Promise<readonly TargetLocation[]> {
  const locations: TargetLocation[] = [];
  for (const target of targets) {
    const location = await resolveLocation(target, needed);
    const leftovers = await findLeftovers(location);
    await removeLeftovers(location, leftovers);
    const removed = [...leftovers.staging, ...(leftovers.data === undefined ? [] : [leftovers.data])];
    if (removed.length > 0) logger.info({ paths: removed }, 'removed the files of a restore that was killed');
    locations.push(leftovers.blocked ? await resolveLocation(target, needed) : location);
  }
  return locations;
}

/** etcdutl needs twice the space, because it reads a plain snapshot file. Without that space, the native builder is used. */
async function checkDiskSpace(
  locations: readonly TargetLocation[],
  preferred: ChosenBuilder,
  { source, replace, owner, builder }: BuildRequest,
  signal: AbortSignal,
): Promise<ChosenBuilder> {
  const options = { neededBytes: source.databaseBytes, replace, owner, signal };
  try {
    await checkLocations(locations, { ...options, plainFile: preferred.name === 'etcdutl' });
    return preferred;
  } catch (error) {
    const full = error instanceof WardenError && error.code === 'disk-full';
    if (!full || preferred.name === 'native' || builder === 'etcdutl') throw error;
    await checkLocations(locations, options);
    return { name: 'native', reason: 'not enough disk space for the plain snapshot file that etcdutl reads', binary: undefined };
  }
}

type DatabaseResult = Pick<BuildResult, 'database' | 'builder'>;

/** Builds the database of the first member, and copies it for the others. */
async function buildDatabases(
  request: BuildRequest,
  chosen: ChosenBuilder,
  [first, ...others]: readonly Staging[],
  context: RestoreContext,
): Promise<DatabaseResult> {
  if (first === undefined) throw noMemberError();
  const built = await buildFirst(request, chosen, first, context);
  crashPoint('restore-database');
  await copyDatabase(first, others, built.database.bytes, context);
  return built;
}

async function buildFirst(
  request: BuildRequest,
  chosen: ChosenBuilder,
  staging: Staging,
  context: RestoreContext,
): Promise<DatabaseResult> {
  let { reason } = chosen;
  if (chosen.binary !== undefined) {
    const outcome = await tryEtcdutl(request, chosen.binary, staging, context);
    if (outcome.kind === 'built') return { database: outcome.database, builder: { name: chosen.name, reason } };
    reason = outcome.reason;
    context.logger.info({ reason }, 'building the database without etcdutl');
  }
  const database = await buildDatabase({ ...request, path: staging.database }, context);
  return { database, builder: { name: 'native', reason } };
}

type EtcdutlOutcome =
  | { readonly kind: 'built'; readonly database: BuiltDatabase }
  | { readonly kind: 'use-native'; readonly reason: string };

/** If the user requested etcdutl, throws instead of leaving the work to the native builder. */
async function tryEtcdutl(request: BuildRequest, binary: string, staging: Staging, context: RestoreContext): Promise<EtcdutlOutcome> {
  const required = request.builder === 'etcdutl';
  try {
    const built = await buildWithEtcdutl(request, binary, staging, context);
    if (typeof built !== 'string') return { kind: 'built', database: built };
    if (required) throw cannotBuild(built);
    return { kind: 'use-native', reason: built };
  } catch (error) {
    // Fall back only if etcdutl itself failed: a damaged backup would also fail with the native builder.
    const isToolError = error instanceof WardenError && (error.code === 'failed' || error.code === 'timeout');
    if (required || !isToolError || context.signal.aborted) throw error;
    return { kind: 'use-native', reason: error.message };
  }
}

/** All members start from the same bytes. File systems with reflinks share them, so the copies initially use no space. */
async function copyDatabase(
  first: Staging,
  others: readonly Staging[],
  bytes: number,
  { signal, progress }: RestoreContext,
): Promise<void> {
  for (const { database, location } of others) {
    signal.throwIfAborted();
    progress({ step: 'copy', subject: location.target.member, totalBytes: bytes });
    try {
      await copyFile(first.database, database, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
    } catch (error) {
      throw await diskError(error, 'copy the database to', database, bytes);
    }
  }
}

interface PublishedTarget {
  readonly location: TargetLocation;
  readonly result: Published;
}

/** Ignores the abort signal: publishing takes only a few renames, and a partial result would be useless. */
async function publishAll(stagings: readonly Staging[], record: Buffer, { now }: RestoreContext): Promise<readonly PublishedTarget[]> {
  const time = now();
  const published: PublishedTarget[] = [];
  try {
    for (const staging of stagings) {
      const result = await publish(staging, record, time);
      published.push({ location: staging.location, result });
    }
  } catch (thrown) {
    let error = asError(thrown);
    for (const { result } of published.toReversed()) error = await result.undo(error);
    throw error;
  }
  for (const { result } of published) await result.finish();
  return published;
}

function builtTargetOf({ location, result }: PublishedTarget): BuildResult['targets'][number] {
  const { target, data, recordPath } = location;
  const stayed = data.staying.map((name) => join(data.path, name));
  return { ...target, kept: result.kept, stayed, record: recordPath };
}

function recordOf({ source, cluster, attempt, content, minor }: BuildRequest, database: BuiltDatabase, time: Date): RestoreRecord {
  const manifest = source.backup?.manifest;
  const filtered = content.revision !== undefined || excludesKeys(content);
  return {
    schema: RESTORE_RECORD_SCHEMA,
    tool: toolName,
    time: time.toISOString(),
    source: {
      ...(manifest === undefined ? {} : { backup: manifest.id, cluster: manifest.cluster, lineage: manifest.lineage }),
      databaseSha256: database.source.databaseSha256,
    },
    attempt,
    token: cluster.token,
    clusterId: hex(cluster.clusterId),
    members: cluster.members.map(({ id, name, peerUrls }) => ({ id: hex(id), name, peerUrls })),
    revision: String(database.revision),
    compactRevision: String(database.compactRevision),
    hash: database.hash,
    keyCount: database.keyCount,
    ...(database.raisedFrom === undefined ? {} : { raisedFrom: String(database.raisedFrom) }),
    ...(filtered ? { filtered: true as const } : {}),
    builder: database.builder,
    etcd: minor,
  };
}
