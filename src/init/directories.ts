/** Gives the service the directories that it writes to. */
import { readdir, readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { refused, WardenError } from '../errors.ts';
import { changeOwner } from '../data-dir/owner.ts';
import { command } from '../util/quote.ts';
import { makeDirectory } from '../store/local/atomic-write.ts';
import { runBinary } from '../util/run-binary.ts';
import { findForeignEntry } from './own-store.ts';
import type { UsedPath } from './units.ts';

const USER = 'etcd-warden';
const ADD_USER = ['useradd', '--system', '--user-group', '--no-create-home', '--home-dir', '/', '--shell', '/usr/sbin/nologin', USER];
const TIMEOUT_MS = 30_000;

/** systemd gives these directories to the service user at each start. */
export function isStateDirectory(path: string): boolean {
  return /^\/var\/lib\/(private\/)?etcd-warden(-changes)?(\/|$)/.test(path);
}

export async function readUsedPath(given: string, writable: boolean): Promise<UsedPath> {
  const path = await resolveLinks(given);
  let closedParent: string | undefined;
  for (let at = dirname(path); at !== '/'; at = dirname(at))
    if ((((await stat(at).catch(() => undefined))?.mode ?? 0o001) & 0o001) === 0) closedParent = at;
  return { path, writable, closedParent };
}

/** Resolves the symbolic links in a path whose last parts may not exist yet. */
export async function resolveLinks(path: string): Promise<string> {
  return realpath(path).catch(async () => (path === '/' ? path : join(await resolveLinks(dirname(path)), basename(path))));
}

/** Ignores the dynamic user, whose ID can change at each start. */
export async function readServiceUser(): Promise<{ readonly uid: number; readonly gid: number } | undefined> {
  const [, uid, gid] = new RegExp(`^${USER}:[^:]*:(\\d+):(\\d+):`, 'm').exec(await readFile('/etc/passwd', 'utf8')) ?? [];
  return uid === undefined ? undefined : { uid: Number(uid), gid: Number(gid) };
}

/** @throws WardenError `refused` if the directory has files that init does not take over: all but the backups of root */
export async function requireUsableDirectory(path: string): Promise<void> {
  const [found, user] = await Promise.all([stat(path).catch(() => undefined), readServiceUser()]);
  if (found === undefined || found.uid === user?.uid) return;
  if (!found.isDirectory()) throw new WardenError('refused', `${path} is not a directory`);
  if ((await readdir(path)).every((name) => name === 'lost+found')) return;
  const foreign = found.uid === 0 ? await findForeignEntry(path) : undefined;
  if (found.uid === 0 && foreign === undefined) return;
  const example = foreign === undefined ? '' : ` (it has ${foreign})`;
  const fix = [...(user === undefined ? [command(...ADD_USER)] : []), command('chown', '-R', `${USER}:`, path)].join(' && ');
  throw refused(
    `${path} is not empty${example} and belongs to uid ${found.uid}, so the service could not write there`,
    `choose a new directory such as ${join(path, USER)}. If it holds only backups of etcd-warden, run \`${fix}\``,
  );
}

/** Creates the static user too, unless it exists. */
export async function giveToService(paths: readonly string[], signal: AbortSignal): Promise<void> {
  try {
    const options = { signal, timeoutMs: TIMEOUT_MS, env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' } };
    if ((await readServiceUser()) === undefined) {
      const { error } = await runBinary(ADD_USER[0]!, ADD_USER.slice(1), options);
      if (error !== undefined) throw error;
    }
    const { uid, gid } = (await readServiceUser())!;
    for (const path of paths) {
      await makeDirectory(path, 0o700);
      if ((await stat(path)).uid !== uid) await changeOwner(await realpath(path), { uid, gid }, undefined);
    }
  } catch (error) {
    signal.throwIfAborted();
    throw new WardenError(
      'disk-failed',
      `cannot give ${paths.join(', ') || 'the state directory'} to the user ${USER}: ${(error as Error).message.trim()}`,
      {
        hint: `create the user ${USER} and make it the owner (for NFS, on the server), then run init again`,
        cause: error,
      },
    );
  }
}
