/**
 * Finds the ways back from a restore. After three restores, of which etcd ran only on the first:
 *
 *     etcd.before-restore-T1   the original data        the second way
 *     etcd.before-restore-T2   restored; etcd has run   the first way
 *     etcd.before-restore-T3   restored; never used     skipped, because its backup has the same data
 */
import { basename, join } from 'node:path';
import { moveReasonOf } from '../data-dir/moved-away.ts';
import { listSetAside, stampIn } from '../data-dir/set-aside.ts';
import { readAttempts, type SetAsideData } from '../platform/attempts/read.ts';
import { type Swap, swapCommand, type WalSwap } from '../platform/data-commands.ts';
import { isWithin } from '../util/mounts.ts';
import { BLOCKER, type Directory, type TargetLocation } from './build/directory/location.ts';

export interface Rollback extends Pick<SetAsideData, 'clusterId' | 'builtBy'> {
  /** Puts that data back, while etcd is stopped. */
  readonly command: string;
}

/**
 * @param kept the paths to which this restore has moved data
 * @returns the newest data first
 */
export async function findRollbacks({ data, wal, walInside, target }: TargetLocation, kept: readonly string[]): Promise<Rollback[]> {
  const walDir = wal?.path ?? (target.walDir && join(data.path, walInside));
  const { setAside } = await readAttempts({ dataDir: data.path, walDir });
  // The data directory of another member can have this one's name as its prefix, as `etcd.events` has.
  const prefixes = [data.path, join(data.path, 'member')].map((path) => `${path}.`);
  const own = setAside.filter(({ dataDir, reason, stamp }) => prefixes.some((prefix) => dataDir === `${prefix}${reason}-${stamp}`));
  const rollbacks: Rollback[] = [];
  for (const old of chooseVersions(own, kept)) {
    const swap = { ...dataSwapOf(data, old), wal: wal && walSwapOf(wal, await findOldWal(wal, old, own)) };
    rollbacks.push({ clusterId: old.clusterId, builtBy: old.builtBy, command: swapCommand(swap) });
  }
  return rollbacks;
}

function chooseVersions(setAside: readonly SetAsideData[], kept: readonly string[]): SetAsideData[] {
  // What this restore has moved is the newest, even if the clock was set back.
  const justMoved = setAside.filter(({ dataDir }) => kept.includes(dataDir));
  const earlier = setAside.filter((each) => !justMoved.includes(each) && each.reason !== 'rolled-back');
  const chain: SetAsideData[] = [];
  for (const version of [...justMoved, ...earlier.toReversed()]) {
    // The data of a replaced member can never start again.
    if (version.reason === 'replaced') break;
    chain.push(version);
    // Only `recover --undo` goes back past a recovery, because it also withdraws the recovery from the stores.
    if (version.builtBy !== 'restore') break;
  }
  const used = chain.filter(({ hasRun, builtBy }) => hasRun || builtBy === 'recover');
  return used.length > 0 ? used : chain.slice(-1);
}

function dataSwapOf({ path, built }: Directory, { dataDir: old }: SetAsideData): Omit<Swap, 'wal'> {
  const member = { data: join(path, 'member'), isMemberDirectory: true };
  if (isWithin(old, path)) return { ...member, old };
  // Since that restore, the directory has become a mount point, or has got files that must stay.
  if (built === 'inside') return { ...member, old: join(old, 'member') };
  return { data: path, isMemberDirectory: false, old };
}

function walSwapOf({ path, buildDirectory }: Directory, old: string | undefined): WalSwap {
  return { directory: path, old, aside: join(buildDirectory, basename(path)), blocker: BLOCKER };
}

/** A restore that was killed may have moved only the WAL. The next restore has then moved the data, with a later time in its name. */
async function findOldWal(wal: Directory, old: SetAsideData, all: readonly SetAsideData[]): Promise<string | undefined> {
  if (old.walDir !== wal.path) return old.walDir;
  const previous = (await listSetAside(wal.path)).findLast((path) => moveReasonOf(path) === old.reason && stampIn(path) < old.stamp);
  const hasOwner = all.some(({ walDir }) => walDir === previous);
  return hasOwner ? undefined : previous;
}
