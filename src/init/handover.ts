/**
 * Gives the service its directories, and tests them as its user. Owners and modes do not show what works: an NFS server
 * usually treats root as nobody (root_squash), and other shares have no owners.
 */
import { mkdtemp, readdir, readFile, realpath, rmdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { changeOwner, type Owner } from '../data-dir/files.ts';
import { asError, WardenError } from '../errors.ts';
import { TEMPORARY_DIRECTORY } from '../store/keys.ts';
import { makeDirectory } from '../disk/small-file.ts';
import { localError } from '../store/local/errors.ts';
import { ignoreErrno } from '../util/errno.ts';
import { refuseUntrustedLinks, UntrustedLinkError } from '../util/links.ts';
import { copyOwner } from '../util/owner.ts';
import { isDenied } from '../util/permission.ts';
import { command } from '../util/quote.ts';
import { runBinary } from '../util/run-binary.ts';
import { succeeds } from '../util/waiting.ts';

// The static user of the service, and acting as that user.

export const USER = 'etcd-warden';
export const ADD_USER = [
  'useradd',
  '--system',
  '--user-group',
  '--no-create-home',
  '--home-dir',
  '/',
  '--shell',
  '/usr/sbin/nologin',
  USER,
];
const TIMEOUT_MS = 30_000;

/** Ignores the dynamic user, whose ID can change at each start. */
export async function readServiceUser(): Promise<Owner | undefined> {
  const [, uid, gid] = new RegExp(`^${USER}:[^:]*:(\\d+):(\\d+):`, 'm').exec(await readFile('/etc/passwd', 'utf8')) ?? [];
  return uid === undefined ? undefined : { uid: Number(uid), gid: Number(gid) };
}

async function ensureServiceUser(signal: AbortSignal): Promise<Owner> {
  const existing = await readServiceUser();
  if (existing !== undefined) return existing;
  const options = { signal, timeoutMs: TIMEOUT_MS, env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' } };
  const { error } = await runBinary(ADD_USER[0]!, ADD_USER.slice(1), options);
  if (error !== undefined) throw error;
  return (await readServiceUser())!;
}

/**
 * Runs `work` with the IDs and groups of the service. They apply to the whole process, so nothing else may run
 * meanwhile. Only root can call this.
 */
export async function asServiceUser<Result>({ uid, gid }: Owner, work: () => Promise<Result>): Promise<Result> {
  const [ownGid, ownGroups] = [process.getegid!(), process.getgroups!()];
  try {
    // Node has this function, but its types lack it.
    (process as unknown as { initgroups(user: string, group: number): void }).initgroups(USER, gid);
    process.setegid!(gid);
    process.seteuid!(uid);
    return await work();
  } finally {
    process.seteuid!(0);
    process.setegid!(ownGid);
    process.setgroups!(ownGroups);
  }
}

const PROBE_PREFIX = '.etcd-warden-check-';

/**
 * Creates the static user too, unless it exists.
 * @returns the directories in which root cannot write files that the service can use
 * @throws WardenError if the service cannot write to a directory
 */
export async function giveToService(paths: readonly string[], cluster: string, signal: AbortSignal): Promise<string[]> {
  const user = await ensureServiceUser(signal).catch((error: unknown) => {
    signal.throwIfAborted();
    const message = `cannot create the user ${USER}: ${asError(error).message.trim()}`;
    throw new WardenError('disk-failed', message, { hint: 'create it, then run init again', cause: error });
  });
  // Check first: handing over one directory also gives root's links in it to the service.
  for (const path of paths) await refuseLinkOfService(user, path);
  const closedToRoot: string[] = [];
  for (const path of paths) {
    try {
      if (!(await handOver(path, cluster, user))) closedToRoot.push(path);
    } catch (error) {
      throw isDenied(error) ? deniedError(path, user, error) : await localError(error, path);
    }
  }
  return closedToRoot;
}

/** @returns whether root can write there for the service */
async function handOver(path: string, cluster: string, user: Owner): Promise<boolean> {
  // The service tries first: with root_squash, a directory that root creates would stay closed to it.
  if (!(await succeeds(asServiceUser(user, () => makeDirectory(path, 0o700))))) await makeDirectory(path, 0o700);
  const isOwned = await succeeds(takeOver(path, user));

  const isVisible = await succeeds(asServiceUser(user, () => stat(path)));
  // Below a closed parent, only the unit's bind mount leads to the directory, so it cannot be tested from here.
  if (!isVisible && isOwned) return true;
  await asServiceUser(user, () => testDirectories(path, cluster));
  return canRootWriteFor(user, path);
}

/**
 * A store may be inside another directory of the service, such as a custom `stateDir`. The service could replace it with
 * a link, and would then be given the directory of root behind it.
 * @throws WardenError `refused`, unless the directory already belongs to the service
 */
export async function refuseLinkOfService({ uid }: Owner, path: string): Promise<void> {
  const found = await stat(path).catch(() => undefined);
  if (found?.uid === uid) return;
  await refuseUntrustedLinks(path).catch((error: unknown) => {
    if (error instanceof UntrustedLinkError && error.uid === uid) throw error;
  });
}

async function takeOver(path: string, user: Owner): Promise<void> {
  if ((await stat(path)).uid !== user.uid) await changeOwner(await realpath(path), user, undefined);
}

/** Earlier backups of root may have left directories that belong to another user. */
async function testDirectories(path: string, cluster: string): Promise<void> {
  await testWrite(path);
  for (const name of [TEMPORARY_DIRECTORY, cluster, join(cluster, 'checks'), join(cluster, 'changes')])
    await testWrite(join(path, name)).catch(ignoreErrno('ENOENT'));
}

async function testWrite(directory: string): Promise<void> {
  await rmdir(await mkdtemp(join(directory, PROBE_PREFIX)));
}

/** Creates a directory as a store does, and lets the service write into it. */
async function canRootWriteFor(user: Owner, path: string): Promise<boolean> {
  const probe = await mkdtemp(join(path, PROBE_PREFIX)).catch(ignoreErrno('EACCES', 'EPERM'));
  if (probe === undefined) return false;
  try {
    await copyOwner(path, probe);
    return (await succeeds(asServiceUser(user, () => testWrite(probe)))) && !(await isClosedToRoot(path));
  } finally {
    await rmdir(probe);
  }
}

/** Whether root is denied access to a store. Its directory may be open to everyone, but those in it are not. */
export async function isClosedToRoot(path: string): Promise<boolean> {
  return readdir(join(path, TEMPORARY_DIRECTORY)).then(() => false, isDenied);
}

export function deniedError(path: string, { uid, gid }: Owner, cause: unknown): WardenError {
  const fix = `${command('mkdir', '-p', path)} && ${command('chown', '-R', `${uid}:${gid}`, path)}`;
  return new WardenError('disk-failed', `the user ${USER} (uid ${uid}) cannot write to ${path}`, {
    hint: `run \`${fix}\`, then init again. For an NFS export with root_squash, run it on the server, with the path there`,
    cause,
  });
}
