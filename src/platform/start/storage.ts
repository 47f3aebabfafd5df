/** Reads whether etcd can write to its directories, and whether they are on the disks that the host's settings name. */
import { lstat, stat, statfs } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { findWriteObstacle } from '../../data-dir/files.ts';
import { isWithin, mountOf, readMounts, unescapeMountPath } from '../../util/mounts.ts';
import { findExisting, resolveLinks } from '../../data-dir/paths.ts';
import { readWalUsage } from '../../data-dir/usage.ts';
import { exists, listNames, readText } from '../instances/files.ts';
import type { Directories } from '../instances/types.ts';
import { isDeniedToUser, showUnits, startsAtBoot } from './tools.ts';
import type { Account, DirectoryFacts } from './types.ts';

interface PlannedMount {
  readonly path: string;
  /** The file that names it. */
  readonly source: string;
  readonly atBoot: boolean;
  /** The directory of a bind mount, which may be on another disk. */
  readonly boundFrom?: string | undefined;
}

/** The initial RAM disk or a container runtime may mount these, and ZFS mounts its own file systems. */
const MOUNTED_OTHERWISE = { paths: ['/', '/var'], types: ['zfs'] };

export async function readDirectoryFacts(
  { dataDir, walDir }: Directories,
  role: DirectoryFacts['role'],
  account: Account | undefined,
  signal: AbortSignal,
): Promise<DirectoryFacts> {
  const path = role === 'data' ? dataDir : walDir!;
  const real = await resolveLinks(path);
  const wal = walDir ?? join(dataDir, 'member', 'wal');
  // This also triggers an automount.
  const walFiles = await listNames(wal);
  const holdsWal = role === 'wal' || walDir === undefined;
  const own = [
    ...(role === 'data' ? ['member', 'member/snap', 'member/snap/db'].map((name) => join(dataDir, name)) : []),
    ...(holdsWal ? ['', ...walFiles.filter((name) => name.endsWith('.wal'))].map((name) => join(wal, name)) : []),
  ];
  const files = (await Promise.all(own.map(async (file) => ((await exists(file)) ? [file] : [])))).flat();
  const hasData = files.some((file) => /\/db$|\.wal$/.test(file));
  const [stats, existing] = await Promise.all([stat(real).catch(() => undefined), findExisting(real)]);
  const [space, writeError, denied, isParentDenied, areDenied, mounts] = await Promise.all([
    statfs(existing.path),
    findWriteObstacle(existing.path),
    isDeniedToUser(account, '-w', `${stats === undefined ? existing.path : path}/.`, signal),
    (await exists(dirname(path))) && isDeniedToUser(account, '-w', `${dirname(path)}/.`, signal),
    Promise.all(files.map((file) => isDeniedToUser(account, '-w', file, signal))),
    readMountFacts([holdsWal ? wal : path, real], hasData, signal),
  ]);
  const firstMissing = ancestorsOf(path)[ancestorsOf((await findExisting(path)).path).length] ?? path;
  const absent = (await lstat(firstMissing).catch(() => undefined)) === undefined ? 'missing' : 'dangling-link';
  return {
    role,
    path,
    real,
    state: stats === undefined ? absent : stats.isDirectory() ? 'directory' : 'file',
    ...mounts,
    device: existing.device,
    // An immutable directory gives EPERM.
    isReadOnly: writeError === 'EROFS' || writeError === 'EPERM',
    freeBytes: space.blocks === 0 ? undefined : space.bavail * space.bsize,
    capacityBytes: space.blocks * space.bsize,
    freeInodes: space.files === 0 ? undefined : space.ffree,
    isDenied: denied,
    isParentDenied,
    deniedFile: files.find((_, index) => areDenied[index]),
    wal: await readWalUsage(wal),
  };
}

/** @param hasData the directory is in use as it is, so a mount that nothing starts at boot is no concern */
export async function readMountFacts(
  paths: readonly string[],
  hasData: boolean,
  signal: AbortSignal,
): Promise<Pick<DirectoryFacts, 'unmounted' | 'manualMount'>> {
  const fstab = parseFstab((await readText('/etc/fstab')) ?? '');
  const bound = fstab.flatMap(({ path, boundFrom }) => (paths.some((each) => isWithin(each, path)) ? (boundFrom ?? []) : []));
  const points = [...new Set([...paths, ...(await Promise.all(bound.map((each) => resolveLinks(each))))].flatMap(ancestorsOf))];
  // systemctl takes a path for the name of its mount unit.
  const units = await showUnits(points, signal);
  const written = units.flatMap((unit): PlannedMount[] => {
    const [[path], [source], [from]] = [unit('Where'), unit('FragmentPath'), unit('SourcePath')];
    return path === undefined || source === undefined || from === '/etc/fstab' ? [] : [{ path, source, atBoot: startsAtBoot(unit) }];
  });
  const named = [...fstab.filter(({ path }) => points.includes(path)), ...written];
  const planned = await Promise.all(named.map(async (each) => ({ ...each, path: await resolveLinks(each.path) })));
  const mounts = (await readMounts()).filter(({ type }) => type !== 'autofs');
  const unmounted = planned.filter(({ path, atBoot }) => (atBoot || !hasData) && !mounts.some((each) => each.path === path));
  const { path = '/', type = '' } = mountOf(paths.at(-1)!, mounts) ?? {};
  const returns = MOUNTED_OTHERWISE.paths.includes(path) || MOUNTED_OTHERWISE.types.includes(type);
  const isManual = units.length > 0 && !returns && !planned.some((each) => each.path === path && each.atBoot);
  return { unmounted: unmounted.map(({ path, source }) => ({ path, source })), manualMount: isManual ? path : undefined };
}

function ancestorsOf(path: string): string[] {
  return path === '/' ? [] : [...ancestorsOf(dirname(path)), path];
}

/** See fstab(5). */
function parseFstab(text: string): PlannedMount[] {
  return text.split('\n').flatMap((line) => {
    const [device = '', path = '', , written = ''] = line.trim().split(/\s+/).map(unescapeMountPath);
    if (device.startsWith('#') || !path.startsWith('/')) return [];
    const options = written.split(',');
    const atBoot = !options.includes('noauto') || options.includes('x-systemd.automount');
    const isBind = device.startsWith('/') && (options.includes('bind') || options.includes('rbind'));
    return [{ path: resolve(path), source: '/etc/fstab', atBoot, boundFrom: isBind ? device : undefined }];
  });
}
