/**
 * Records in the state directory which backups a local store held, and on which file system. Otherwise the empty mount point of
 * an unmounted disk would look like a new store.
 */
import { createHash } from 'node:crypto';
import { statePath } from '../../config/state-directory.ts';
import { readSmallFile, replaceSmallFile, withIoSlot } from '../../disk/small-file.ts';
import { stateFile } from '../../disk/state-file.ts';
import { WardenError } from '../../errors.ts';
import { parseKey } from '../../format/object-keys.ts';
import { refuseUntrustedLinks, UntrustedLinkError } from '../../util/links.ts';
import { isRecord } from '../../util/values.ts';
import { compareKeys } from '../keys.ts';
import type { DiskIdentity } from './file-system-identity.ts';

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
