/**
 * Records in the state directory which backups a local store held, and on which file system. Otherwise the empty mount point of
 * an unmounted disk would look like a new store.
 */
import { createHash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import { stat } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { statePath } from '../../config/state-directory.ts';
import { readSmallFile, replaceSmallFile, withIoSlot } from '../../disk/small-file.ts';
import { stateFile } from '../../disk/state-file.ts';
import { WardenError } from '../../errors.ts';
import { parseKey } from '../../format/object-keys.ts';
import { refuseUntrustedLinks, UntrustedLinkError } from '../../util/links.ts';
import { mountOf, readMounts } from '../../util/mounts.ts';
import { runBinary } from '../../util/run-binary.ts';
import { isRecord } from '../../util/values.ts';
import { compareKeys, TEMPORARY_DIRECTORY } from '../keys.ts';
import type { DirectoryIdentity } from '../types.ts';

const SCHEMA = 1;
/** The newest keys of each directory are enough to recognize the directory and to name missing backups. */
const MAX_KEYS = 500;
const MAX_CHARACTERS = 1_000_000;
/** Change log segments are written every few seconds, so only a few are recorded. */
const MAX_STANDALONE_KEYS = 20;

/** A directory that was at the store's path at some time. */
export interface KnownDirectory {
  /** The mount point of its file system. */
  readonly mount: string;
  /** The keys of its manifests, oldest backup first. For a store without backups, some keys of change log segments or file archives. */
  readonly manifests: readonly string[];
}

export interface StoreState extends KnownDirectory {
  /** Directories whose backups are hidden because another file system was mounted over them. */
  readonly covered: readonly KnownDirectory[];
  /** The clusters whose directory was the mount point of a separate disk. */
  readonly disks: readonly string[];
  /** The file systems that held the backups, by directory: `.` for the store, and a cluster name for each of `disks`. */
  readonly identities: Readonly<Record<string, DiskIdentity>>;
}

export interface StoreStateFile {
  readonly stateDir: string;
  /** Returns undefined if nothing is recorded. Never rejects. */
  read(): Promise<StoreState | undefined>;
  /** Never rejects. */
  write(state: StoreState): Promise<void>;
  forget(): Promise<void>;
  /** @throws WardenError `refused` if root does not follow a link to the record, and so cannot recognize an unmounted disk */
  requireReachable(): Promise<void>;
  /** Whether this message differs from the last one that was reported for the store. Never rejects. */
  isNew(message: string): Promise<boolean>;
}

/** @param path the path of the store */
export function openStoreState(stateDir: string, path: string): StoreStateFile {
  const name = statePath(stateDir, 'stores', createHash('sha256').update(path).digest('hex').slice(0, 32));
  const file = stateFile<StoreState | undefined>(`${name}.json`, {
    empty: undefined,
    synced: true,
    maxLength: MAX_CHARACTERS,
    encode: (state) => ({ schema: SCHEMA, path, ...state }),
    decode: (value) => decode(value, path),
  });
  return {
    stateDir,
    read: async () => (await file.read()).state,
    // A full or read-only disk must not stop backups.
    write: (state) => file.write(state).catch(() => undefined),
    forget: () => file.remove(),
    async requireReachable() {
      const error = await withIoSlot(name, () => refuseUntrustedLinks(`${name}.json`)).catch((thrown: unknown) => thrown);
      if (!(error instanceof UntrustedLinkError)) return;
      const message = `cannot check that the disk of ${path} is mounted, because that needs the state directory: ${error.message}`;
      throw new WardenError('refused', message, { hint: error.hint, cause: error });
    },
    async isNew(message) {
      const lastMessageFile = `${name}.said`;
      if ((await readSmallFile(lastMessageFile).catch(() => undefined)) === message) return false;
      // If the message cannot be recorded, it is reported again next time.
      await replaceSmallFile(lastMessageFile, message, { synced: false }).catch(() => undefined);
      return true;
    },
  };
}

/**
 * Returns the newest manifests of all clusters, oldest backup first. If there are none, returns a few other objects
 * that identify the store.
 */
export function newestOf(keys: readonly string[]): string[] {
  const manifests = lastByName(keys.filter(mayBeManifest), isManifest, MAX_KEYS);
  return manifests.length > 0 ? manifests : lastByName(keys, isStandaloneObject, MAX_STANDALONE_KEYS);
}

/** Tests only as many keys as needed, because a listing may have tens of thousands. */
function lastByName(keys: readonly string[], isWanted: (key: string) => boolean, count: number): string[] {
  const named = keys.map((key) => ({ key, name: key.slice(key.indexOf('/') + 1) }));
  named.sort((a, b) => compareKeys(a.name, b.name));
  const last = new Set<string>();
  for (let at = named.length - 1; at >= 0 && last.size < count; at -= 1) if (isWanted(named[at]!.key)) last.add(named[at]!.key);
  return [...last].reverse();
}

function mayBeManifest(key: string): boolean {
  return key.endsWith('.json') && !key.includes('/checks/');
}

export function isManifest(key: string): boolean {
  return parseKey(key)?.type === 'manifest';
}

/** Whether a store without backups can hold this object: see `changes.stores` and `backup.filesStores`. */
export function isStandaloneObject(key: string): boolean {
  const type = parseKey(key)?.type;
  return type === 'changes' || type === 'files';
}

/** Whether enough such objects have already been recorded. */
export function hasEnough(manifests: readonly string[]): boolean {
  return manifests.length >= MAX_STANDALONE_KEYS || manifests.some(isManifest);
}

function decode(value: unknown, path: string): StoreState | undefined {
  if (!isRecord(value) || value['schema'] !== SCHEMA || value['path'] !== path || !Array.isArray(value['covered'])) return undefined;
  const directory = asDirectory(value);
  if (directory === undefined) return undefined;
  // Older state files have no `disks` or `identities`.
  const disks = Array.isArray(value['disks']) ? value['disks'].filter((name) => typeof name === 'string') : [];
  const covered = value['covered'].flatMap((each) => asDirectory(each) ?? []);
  return { ...directory, covered, disks, identities: asIdentities(value['identities']) };
}

function asIdentities(value: unknown): StoreState['identities'] {
  if (!isRecord(value)) return {};
  return Object.fromEntries(Object.entries(value).filter((entry): entry is [string, DiskIdentity] => isIdentity(entry[1])));
}

function isIdentity(value: unknown): value is DiskIdentity {
  if (!isRecord(value)) return false;
  const { location, marks } = value;
  return typeof location === 'string' && Array.isArray(marks) && marks.every((mark) => typeof mark === 'string');
}

function asDirectory(value: unknown): KnownDirectory | undefined {
  if (!isRecord(value)) return undefined;
  const { mount, manifests } = value;
  if (typeof mount !== 'string' || !Array.isArray(manifests) || !manifests.every((key) => typeof key === 'string')) return undefined;
  return { mount, manifests };
}

// Recognizes the file system of a directory after the directory was emptied or recreated. Mount paths and device numbers
// are no proof: another disk can get both, and a container sees the same path whatever the host has mounted.

interface DiskIdentity {
  /** The path of the directory inside its file system. It tells a bind mount from the directory that the mount hides. */
  readonly location: string;
  /** Each mark alone identifies the file system. There are none if the file system offers no proof. */
  readonly marks: readonly string[];
}

/** @param known is returned if it is still complete, which saves a child process */
export type IdentityReader = (directory: string, known?: DiskIdentity) => Promise<DiskIdentity | undefined>;

/** On these, one device is one file system. A share or a FUSE pool can show several disks under one device. */
export const LOCAL_TYPES: ReadonlySet<string> = new Set(['ext2', 'ext3', 'ext4', 'xfs', 'btrfs', 'zfs', 'f2fs', 'tmpfs', 'overlay']);
/** These derive the `f_fsid` of statfs(2) from their UUID. XFS derives it from the device number. */
const UUID_TYPES: ReadonlySet<string> = new Set(['ext2', 'ext3', 'ext4', 'btrfs']);
/** Node's statfs lacks `f_fsid`. The container image has only busybox. */
const STAT_COMMANDS = [['stat'], ['/bin/busybox', 'stat']] as const;
const ID_MARK = 'fsid ';
const STAT_TIMEOUT_MS = 5_000;
const NANOSECONDS_PER_SECOND = 1_000_000_000n;

export function isSameDisk(recorded: DiskIdentity | undefined, current: DiskIdentity | undefined): boolean {
  if (recorded === undefined || current === undefined) return false;
  return recorded.location === current.location && current.marks.some((mark) => recorded.marks.includes(mark));
}

/**
 * The reader never rejects, and returns undefined if the directory or the mount table cannot be read.
 * @param stateDir identifies the file system too if it lies on it. A container cannot see the parents of its volumes.
 */
export function createIdentityReader(stateDir: string): IdentityReader {
  return async (directory, known) => {
    const mount = mountOf(directory, await readMounts());
    const own = await statIfPossible(directory);
    if (mount === undefined || own === undefined) return undefined;
    const location = join(mount.source, relative(mount.path, directory));

    const witnesses = [own, await statIfPossible(join(directory, TEMPORARY_DIRECTORY))];
    if (LOCAL_TYPES.has(mount.type)) {
      for (const parent of parentsOf(directory, mount.path)) witnesses.push(await statIfPossible(parent));
      witnesses.push(await withIoSlot(stateDir, () => statIfPossible(stateDir)).catch(() => undefined));
    }
    const births = witnesses.flatMap((witness) => (witness?.dev === own.dev ? (birthMarkOf(witness) ?? []) : []));

    const isUnchanged = known?.location === location && births.length > 0 && births.every((mark) => known.marks.includes(mark));
    const hasId = UUID_TYPES.has(mount.type);
    // The ID is missing if no child process could start, as during a write to a share.
    const lacksId = hasId && known?.marks.some((mark) => mark.startsWith(ID_MARK)) !== true;
    if (isUnchanged && !lacksId) return known;
    const id = hasId ? await readFileSystemId(directory) : undefined;
    return { location, marks: id === undefined ? births : [...births, `${ID_MARK}${id}`] };
  };
}

/**
 * A file system without birth times reports 0. The top directory of ext4 and btrfs has whole seconds, so disks that
 * were formatted together would look alike.
 */
export function birthMarkOf({ ino, birthtimeNs }: Pick<BigIntStats, 'ino' | 'birthtimeNs'>): string | undefined {
  return birthtimeNs % NANOSECONDS_PER_SECOND === 0n ? undefined : `inode ${ino} born ${birthtimeNs}`;
}

export async function identifyDirectory(path: string): Promise<DirectoryIdentity | undefined> {
  const stats = await statIfPossible(path);
  if (stats === undefined) return undefined;
  const hasBirthTime = birthMarkOf(stats) !== undefined;
  return { inode: String(stats.ino), ...(hasBirthTime && { born: String(stats.birthtimeNs) }) };
}

/** Includes the mount point. */
function parentsOf(directory: string, mountPoint: string): string[] {
  if (directory === mountPoint) return [];
  const parent = dirname(directory);
  return [parent, ...parentsOf(parent, mountPoint)];
}

function statIfPossible(path: string): Promise<BigIntStats | undefined> {
  return stat(path, { bigint: true }).catch(() => undefined);
}

async function readFileSystemId(directory: string): Promise<string | undefined> {
  for (const [binary, ...args] of STAT_COMMANDS) {
    const { stdout } = await runBinary(binary, [...args, '-f', '-c', '%i', directory], { timeoutMs: STAT_TIMEOUT_MS });
    const id = /^[1-9a-f][0-9a-f]*$/.exec(stdout.trim())?.[0];
    if (id !== undefined) return id;
  }
  return undefined;
}
