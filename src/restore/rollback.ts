/**
 * Finds the ways back from a restore. After three restores, of which etcd ran only on the first:
 *
 *     etcd.before-restore-T1   the original data        the second way
 *     etcd.before-restore-T2   restored; etcd has run   the first way
 *     etcd.before-restore-T3   restored; never used     skipped, because its backup has the same data
 */
import { basename, join } from 'node:path';
import type { Command } from '../step.ts';
import { formerNameOf, moveReasonOf, stampOf } from '../data-dir/moved-away.ts';
import { listSetAside } from '../data-dir/set-aside.ts';
import { readAttempts, type SetAsideData } from '../platform/attempts/read.ts';
import { type Swap, swapCommand, type WalSwap } from '../platform/shell-commands.ts';
import { isWithin } from '../util/mounts.ts';
import { BLOCKER, type Directory, type TargetLocation } from './build/directory/location.ts';

/** A directory without data may be the work of a killed restore. Older data beside it is from another incident. */
const SAME_INCIDENT_MS = 24 * 3_600_000;

export interface Rollback extends Pick<SetAsideData, 'clusterId' | 'builtBy'> {
  /** The time at which an earlier run moved that data aside. Undefined if this restore did. */
  readonly earlierStamp: string | undefined;
  /** Puts that data back, while etcd is stopped. */
  readonly command: Command;
}

/**
 * @param kept the paths to which this restore has moved data
 * @returns the newest data first
 */
export async function findRollbacks(location: TargetLocation, kept: readonly string[], now: Date): Promise<Rollback[]> {
  const { data, wal } = location;
  const own = await readVersions(location);
  const rollbacks: Rollback[] = [];
  for (const old of chooseVersions(own, kept, now)) {
    const swap = { ...dataSwapOf(data, old), wal: wal && walSwapOf(wal, await findOldWal(wal, old, own)) };
    const earlierStamp = kept.includes(old.dataDir) ? undefined : old.stamp;
    rollbacks.push({ clusterId: old.clusterId, builtBy: old.builtBy, earlierStamp, command: swapCommand(swap) });
  }
  return rollbacks;
}

/** `walDir` is set only if a separate WAL was moved with the data, and belongs to it. */
async function readVersions({ data, wal, walInside, target }: TargetLocation): Promise<SetAsideData[]> {
  const plain = await readSetAside(data.path, undefined);
  if (target.walDir === undefined) return plain;
  const walDir = wal?.path ?? join(data.path, walInside);
  const withMovedWal = (await readSetAside(data.path, walDir)).filter((each) => each.walDir !== walDir);
  return plain.map((version) => {
    // A restore without --wal-dir has put its WAL into the data.
    const hasOwnWal = version.builtBy === 'restore';
    return hasOwnWal ? version : (withMovedWal.find(({ dataDir }) => dataDir === version.dataDir) ?? version);
  });
}

async function readSetAside(path: string, walDir: string | undefined): Promise<SetAsideData[]> {
  const { setAside } = await readAttempts({ dataDir: path, walDir });
  // A moved WAL can be inside the data directory too. On a mount point, a replacement uses a third name.
  const origins = [path, join(path, 'member')];
  return setAside.filter(({ dataDir, reason }) => reason === 'replaced' || origins.includes(formerNameOf(dataDir)));
}

function chooseVersions(setAside: readonly SetAsideData[], kept: readonly string[], now: Date): SetAsideData[] {
  // What this restore has moved is the newest, even if the clock was set back.
  const justMoved = setAside.filter(({ dataDir }) => kept.includes(dataDir));
  const earlier = setAside.filter((each) => !justMoved.includes(each) && each.reason !== 'rolled-back');
  const incidentStart = stampOf(new Date(now.getTime() - SAME_INCIDENT_MS));
  if (justMoved.length === 0 && earlier.every(({ stamp }) => stamp < incidentStart)) return [];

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

/**
 * Data and its WAL can be moved by different restores: the first was killed between the two, or lacked --wal-dir. The
 * WAL is then the newest that belongs to no other data.
 */
async function findOldWal(wal: Directory, old: SetAsideData, all: readonly SetAsideData[]): Promise<string | undefined> {
  const hasWal = old.walDir !== undefined || old.clusterId !== undefined;
  if (hasWal) return old.walDir;
  const owned = new Set(all.map(({ walDir }) => walDir));
  return (await listSetAside(wal.path)).findLast((path) => moveReasonOf(path) === old.reason && !owned.has(path));
}
