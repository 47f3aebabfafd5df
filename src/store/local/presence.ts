/**
 * Checks that the directory of a store still holds its backups. An unmounted disk leaves an empty directory, or one
 * with backups from an earlier period when it was unmounted. A backup written there would count as complete, but would
 * disappear when the disk is mounted again. An empty directory on the same file system has only lost its backups.
 */
import { lstat, readdir, stat } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { WardenError } from '../../errors.ts';
import { NAME, parseKey } from '../../format/object-keys.ts';
import { clusterText } from '../../util/names.ts';
import { ignoreErrno } from '../../util/errno.ts';
import { plural } from '../../util/words.ts';
import { succeeds } from '../../util/waiting.ts';
import { TEMPORARY_DIRECTORY } from '../keys.ts';
import { registerDisk, withDiskTimeout } from '../../disk/disk-timeout.ts';
import { createIdentityReader, type IdentityReader, isSameDisk } from './file-system-identity.ts';
import { resolveRoot, waitForShare } from './root.ts';
import {
  hasEnough,
  isManifest,
  isStandaloneObject,
  type KnownDirectory,
  newestOf,
  type StoreState,
  type StoreStateFile,
} from './store-state.ts';
import { walk } from './list.ts';
import { command } from '../../util/quote.ts';
import type { BackupWarning } from '../../format/backup-warnings.ts';

/** The maximum number of backups that a message lists. */
const MAX_LISTED_BACKUPS = 5;
/** The name of the store's own directory in {@link StoreState.identities}. */
const ROOT = '.';

/** How to examine a directory. Tests replace these. */
export interface DiskReaders {
  /** Finds the mount point of the file system that contains a directory. */
  readonly mountOf?: ((directory: string) => Promise<string>) | undefined;
  readonly readIdentity?: IdentityReader | undefined;
}

export interface Presence {
  /** @throws WardenError `store-missing` if the directory that held the backups is missing */
  confirm(root: string | undefined): Promise<void>;
  /**
   * Like `confirm`, for the disk of one cluster.
   * @param key an object key or a key prefix
   */
  confirmDisk(root: string, key: string): Promise<void>;
  /** Reports the backups that a mount point hides, and how to read them. */
  covered(root: string): Promise<readonly BackupWarning[]>;
  /** Reports the backups that are gone from an empty directory, until it gets new ones. Call it after `confirm`. */
  lost(root: string): Promise<readonly BackupWarning[]>;
  /** Call these after writing, deleting or listing. `listed` needs all keys with that prefix. */
  added(root: string, key: string): Promise<void>;
  removed(key: string): Promise<void>;
  listed(root: string, prefix: string, keys: readonly string[]): Promise<void>;
}

export function startPresence(path: string, stateFile: StoreStateFile, readers: DiskReaders = {}): Presence {
  const { mountOf = findMountPoint, readIdentity = createIdentityReader(stateFile.stateDir) } = readers;

  /** Handles a directory that exists but has none of the known backups. */
  async function evaluateUnknownDirectory(root: string, before: StoreState): Promise<void> {
    const mount = await mountOf(root);
    const found = await findFirstObject(root);
    if (found === undefined && (await hasRecordedDisks(root, before))) return;
    // Another job has moved the files away. The known keys stay, so that an unmounted disk is still detected.
    if (found === undefined && mount === before.mount && (await hasOwnDirectories(root, before))) return;
    const isMountedOver = isBelow(mount, before.mount);
    const hidden = isMountedOver ? before.manifests.filter(isManifest) : [];
    const covered = hidden.length === 0 ? before.covered : [...before.covered, { mount: before.mount, manifests: hidden }];
    const manifests = found === undefined ? before.manifests : newestOf([found]);
    // The recorded identities are those of the directory that was here before.
    const identities = found === undefined ? {} : await readIdentities(root, before, found);
    const now = { ...before, mount, manifests, covered, identities };
    if (isMountedOver) await stateFile.write(now);
    if (found === undefined) throw missing('is empty', now);
    // The disk is not mounted, and these backups were written when it was unmounted before.
    if (isBelow(before.mount, mount)) throw missing(`is no longer on the file system of ${before.mount}`, before);
    // This is a different disk at the same mount point, with its own backups.
    if (!isMountedOver) await stateFile.write(now);
  }

  /** Whether every file system that held the known backups is certainly mounted. */
  async function hasRecordedDisks(root: string, { manifests, disks, identities }: StoreState): Promise<boolean> {
    const disksInUse = disks.filter((cluster) => manifests.some((key) => clusterOf(key) === cluster));
    for (const name of [ROOT, ...disksInUse]) {
      const recorded = identities[name];
      if (!isSameDisk(recorded, await readIdentity(join(root, name), recorded))) return false;
    }
    return true;
  }

  /** @param key an object that the store has. If it is gone afterwards, the disk may have been unmounted meanwhile. */
  async function readIdentities(
    root: string,
    { disks, identities }: Pick<StoreState, 'disks' | 'identities'>,
    key: string,
  ): Promise<StoreState['identities']> {
    const updated = { ...identities };
    // The disks of other clusters may be unmounted.
    for (const name of [ROOT, ...disks.filter((cluster) => cluster === clusterOf(key))]) {
      const current = await readIdentity(join(root, name), identities[name]);
      if (current === undefined) delete updated[name];
      else updated[name] = current;
    }
    return (await objectExists(root, key)) ? updated : identities;
  }

  function missing(how: string, { manifests, covered }: Pick<StoreState, 'manifests' | 'covered'>): WardenError {
    const below = covered.length === 0 ? '' : '; the mount point hides older backups';
    return new WardenError('store-missing', `${path} ${how}: it held ${describeContents(manifests)}${below}`, {
      hint: `mount its disk, or restore the directory; to start with an empty store, for example on a new disk: ${command('etcd-warden', 'accept-store', path, '--state-dir', stateFile.stateDir)}`,
    });
  }

  async function isMountPoint(directory: string): Promise<boolean> {
    return mountOf(directory).then(
      (mount) => mount === directory,
      () => false,
    );
  }

  return {
    async confirm(root) {
      const before = await stateFile.read();
      if (before === undefined || before.manifests.length === 0) return;
      if (root === undefined) throw missing('is missing', before);
      if (await hasAnyObject(root, before.manifests)) return;
      await evaluateUnknownDirectory(root, before);
    },

    async confirmDisk(root, key) {
      const cluster = clusterOf(key);
      const { manifests = [], disks = [] } = (await stateFile.read()) ?? {};
      const own = manifests.filter((each) => clusterOf(each) === cluster);
      if (own.length === 0 || !disks.includes(cluster) || (await isMountPoint(join(root, cluster)))) return;
      if (await hasAnyObject(root, own)) return;
      throw missing(`is missing the disk of ${clusterText(cluster)}`, { manifests: own, covered: [] });
    },

    async covered(root) {
      const now = await stateFile.read();
      if (now === undefined || now.covered.length === 0) return [];
      const left: KnownDirectory[] = [];
      for (const { mount, manifests } of now.covered) {
        const lacking: string[] = [];
        for (const key of manifests) if (!(await objectExists(root, key))) lacking.push(key);
        if (lacking.length > 0) left.push({ mount, manifests: lacking });
      }
      // Drop the backups that were copied to the new disk from the state.
      if (JSON.stringify(left) !== JSON.stringify(now.covered)) await stateFile.write({ ...now, covered: left });
      const manifests = left.flatMap((directory) => directory.manifests);
      if (manifests.length === 0) return [];
      const named = newestOf(manifests).slice(-MAX_LISTED_BACKUPS).map(idOf).join(', ');
      const others = manifests.length > MAX_LISTED_BACKUPS ? ` and ${manifests.length - MAX_LISTED_BACKUPS} more` : '';
      const message = `a mount point hides these backups: ${named}${others}; ${await buildRecoveryHint(root, path, mountOf)}`;
      return [{ code: 'covered-backups', message }];
    },

    async lost(root) {
      const { manifests = [] } = (await stateFile.read()) ?? {};
      if (manifests.length === 0 || (await hasAnyObject(root, manifests)) || (await findFirstObject(root)) !== undefined) return [];
      const message = `${path} was emptied: it held ${describeContents(manifests)}; find out what removed its files`;
      return [{ code: 'backups-lost', message }];
    },

    async added(root, key) {
      if (!isManifest(key) && !isStandaloneObject(key)) return;
      const { manifests = [], covered = [], disks: knownDisks = [], identities = {} } = (await stateFile.read()) ?? {};
      if (isStandaloneObject(key) && hasEnough(manifests)) return;
      const cluster = clusterOf(key);
      const others = knownDisks.filter((name) => name !== cluster);
      const disks = (await isMountPoint(join(root, cluster))) ? [...others, cluster] : others;
      await stateFile.write({
        mount: await mountOf(root),
        manifests: newestOf([...manifests, key]),
        covered,
        disks,
        identities: await readIdentities(root, { disks, identities }, key),
      });
    },

    async removed(key) {
      const before = isManifest(key) || isStandaloneObject(key) ? await stateFile.read() : undefined;
      if (before?.manifests.includes(key) === true)
        await stateFile.write({ ...before, manifests: before.manifests.filter((each) => each !== key) });
    },

    async listed(root, prefix, keys) {
      const before = await stateFile.read();
      // Only stores that were written to are tracked. A USB stick that was only read may disappear.
      if (before === undefined) return;
      const known = before.manifests.filter((key) => key.startsWith(prefix));
      const present = known.findLast((key) => keys.includes(key));
      // The disk may have been unmounted during the listing.
      if (known.length > 0 && present === undefined) return;
      const manifests = newestOf([...before.manifests.filter((key) => !key.startsWith(prefix)), ...keys]);
      // The backups may have been moved to another disk.
      const identities = present === undefined ? before.identities : await readIdentities(root, before, present);
      const now = { ...before, manifests, identities };
      if (JSON.stringify(now) !== JSON.stringify(before)) await stateFile.write(now);
    },
  };
}

/**
 * Allows a missing store to start empty. For a store that is present, discards the record of backups that a mount point
 * hides.
 * @returns the previous state, or undefined if there was none
 * @throws WardenError `disk-failed` if the disk hangs
 */
export async function acceptStore(path: string, stateFile: StoreStateFile, signal?: AbortSignal): Promise<StoreState | undefined> {
  async function probe(): Promise<boolean> {
    await waitForShare(path);
    const root = await resolveRoot(path).catch(() => undefined);
    return succeeds(startPresence(path, stateFile).confirm(root));
  }
  registerDisk(path);
  const isPresent = await withDiskTimeout(path, probe, { signal });
  const before = await stateFile.read();
  if (isPresent || before === undefined || before.covered.length === 0) await stateFile.forget();
  else await stateFile.write({ ...before, manifests: [] });
  return before;
}

async function findMountPoint(directory: string): Promise<string> {
  const { dev } = await stat(directory);
  for (let at = directory; ; at = dirname(at)) if (at === '/' || (await stat(dirname(at))).dev !== dev) return at;
}

/** A bind mount of the parent directory shows the files that the mount point hides. */
async function buildRecoveryHint(root: string, path: string, mountOf: (directory: string) => Promise<string>): Promise<string> {
  const mount = await mountOf(root);
  const bindPath = join('/mnt', basename(mount), relative(mount, root));
  return `to read them: ${command('mount', '--bind', dirname(mount), '/mnt')}; then copy them: ${command('etcd-warden', 'copy', '--missing', '--from', bindPath, '--to', path)}`;
}

/** An empty mount point or a new disk lacks the directories that a backup creates. */
async function hasOwnDirectories(root: string, { manifests, disks }: StoreState): Promise<boolean> {
  const cluster = clusterOf(manifests.at(-1)!);
  // A cluster with its own disk has its temporary directory there.
  const temporary = disks.includes(cluster) ? join(cluster, TEMPORARY_DIRECTORY) : TEMPORARY_DIRECTORY;
  return (await objectExists(root, cluster)) && (await objectExists(root, temporary));
}

function describeContents(manifests: readonly string[]): string {
  const newest = manifests.at(-1)!;
  const clusters = new Set(manifests.map(clusterOf));
  // Each cluster reports this, and must not name the backup of another one.
  if (isManifest(newest) && clusters.size > 1) return `${manifests.length} backups of ${clusters.size} clusters`;
  const backups = plural(manifests.length, 'the backup', `${manifests.length} backups, of which the newest is`);
  return isManifest(newest) ? `${backups} ${idOf(newest)}` : newest;
}

/** Checks the newest first, because it almost always exists. */
async function hasAnyObject(root: string, keys: readonly string[]): Promise<boolean> {
  for (const key of keys.toReversed()) if (await objectExists(root, key)) return true;
  return false;
}

async function objectExists(root: string, key: string): Promise<boolean> {
  return (await lstat(join(root, key)).catch(ignoreErrno('ENOENT', 'ENOTDIR'))) !== undefined;
}

/** Searches only cluster directories. Others, such as `lost+found`, may be unreadable. */
async function findFirstObject(root: string): Promise<string | undefined> {
  const { signal } = new AbortController();
  const entries = await readdir(root, { withFileTypes: true });
  for (const { name } of entries.filter((entry) => NAME.test(entry.name) && !entry.isFile()))
    for await (const { key } of walk(root, { prefix: `${name}/`, startAfter: '', signal }, `${name}/`))
      if (parseKey(key) !== undefined) return key;
  return undefined;
}

function clusterOf(key: string): string {
  return key.split('/', 1)[0]!;
}

function idOf(key: string): string {
  const parsed = parseKey(key);
  return parsed !== undefined && 'id' in parsed ? parsed.id : key;
}

function isBelow(directory: string, above: string): boolean {
  return directory !== above && directory.startsWith(above === '/' ? '/' : `${above}/`);
}
