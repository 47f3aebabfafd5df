/**
 * Moves the new directories into place. After a crash, the target is empty or complete, and the old directory still
 * exists.
 *
 * A separate WAL directory needs a second rename, and etcd would start on either half of the pair. Without the WAL it
 * starts as a new cluster, and members that are added later never get the data. Without the data it starts empty. The
 * steps are therefore:
 *
 * 1. A blocker file is placed in the WAL directory. It ends in `.wal` but is not named like a WAL file. etcd ignores it
 *   next to a real WAL. Without a WAL, every etcd release tries to open the file, and exits.
 * 2. The old WAL is moved away, starting with its first file. etcd cannot use the tail of a WAL, but would mistake its
 *   head for an older state.
 * 3. The old data is moved away, and the new data is moved in.
 * 4. The new WAL is moved in with one rename. From then on etcd can start, with both halves.
 */
import { lstat, mkdir, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { diskError } from '../../../archive/disk-errors.ts';
import { crashPoint } from '../../../util/runtime/crash-points.ts';
import { stampOf } from '../../../data-dir/moved-away.ts';
import { changeOwner } from '../../../data-dir/files.ts';
import { Renames } from '../../../data-dir/renames.ts';
import { RECORD_SUFFIX } from '../../../platform/attempts/read.ts';
import { syncDirectory } from '../../../disk/directories.ts';
import { copySelinuxLabel } from '../../../disk/selinux-label.ts';
import { temporaryName } from '../../../disk/temporary-files.ts';
import { writeNew } from './durable.ts';
import type { Blocker, Staging } from './staging.ts';
import type { BuildRequest } from '../types.ts';
import { BLOCKER, BUILDING, type Directory, KEPT_SUFFIX, resolveOwner, stagingName, type TargetLocation } from './location.ts';
import { WAL_FILE_NAME } from './raft-files.ts';
import { memberText } from '../../../util/names.ts';

const LABEL_HINT =
  'run the restore as root in an SELinux domain that may relabel files, or restore to a new directory and use restorecon on it';

export interface Published {
  readonly kept: readonly string[];
  /** Removes the blocker. After that, nothing can be undone. */
  finish(): Promise<void>;
  /**
   * Rolls everything back because another member failed.
   * @returns the error to throw
   */
  undo(cause: unknown): Promise<Error>;
}

/** The subdirectory of the staging directory that becomes the WAL directory if there is none yet. */
const WAL_DIRECTORY = 'wal';

/** Sets owner, mode and SELinux label, and writes the blocker. The caller must sync afterwards. */
export async function finishStaging(
  staging: Staging,
  { owner, etcdUser }: Pick<BuildRequest, 'owner' | 'etcdUser'>,
  signal: AbortSignal,
): Promise<void> {
  const { location, data, wal } = staging;
  const dataOwner = await resolveOwner(location.data, owner, etcdUser);
  if (wal !== undefined && location.wal !== undefined) {
    const { from, to } = dataRename(staging);
    const { dev, ino } = await stat(from, { bigint: true });
    const blocker: Blocker = { writer: staging.writer, data: { path: to, dev: String(dev), ino: String(ino) } };
    const inner = join(wal.directory, WAL_DIRECTORY);
    await mkdir(inner, { mode: 0o700 });
    await writeNew(join(inner, BLOCKER), Buffer.from(`${JSON.stringify(blocker)}\n`));
    const walOwner = await resolveOwner(location.wal, owner, etcdUser);
    for (const path of [inner, wal.file]) {
      await changeOwner(path, walOwner, undefined);
      await copyLabel(location.wal, path, signal);
    }
  }
  // The staging directories keep their owner, so that etcd's user reaches nothing before it is published.
  await changeOwner(data, dataOwner, location.data.built === 'beside' ? location.data.template?.stats : undefined);
  await copyLabel(location.data, data, signal);
}

/** With a different SELinux label, etcd could not open the files. A new directory needs no change: it inherits the label of its parent. */
async function copyLabel({ template }: Directory, to: string, signal: AbortSignal): Promise<void> {
  if (template !== undefined) await copySelinuxLabel(template.path, to, { signal, hint: LABEL_HINT });
}

/** @param record the encoded restore record */
export async function publish(staging: Staging, record: Buffer, time: Date): Promise<Published> {
  const { location, wal } = staging;
  const renames = new Renames(BUILDING);
  const suffix = `${KEPT_SUFFIX}${stampOf(time)}`;
  const { from, to } = dataRename(staging);
  try {
    await putRecord(location, record, suffix, renames);
    crashPoint('restore-recorded');
    if (location.wal !== undefined && wal !== undefined) {
      await putBlocker(location.wal, join(wal.directory, WAL_DIRECTORY), renames);
      crashPoint('restore-wal-blocked');
      await setWalAside(location.wal, suffix, renames);
      crashPoint('restore-old-wal-aside');
    }
    if (location.data.contents.length > 0) {
      const kept = await renames.setAside(to, `${to}${suffix}`);
      renames.kept.push(kept);
    }
    crashPoint('restore-old-data-aside');
    await renames.put(
      from,
      to,
      location.data.built === 'beside' && location.data.contents.length === 0 ? location.data.existing : undefined,
    );
    crashPoint('restore-data-put');
    if (location.wal !== undefined && wal !== undefined) {
      await renames.put(wal.file, join(location.wal.path, WAL_FILE_NAME));
      crashPoint('restore-wal-put');
    }
  } catch (error) {
    throw await renames.undo(error);
  }
  return {
    kept: renames.kept,
    finish: async () => {
      if (location.wal === undefined) return;
      await rm(join(location.wal.path, BLOCKER), { force: true });
      await syncDirectory(location.wal.path);
    },
    undo: (cause) => renames.undo(cause),
  };
}

function dataRename({ location, data }: Staging): { readonly from: string; readonly to: string } {
  if (location.data.built === 'beside') return { from: data, to: location.data.path };
  return { from: join(data, 'member'), to: join(location.data.path, 'member') };
}

/** Runs before the data is moved, so that every restored directory has a record. */
async function putRecord({ recordPath, data, target }: TargetLocation, record: Buffer, suffix: string, renames: Renames): Promise<void> {
  // The record of a directory that no longer exists is overwritten.
  const old = data.contents.length > 0 ? await lstat(recordPath).catch(() => undefined) : undefined;
  if (old !== undefined) await renames.setAside(recordPath, `${recordPath.slice(0, -RECORD_SUFFIX.length)}${suffix}${RECORD_SUFFIX}`);
  const temporary = join(dirname(recordPath), stagingName(data.path, temporaryName()));
  try {
    await writeNew(temporary, record);
    await rename(temporary, recordPath);
    renames.onUndo(() => rm(recordPath, { force: true }));
    await syncDirectory(dirname(recordPath));
  } catch (error) {
    await rm(temporary, { force: true });
    throw await diskError(error, `record the restore of ${memberText(target.member)} in`, recordPath, record.length);
  }
}

async function putBlocker(wal: Directory, staged: string, renames: Renames): Promise<void> {
  if (wal.existing === undefined) return renames.put(staged, wal.path);
  const path = join(wal.path, BLOCKER);
  await rm(path, { force: true }); // left by an earlier restore that was killed after its last rename
  return renames.put(join(staged, BLOCKER), path);
}

/** Moves only the files: the WAL directory stays, with the blocker in it. */
async function setWalAside({ path, built, contents }: Directory, suffix: string, renames: Renames): Promise<void> {
  const old = contents.filter((name) => name !== BLOCKER);
  if (old.length === 0) return;
  const logs = old.filter((name) => name.endsWith('.wal')).toSorted();
  const others = old.filter((name) => !name.endsWith('.wal'));
  const wanted = built === 'beside' ? `${path}${suffix}` : join(path, `${basename(path)}${suffix}`);
  const kept = await renames.setContentAside(path, [...logs, ...others], wanted);
  renames.kept.push(kept);
}
