/**
 * The link rule, for data and WAL directories and for the state directory: root follows a symbolic link only if root owns the
 * link, or if its owner owns the target. The users of etcd and of the service can write there, and could otherwise lead root to
 * files that are closed to them. Other users follow every link: the kernel checks their permissions.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Stats } from 'node:fs';
import { constants, lstat, readlink, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { isAbsolute, join } from 'node:path';
import { messageWithHint, WardenError } from '../errors.ts';
import { command } from './quote.ts';
import { succeeds } from './waiting.ts';

/** As in Linux. */
const MAX_LINKS = 40;
export const STICKY = 0o1000;

export interface ResolvedPath {
  /** It contains no links, except those of /proc. */
  readonly path: string;
  readonly stats: Stats;
  /** Another user can replace a component of the path, or an entry of the directory at its end. */
  readonly isChangeable: boolean;
  /** It leads through a link such as `/proc/PID/root`, which the kernel owns, and whose text is not its target. */
  readonly isThroughProc: boolean;
}

export class UntrustedLinkError extends WardenError {
  readonly uid: number;

  constructor(link: string, uid: number, target: ResolvedPath) {
    const problem = target.isThroughProc ? 'and leads through /proc' : `but its target ${target.path} belongs to UID ${target.stats.uid}`;
    super('refused', `root does not follow the link ${link}: it belongs to UID ${uid}, ${problem}`, {
      hint: `if the link is intended, run \`${command('chown', '-h', 'root', link)}\` (for NFS: on the server), or specify its target instead. Otherwise remove it`,
    });
    this.uid = uid;
  }
}

export function isRoot(): boolean {
  return process.geteuid?.() === 0;
}

/**
 * Applies the rule to every component of the paths. What is missing or unreadable is left to the caller's own access.
 * @throws WardenError `refused`
 */
export async function refuseUntrustedLinks(...paths: readonly string[]): Promise<void> {
  if (!isRoot()) return;
  for (const path of paths)
    await resolveTrusted(path).catch((error: unknown) => {
      if (error instanceof UntrustedLinkError) throw error;
    });
}

/** For work that can be skipped. */
export function mayFollow(path: string): Promise<boolean> {
  return succeeds(refuseUntrustedLinks(path));
}

/** @throws WardenError `refused`, and the file system error if the path does not exist */
export function resolveTrusted(path: string): Promise<ResolvedPath> {
  return resolveFrom(isAbsolute(path) ? '' : process.cwd(), path, { linksLeft: MAX_LINKS });
}

async function resolveFrom(directory: string, path: string, budget: { linksLeft: number }): Promise<ResolvedPath> {
  const names = (isAbsolute(path) ? path : `${directory}/${path}`).split('/').filter((name) => name !== '');
  let at: ResolvedPath = { path: '/', stats: await lstat('/'), isChangeable: false, isThroughProc: false };
  for (const name of names) {
    const next = await resolveEntry(at.path, name, budget);
    at = { ...next, isChangeable: at.isChangeable || next.isChangeable, isThroughProc: at.isThroughProc || next.isThroughProc };
  }
  return at;
}

async function resolveEntry(directory: string, name: string, budget: { linksLeft: number }): Promise<ResolvedPath> {
  const path = join(directory, name);
  const stats = await lstat(path);
  if (!stats.isSymbolicLink()) return { path, stats, isChangeable: isWritableByOthers(stats), isThroughProc: false };
  if (path.startsWith('/proc/') && stats.dev === (await lstat('/proc')).dev)
    return { path, stats: await stat(path), isChangeable: false, isThroughProc: true };

  budget.linksLeft -= 1;
  if (budget.linksLeft < 0) throw Object.assign(new Error(`ELOOP: too many symbolic links encountered, ${path}`), { code: 'ELOOP' });
  const target = await resolveFrom(directory, await readlink(path), budget);
  if (stats.uid === 0) return target;
  if (stats.uid === target.stats.uid && !target.isThroughProc) return { ...target, isChangeable: true };
  throw new UntrustedLinkError(path, stats.uid, target);
}

/** In a sticky directory, such as /tmp, only the owner of an entry can replace it. */
function isWritableByOthers({ uid, mode }: Stats): boolean {
  const isShared = (mode & (constants.S_IWGRP | constants.S_IWOTH)) !== 0 && (mode & STICKY) === 0;
  return uid !== 0 || isShared;
}

// A command continues without the state behind a refused link. Its operator must still learn of the link.

const current = new AsyncLocalStorage<{ readonly warn: (message: string) => void; readonly reported: Set<string> }>();

/** @param warn is called once for each link */
export function withLinkWarnings<T>(warn: (message: string) => void, work: () => T): T {
  return current.run({ warn, reported: new Set() }, work);
}

/** Returns the directory, or the system's temporary directory if root does not follow a link to it. */
export async function chooseTemporaryDirectory(preferred: string): Promise<string> {
  try {
    await refuseUntrustedLinks(preferred);
    return preferred;
  } catch (error) {
    warnOfRefusedLink(error);
    return tmpdir();
  }
}

/** Ignores other errors. */
export function warnOfRefusedLink(error: unknown): void {
  const scope = current.getStore();
  if (!(error instanceof UntrustedLinkError) || scope === undefined || scope.reported.has(error.message)) return;
  scope.reported.add(error.message);
  scope.warn(messageWithHint(error));
}
