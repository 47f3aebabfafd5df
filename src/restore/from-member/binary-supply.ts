/** Finds an etcd binary that can apply a member's raft log, also if it exists only in a unit's directory or in a container image. */
import { mkdtemp, readlink, realpath, rm, rmdir } from 'node:fs/promises';
import { basename, isAbsolute, join } from 'node:path';
import { asError, refused } from '../../errors.ts';
import { type Mount, mountOf, readMounts } from '../../util/mounts.ts';
import { copyFromImage, type ImageFile } from '../../platform/container-images.ts';
import { readUnitBinary } from '../../platform/instances/units.ts';
import { listInstances } from '../../platform/instances/list.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { type EtcdBinary, findEtcd } from '../build/versions.ts';
import { STAGING_PARENT } from '../build/paths.ts';
import type { BinarySupply } from './survivor.ts';

export interface SuppliedEtcd {
  /** Set if it is neither configured nor on the PATH: the image, or the path in a unit. */
  readonly origin: string | undefined;
  /** A binary from an image exists only during `work`. */
  use<Result>(work: (binary: EtcdBinary) => Promise<Result>, signal: AbortSignal): Promise<Result>;
}

export interface EtcdSearch {
  /** A path or name. Undefined means `etcd` on the PATH. */
  readonly configured: string | undefined;
  /** No other binary may be used. */
  readonly isExclusive: boolean;
  /** The etcd release that wrote the data, such as `3.6`. */
  readonly release: string;
  /** The member's own instance is tried first. */
  readonly dataDir: string;
}

/**
 * @param root replaces `/` in tests
 * @returns the reason if this host has no binary of the release that wrote the data
 */
export async function findLogEtcd(
  { configured, isExclusive, release, dataDir }: EtcdSearch,
  signal: AbortSignal,
  root = '/',
): Promise<SuppliedEtcd | string> {
  const found = await findCompatibleEtcd(configured, release, signal);
  if (typeof found !== 'string') return { origin: undefined, use: (work) => work(found) };
  if (isExclusive) return found;
  const isOwn = ({ effective }: EtcdInstance): number => Number(effective.dataDir === dataDir);
  const reasons = new Set([found]);
  for (const instance of (await listInstances(signal, root)).toSorted((a, b) => isOwn(b) - isOwn(a))) {
    const supplied = await findInInstance(instance, release, signal, root);
    if (typeof supplied === 'object') return supplied;
    if (supplied !== undefined) reasons.add(supplied);
  }
  return [...reasons].join(', and ');
}

/** Where the images of etcd, Kubernetes, distributions and Bitnami have the binary. */
const IMAGE_DIRECTORIES = ['/usr/local/bin', '/usr/bin', '/opt/bitnami/etcd/bin'];

export function binaryPathsInImage(binary = 'etcd'): string[] {
  return isAbsolute(binary) ? [binary] : IMAGE_DIRECTORIES.map((directory) => join(directory, binary));
}

async function findInInstance(
  instance: EtcdInstance,
  release: string,
  signal: AbortSignal,
  root: string,
): Promise<SuppliedEtcd | string | undefined> {
  const { binary = 'etcd', image } = instance.next ?? {};
  if (image !== undefined) {
    const paths = binaryPathsInImage(binary);
    const use: SuppliedEtcd['use'] = (work, useSignal) => withImageEtcd({ image, paths }, release, work, useSignal, root);
    try {
      return await use(async () => ({ origin: image, use }), signal);
    } catch (error) {
      signal.throwIfAborted();
      return asError(error).message;
    }
  }
  const own = await readUnitBinary(instance, root);
  if (own === undefined) return undefined;
  if (!own.isTrusted) return `another user may change ${own.path}, so it is only run if --etcd names it`;
  const found = await findCompatibleEtcd(join(root, own.path), release, signal);
  return typeof found === 'string' ? found : { origin: binary, use: (work) => work(found) };
}

async function withImageEtcd<Result>(
  file: ImageFile,
  release: string,
  work: (binary: EtcdBinary) => Promise<Result>,
  signal: AbortSignal,
  root: string,
): Promise<Result> {
  const directory = await mkdtemp(join(await findExecutableParent(), 'etcd-warden-binary-'));
  const path = join(directory, 'etcd');
  try {
    await copyFromImage(file, path, signal, root).catch((error: unknown) => {
      signal.throwIfAborted();
      throw refused(`etcd cannot be copied from the image ${file.image}: ${asError(error).message}`, 'specify a binary with --etcd');
    });
    const found = await findCompatibleEtcd(path, release, signal, `the binary in the image ${file.image}`);
    if (typeof found === 'string') throw refused(found, 'specify a binary with --etcd');
    return await work(found);
  } finally {
    await rm(path, { force: true });
    await rmdir(directory).catch(() => undefined); // fails only if the image is still mounted there
  }
}

async function findCompatibleEtcd(
  path: string | undefined,
  release: string,
  signal: AbortSignal,
  label?: string,
): Promise<EtcdBinary | string> {
  const found = await findEtcd(path, signal, label);
  if (typeof found === 'string') return found;
  const written = /^3\.\d+/.exec(release)?.[0] ?? release;
  // During an upgrade, the data records the older release until all members run the newer one.
  const step = Number(found.minor.slice(2)) - Number(written.slice(2));
  return step === 0 || step === 1 ? found : `etcd ${written} wrote the data, but ${label ?? found.path} is etcd ${found.version}`;
}

/** Hardened hosts mount /var/tmp, and sometimes all of /var, with noexec. */
const PARENTS = [STAGING_PARENT, '/var/lib', '/opt', '/usr/local/lib', '/root'];

export async function findExecutableParent(mounts?: readonly Mount[]): Promise<string> {
  const table = mounts ?? (await readMounts());
  const resolved = await Promise.all(PARENTS.map((parent) => realpath(parent).catch(() => undefined)));
  const usable = resolved.findIndex((path) => path !== undefined && mountOf(path, table)?.rejectsBinaries !== true);
  return PARENTS[Math.max(usable, 0)]!;
}

/**
 * Finds out how a plan can get a binary if {@link findLogEtcd} finds none.
 * @param pid the process that uses the data directory
 */
export async function findBinarySupply(pid: string | undefined, release: string, mounts?: readonly Mount[]): Promise<BinarySupply> {
  const link = `/proc/${pid}/exe`;
  const executable = pid === undefined ? '' : await readlink(link).catch(() => '');
  return {
    parent: await findExecutableParent(mounts),
    // The executable may have a version in its name, or may have been replaced by an upgrade.
    running: /^etcd(?:[-_.]?v?\d[\w.-]*)?(?: \(deleted\))?$/.test(basename(executable)) ? link : undefined,
    release,
  };
}
