/** Finds the data that a recovery has moved aside, and puts it back. Nothing is deleted, and every move can be repeated. */
import { mkdir, rm, rmdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { hex } from '../../etcd/ids.ts';
import { type DataPaths, walDirectoryOf } from '../../data-dir/data-dir.ts';
import { exists, readFileHead } from '../../data-dir/files.ts';
import { refuseUntrustedDataLinks, resolveLinks } from '../../data-dir/paths.ts';
import { isMemberDirectory } from '../../data-dir/moved-away.ts';
import { isWithin } from '../../util/mounts.ts';
import { Renames } from '../../data-dir/renames.ts';
import { listNames, listSetAside, locateSetAside } from '../../data-dir/set-aside.ts';
import { identityIn, WAL_HEAD_BYTES } from '../../data-dir/wal.ts';
import { BLOCKER } from '../../restore/build/directory/location.ts';

const ROLLED_BACK = '.rolled-back-';

export interface MovedData {
  readonly member: DataPaths & { readonly hasData: boolean };
  readonly movedBefore: readonly string[];
  readonly stamp: string;
  /** The ID of the new cluster, in hex. */
  readonly successor?: string | undefined;
}

/** Lists the data that restores and replacements have moved aside, next to the member's directories or inside them. */
export async function listMovedData({ dataDir, walDir }: DataPaths): Promise<string[]> {
  return [...new Set([...(await listMovedFrom(dataDir)), ...(walDir === undefined ? [] : await listMovedFrom(walDir))])];
}

async function listMovedFrom(directory: string): Promise<string[]> {
  return (await listSetAside(directory)).filter((path) => !path.includes(ROLLED_BACK));
}

/** Returns where the old data is now. It is empty until the data has been moved. */
export async function listOldData({ member, movedBefore }: MovedData): Promise<string[]> {
  return (await listMovedData(member)).filter((path) => isNew(path, movedBefore));
}

/**
 * A run that failed and was resumed may have moved its own attempts aside too. The old data was moved first.
 * @returns undefined until the data has been moved
 */
export async function locateOldData({ member, movedBefore }: MovedData): Promise<DataPaths | undefined> {
  if (!member.hasData) return undefined;
  return locateSetAside(member, (paths) => paths.find((path) => isNew(path, movedBefore) && !path.includes(ROLLED_BACK)));
}

/**
 * Whether the data that was moved first is the new cluster's: someone has deleted the old data between two runs.
 * @param first the result of {@link locateOldData}
 */
export async function detectDeletedOldData(first: DataPaths | undefined, { member, successor }: MovedData): Promise<boolean> {
  if (first === undefined) return false;
  const walDir = await locateWal(first);
  // The old WAL may have been missing, or may be unreadable.
  if (walDir === member.walDir) return false;
  const ofSuccessor = await listWalOf(walDir, successor).catch(() => []);
  return ofSuccessor.length > 0;
}

/** Of a mounted data directory, only `member` is moved aside. */
async function locateWal(setAside: DataPaths): Promise<string> {
  if (setAside.walDir !== undefined) return setAside.walDir;
  const isOnlyMember = await isMemberDirectory(setAside.dataDir);
  return isOnlyMember ? join(setAside.dataDir, 'wal') : walDirectoryOf(setAside);
}

export function locateUndoneData({ member, stamp }: MovedData): Promise<DataPaths | undefined> {
  return locateSetAside(member, (paths) => paths.findLast((path) => path.includes(`${ROLLED_BACK}${stamp}`)));
}

/** A directory that was moved earlier is renamed together with the directory that contains it. */
function isNew(path: string, movedBefore: readonly string[]): boolean {
  return !movedBefore.some((earlier) => basename(earlier) === basename(path));
}

/**
 * etcd must be stopped.
 * @returns where the new data was moved
 */
export async function putOldDataBack(moved: MovedData): Promise<string[]> {
  await refuseUntrustedDataLinks(moved.member);
  const renames = new Renames('the old data was being put back');
  const { dataDir, walDir } = moved.member;
  // A WAL inside the data directory moves with it, unless only `member` is moved.
  await putDataBack(moved, await resolveLinks(dataDir), renames);
  if (walDir !== undefined && !isWithin(walDir, join(dataDir, 'member'))) await putWalBack(moved, await resolveLinks(walDir), renames);
  return renames.kept;
}

async function putDataBack({ member, movedBefore, stamp, successor }: MovedData, dataDir: string, renames: Renames): Promise<void> {
  const setAside = async (path: string): Promise<void> => {
    if ((await listNames(path)).length > 0) renames.kept.push(await renames.setAside(path, `${path}${ROLLED_BACK}${stamp}`));
    else if (await exists(path)) await rmdir(path);
  };
  const own = join(dataDir, 'member');
  const walDir = member.walDir === undefined ? undefined : await resolveLinks(member.walDir);
  const candidates = (await listMovedFrom(dataDir)).filter(
    (path) => isNew(path, movedBefore) && (walDir === undefined || !path.startsWith(`${walDir}.`)),
  );
  const [old, ...later] = member.hasData ? candidates : [];
  if (old === undefined) {
    if (!member.hasData && (await listWalOf(walDirectoryOf(member), successor)).length > 0) await setAside(own);
    return;
  }
  // After an interruption, these would otherwise be taken for the old data.
  for (const path of later) await renames.setAside(path, path.replace(/\.[a-z-]+-(?=\d{8}T[^.]*$)/, ROLLED_BACK));
  if (!isWithin(old, dataDir)) {
    await setAside(dataDir);
    return renames.put(old, dataDir);
  }
  const isMember = basename(old).startsWith('member.');
  const from = isMember ? old : join(old, 'member');
  if (await exists(from)) {
    await setAside(own);
    await renames.put(from, own);
  }
  if (!isMember) await rmdir(old).catch(() => undefined);
}

/** Moves single files, because the directory can be a mount point, and a move may have stopped halfway. */
async function putWalBack({ movedBefore, stamp, successor }: MovedData, walDir: string, renames: Renames): Promise<void> {
  const places = (await listMovedFrom(walDir)).filter((path) => isNew(path, movedBefore));
  const written = await listWalOf(walDir, successor);
  if (written.length > 0) {
    const isMounted = (await stat(walDir)).dev !== (await stat(dirname(walDir))).dev || places.some((path) => isWithin(path, walDir));
    const wanted = `${isMounted ? join(walDir, basename(walDir)) : walDir}${ROLLED_BACK}${stamp}`;
    renames.kept.push(await renames.setContentAside(walDir, written, wanted));
  }
  for (const place of places) {
    const later = await listWalOf(place, successor);
    // The first file comes last: etcd would mistake the head of a WAL for an older state.
    const names = (await listNames(place)).filter((name) => name.endsWith('.wal') && !later.includes(name)).toSorted();
    if (names.length > 0) await mkdir(walDir, { recursive: true, mode: 0o700 });
    for (const name of names.toReversed())
      // An interrupted move leaves a file under both names.
      if (!(await exists(join(walDir, name)))) await renames.put(join(place, name), join(walDir, name));
    await rmdir(place).catch(() => undefined);
  }
  await rm(join(walDir, BLOCKER), { force: true });
}

/** Lists the WAL files of one cluster. */
async function listWalOf(directory: string, clusterId: string | undefined): Promise<string[]> {
  const found: string[] = [];
  for (const name of (await listNames(directory)).filter((each) => each.endsWith('.wal')).toSorted()) {
    const identity = await identityIn(await readFileHead(join(directory, name), WAL_HEAD_BYTES));
    if (identity.kind === 'known' && hex(identity.clusterId) === clusterId) found.push(name);
  }
  return found;
}
