/** In a helper pod: finds the data that was moved aside on its volume, and turns it into a snapshot. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createExportFile } from '../../restore/export/file.ts';
import { exportSource } from '../../restore/export/export.ts';
import { hasUncheckedValues } from '../../restore/from-member/value-check.ts';
import { WardenError } from '../../errors.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { exists } from '../../data-dir/files.ts';
import { asDataDir, isMovedAway } from '../../data-dir/moved-away.ts';
import { inspectDisk } from '../../restore/candidates/collect.ts';
import { openMember } from '../../restore/prepare/open-member.ts';
import { hasWrites } from '../decide/pods/volumes.ts';
import { listMovedData, listOldData, locateOldData, locateUndoneData, type MovedData } from '../host/old-data.ts';
import { type BuiltDatabase, HELPER_DIRECTORY, type PodFile } from './protocol.ts';
import type { TaskContext } from './task-context.ts';

export interface ExportRemarks {
  readonly notes: readonly string[];
  /** The notes list keys whose values could not be checked. */
  readonly isUnchecked: boolean;
}

const EXPORTED = `${HELPER_DIRECTORY}/exported.db`;

export async function readDigest(path: string, signal: AbortSignal): Promise<BuiltDatabase> {
  const hash = createHash('sha256');
  await pipeline(createReadStream(path, { highWaterMark: 1 << 20 }), hash, { signal });
  return { bytes: (await stat(path)).size, sha256: hash.digest('hex') };
}

export async function listOlderVersions(context: TaskContext): Promise<string[]> {
  return (await listVolume(context)).filter(isOlderVersions);
}

/** Finds the new data after an undo. A hold may have moved the directory that contains it. */
export async function locateNewData(moved: MovedData): Promise<DataPaths | undefined> {
  for (const dataDir of [moved.member.dataDir, ...(await listOldData(moved))]) {
    const found = await locateUndoneData({ ...moved, member: { ...moved.member, dataDir } });
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Finds the last data with writes that a replacement has moved aside. A replacement has no journal that would name it. */
export async function locateReplacedData(_: unknown, { member, signal }: TaskContext): Promise<DataPaths | undefined> {
  const all = await listMovedData(member);
  const wals = member.walDir === undefined ? [] : await listMovedData({ dataDir: member.walDir, walDir: undefined });
  const replaced = all.filter((path) => basename(path).includes('.replaced-') && !wals.includes(path));
  for (const candidate of replaced.toReversed()) {
    const movedBefore = all.filter((path) => path !== candidate && path !== wals.at(-1));
    const found = await locateOldData({ member: { ...member, hasData: true }, movedBefore, stamp: '' });
    if (found === undefined) continue;
    const disk = await asDataDir(found.dataDir, (dataDir) => inspectDisk({ ...found, dataDir }, signal));
    if (disk !== undefined && hasWrites(disk)) return found;
  }
  return undefined;
}

/**
 * Only data that was moved aside is accepted, because this pod cannot see whether an etcd writes to another directory.
 * @throws WardenError `nothing-found`, or why the data cannot be read
 */
export async function exportData({ dataDir, walDir }: DataPaths, context: TaskContext): Promise<PodFile & ExportRemarks> {
  const { request, inputs, signal } = context;
  if (!isExportable(dataDir) || !(await exists(dataDir))) throw await explainMissing(dataDir, context);
  if (isOlderVersions(dataDir)) return { path: dataDir, ...(await readDigest(dataDir, signal)), notes: [], isUnchecked: false };

  return asDataDir(dataDir, async (path) => {
    const source = await openMember({ ...request.applier, path, walDir, planned: false, scanFirst: true }, inputs, context);
    // After a failure, the scratch files go with the pod.
    const file = await createExportFile(EXPORTED, { force: true, expectedBytes: source.databaseBytes });
    const { bytes, sha256 } = await exportSource(source, dataDir, file, signal);
    await file.commit();
    return { path: EXPORTED, bytes, sha256, notes: source.notes, isUnchecked: hasUncheckedValues(source.valueCheck) };
  });
}

async function explainMissing(path: string, context: TaskContext): Promise<WardenError> {
  const { member } = context;
  const found = new Set([...(await listVolume(context)), ...(await listMovedData(member))].filter(isExportable));
  return new WardenError('nothing-found', `${member.pod.claim} has no data that was moved aside at ${path}`, {
    hint: found.size === 0 ? 'check the name of the PVC' : `it has ${[...found].join(', ')}`,
  });
}

async function listVolume({ request }: TaskContext): Promise<string[]> {
  const directory = request.applier.olderVersionsDirectory;
  if (directory === undefined) return [];
  return (await readdir(directory)).map((name) => join(directory, name));
}

function isExportable(path: string): boolean {
  return isMovedAway(basename(path)) || isOlderVersions(path);
}

function isOlderVersions(path: string): boolean {
  return basename(path).startsWith('older-versions-');
}
