/** Checks the directories of a restore before anything is written. */
import { stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { refused, usageError, WardenError } from '../../../errors.ts';
import { findWriteObstacle, type Owner } from '../../../data-dir/files.ts';
import { findProcessUsing } from '../../../data-dir/in-use.ts';
import { isWithin } from '../../../util/mounts.ts';
import { isMovedAway } from '../../../data-dir/moved-away.ts';
import { findNearbyDataDirs } from '../../../data-dir/data-dir.ts';
import { findTrappedPath, type NeededPath } from '../../../data-dir/other-files.ts';
import { concurrentChangeError } from '../../../data-dir/renames.ts';
import { readFreeBytes } from '../../../disk/free-space.ts';
import { command } from '../../../util/quote.ts';
import { abortAfter } from '../../../util/timeouts.ts';
import type { BuildTarget } from '../types.ts';
import { findLeftovers, listStagedData, readUsedBytes } from './staging.ts';
import { BLOCKER, BUILDING, checkOwner, type Directory, resolveLocation, resolveOwner, type TargetLocation } from './location.ts';
import { WAL_FILE_BYTES } from './raft-files.ts';
import { memberText } from '../../../util/names.ts';
import { rootContainerHint } from '../../../util/container.ts';

export interface CheckOptions {
  /** The size of the database. Every target needs this much space. */
  readonly neededBytes: number;
  readonly replace: boolean;
  /** A plan stops etcd before it restores, so a directory may still be in use. */
  readonly isStoppedFirst?: boolean;
  readonly needed?: readonly NeededPath[] | undefined;
  readonly owner?: Owner | undefined;
  /** etcdutl also needs a plain snapshot file of the same size next to the first target. */
  readonly plainFile?: boolean;
  readonly signal?: AbortSignal;
}

/** The timeout for scanning the open files of all processes. */
const IN_USE_TIMEOUT_MS = 30_000;
const SMALL_FILES_BYTES = 2 ** 20;

/**
 * @throws WardenError `refused` when a directory is in use, cannot be created, or is not empty and must not be replaced;
 *   `disk-full`; `usage` when two members share a directory
 */
export async function checkTargets(targets: readonly BuildTarget[], options: CheckOptions): Promise<void> {
  await checkLocations(await Promise.all(targets.map((target) => resolveLocation(target, options.needed))), options);
}

export async function checkLocations(locations: readonly TargetLocation[], options: CheckOptions): Promise<void> {
  refuseSharedDirectories(locations);
  for (const location of locations) await checkLocation(location, options);
  const leftovers = await Promise.all(locations.map(findLeftovers));
  const removable = leftovers.flatMap(({ staging, data }) => (data === undefined ? staging : [...staging, data]));
  const requirements = locations.flatMap((location, index) => spaceRequirementsOf(location, options, index === 0));
  await checkSpace(requirements, removable);
}

/** Rechecks before anything is moved. Building takes minutes, and etcd may have started in the meantime. */
export async function checkUnchanged(locations: readonly TargetLocation[], signal: AbortSignal): Promise<void> {
  for (const location of locations) {
    const now = await resolveLocation(location.target, location.needed);
    for (const [before, after] of [
      [location.data, now.data],
      [location.wal, now.wal],
    ] as const)
      if (before !== undefined && (after === undefined || stateOf(before) !== stateOf(after)))
        throw concurrentChangeError(before.path, BUILDING);
    const occupied = directoriesOf(location).filter(({ contents }) => contents.length > 0);
    await refuseInUse(location, occupied, signal);
  }
}

function stateOf({ built, existing, contents }: Directory): string {
  return JSON.stringify([built, existing?.dev, existing?.ino, contents.toSorted()]);
}

function directoriesOf({ data, wal }: TargetLocation): readonly Directory[] {
  return wal === undefined ? [data] : [data, wal];
}

async function refuseInUse({ target }: TargetLocation, directories: readonly Directory[], signal: AbortSignal | undefined): Promise<void> {
  if (directories.length === 0) return;
  // The daemon may have files open in a store that stays.
  const paths = directories.map(({ path, staying }) => (staying.length > 0 ? join(path, 'member') : path));
  const limited = abortAfter(IN_USE_TIMEOUT_MS, signal);
  const found = await findProcessUsing(paths, limited);
  if (found !== undefined) throw refused(`${paths.join(' or ')} is in use: ${found}`, `stop etcd on ${memberText(target.member)} first`);
}

async function checkLocation(location: TargetLocation, { replace, isStoppedFirst, owner, signal }: CheckOptions): Promise<void> {
  const { data } = location;
  const leftovers = await findLeftovers(location);
  const directories = directoriesOf(location);
  const isLeftover = (each: Directory): boolean => (each === data ? leftovers.data !== undefined : leftovers.blocked);
  // The restore automatically removes the leftovers of a killed restore.
  const occupied = directories.filter((each) => each.contents.length > 0 && !isLeftover(each));
  if (occupied.includes(data)) await refuseNearMiss(data);
  if (replace) for (const each of occupied) refuseForeign(each, each === data);
  if (isStoppedFirst !== true) await refuseInUse(location, occupied, signal);
  if (!replace) for (const each of occupied) refuseOccupied(each, each === data);
  const moving = [join(data.path, 'member'), location.wal?.path ?? join(data.path, location.walInside)];
  const trapped = await findTrappedPath(moving, location.needed);
  if (trapped !== undefined) throw refused(trapped, 'move it out of that directory, and specify its new path');
  for (const each of directories) {
    if ((await findWriteObstacle(each.buildDirectory)) !== undefined)
      throw refused(
        `cannot create ${each.path}: the current user (${process.geteuid?.()}) has no write permission for ${each.buildDirectory}`,
        rootContainerHint() ?? 'run the restore as root, or restore to a directory that you own and move the result',
      );
    checkOwner(each.path, await resolveOwner(each, owner));
  }
}

function refuseOccupied({ path, built, contents, staying }: Directory, isData: boolean): void {
  throw refused(
    `the ${isData ? 'data' : 'WAL'} directory ${path} is not empty: it contains ${listFirstNames(contents)}`,
    contents.includes(BLOCKER)
      ? `another restore is building it, or was killed less than an hour ago on another host, or ${BLOCKER} refers to a different data directory`
      : staying.length > 0
        ? `--replace renames member with the suffix .before-restore-TIME, and leaves ${listFirstNames(staying)} in place`
        : built === 'inside'
          ? 'it is a mount point: --replace renames the etcd files in it with the suffix .before-restore-TIME'
          : `--replace moves it to ${basename(path)}.before-restore-TIME; nothing is ever deleted`,
  );
}

async function refuseNearMiss({ path, contents }: Directory): Promise<void> {
  if (contents.includes('member')) return;
  const nearby = await findNearbyDataDirs(path);
  if (nearby.length === 0) return;
  throw refused(
    `${path} is not an etcd data directory: it contains ${listFirstNames(contents)}`,
    `did you mean ${nearby.map((each) => command('--data-dir', each)).join(' or ')}?`,
  );
}

/** --replace must not move another application's data. */
function refuseForeign({ path, contents }: Directory, isData: boolean): void {
  if (contents.some((name) => (isData ? name === 'member' || isMovedAway(name) : name.endsWith('.wal')))) return;
  throw refused(
    `${path} is not an etcd ${isData ? 'data' : 'WAL'} directory: it contains ${listFirstNames(contents)}`,
    `${isData ? `a data directory contains ${join(path, 'member')}; ` : ''}name the directory that etcd uses, or a new one`,
  );
}

function listFirstNames(names: readonly string[]): string {
  return names.slice(0, 3).join(', ') + (names.length > 3 ? ', ...' : '');
}

function refuseSharedDirectories(locations: readonly TargetLocation[]): void {
  const all = locations.flatMap((location) => directoriesOf(location).map(({ path }) => ({ member: location.target.member, path })));
  for (const [index, a] of all.entries())
    for (const b of all.slice(index + 1)) {
      if (a.member === b.member || !(isWithin(a.path, b.path) || isWithin(b.path, a.path))) continue;
      throw usageError(
        `members ${a.member} and ${b.member} share a directory: ${a.path} and ${b.path}`,
        'give each member its own directories',
      );
    }
}

interface SpaceRequirement {
  readonly directory: string;
  readonly bytes: number;
  readonly what: string;
}

function spaceRequirementsOf(
  { data, wal, target }: TargetLocation,
  { neededBytes, plainFile }: CheckOptions,
  first: boolean,
): readonly SpaceRequirement[] {
  return [
    { directory: data.buildDirectory, bytes: neededBytes + SMALL_FILES_BYTES, what: `the database of ${memberText(target.member)}` },
    { directory: wal?.buildDirectory ?? data.buildDirectory, bytes: WAL_FILE_BYTES, what: `the WAL of ${memberText(target.member)}` },
    ...(first && plainFile === true
      ? [{ directory: data.buildDirectory, bytes: neededBytes, what: 'the plain snapshot file that etcdutl reads' }]
      : []),
  ];
}

/** @param removable the leftovers of killed restores, which the restore removes first */
async function checkSpace(requirements: readonly SpaceRequirement[], removable: readonly string[]): Promise<void> {
  const byDevice = new Map<number, SpaceRequirement[]>();
  for (const requirement of requirements) {
    const { dev } = await stat(requirement.directory);
    byDevice.set(dev, [...(byDevice.get(dev) ?? []), requirement]);
  }
  for (const [device, group] of byDevice) {
    const directory = group[0]!.directory;
    const freeNow = await readFreeBytes(directory);
    if (freeNow === undefined) continue;
    const free = freeNow + (await readBytesOn(device, removable));
    const needed = group.reduce((sum, { bytes }) => sum + bytes, 0);
    if (needed <= free) continue;
    const staged = (await listStagedData(directory)).filter(({ path }) => !removable.includes(path));
    const hidden = staged.map(
      ({ path, bytes }) =>
        `. Another restore has ${bytes} bytes in the hidden directory ${path}: wait for it, or remove that directory if it no longer runs`,
    );
    throw new WardenError('disk-full', `not enough disk space in ${directory}: ${free} bytes are free, ${needed} are needed`, {
      hint: `${group.map(({ what, bytes }) => `${bytes} for ${what}`).join(', ')}; free up ${needed - free} bytes, or restore to another disk${hidden.join('')}`,
    });
  }
}

async function readBytesOn(device: number, directories: readonly string[]): Promise<number> {
  let bytes = 0;
  for (const path of directories) {
    const found = await stat(path).catch(() => undefined);
    if (found?.dev === device) bytes += await readUsedBytes(path);
  }
  return bytes;
}
