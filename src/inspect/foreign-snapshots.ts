/**
 * Explains a store without backups by what it holds instead: the snapshots of another tool, or backups below another
 * prefix. Only names and sizes are used, because foreign objects are never read.
 */
import { posix } from 'node:path';
import { timeOfId } from '../format/ids.ts';
import { parseKey, RUNS_DIRECTORY } from '../format/object-keys.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import { count, shortList } from '../util/words.ts';
import { command, quote } from '../util/quote.ts';
import { abortAfter } from '../util/timeouts.ts';

/** A bucket may hold millions of unrelated objects. */
const MAX_OBJECTS = 5_000;
const MAX_LOCATIONS = 50_000;
const MAX_SHOWN_LOCATIONS = 5;
const TIMEOUT_MS = 5_000;
/** Not even an empty database can be compressed below this. */
const MIN_SNAPSHOT_BYTES = 200;

const SNAPSHOT_SUFFIX = /\.(?:db|snapshot)(?:\.(?:gz|zst|zip|age|xz|bz2))*$/i;
const SNAPSHOT_WORD = /snapshot|etcd|backup|^on-demand-/i;
const OTHER_SUFFIX = /\.(?:log|txt|md|sh|json|ya?ml|conf|prom|pem|crt|key|part|tmp|sha\d*|sha\d+sum|md5)$/i;

/** The backups of one cluster, in a store above or below the given one. */
interface OtherLocation {
  readonly root: string;
  readonly cluster: string;
  readonly newestMs: number;
}

interface Contents {
  readonly store: Store;
  readonly objects: readonly ObjectInfo[];
  readonly locations: readonly OtherLocation[];
  readonly isComplete: boolean;
}

/** @returns a hint, or undefined if the stores hold nothing of the kind or cannot be listed in time */
export async function findForeignSnapshotsHint(stores: readonly Store[], signal: AbortSignal): Promise<string | undefined> {
  const contents = await Promise.all(stores.map((store) => listContents(store, signal)));
  const snapshotHints = contents.flatMap(({ store, objects }) => snapshotHintOf(store, objects) ?? []);
  return locationsHintOf(contents) ?? (snapshotHints.join('. ') || undefined);
}

/** Once it has found a backup, it lists beyond {@link MAX_OBJECTS}, because directories that are named by date list the newest last. */
async function listContents(store: Store, signal: AbortSignal): Promise<Contents> {
  const objects: ObjectInfo[] = [];
  const locations = new Map<string, OtherLocation>();
  const contents = (isComplete: boolean): Contents => ({ store, objects, locations: [...locations.values()], isComplete });
  try {
    for await (const object of store.list('', { signal: abortAfter(TIMEOUT_MS, signal) })) {
      if (parseKey(object.key) !== undefined || object.key.split('/').at(-4) === RUNS_DIRECTORY) continue;
      const address = `${baseOf(store)}/${object.key}`;
      const location = locationOf(address);
      // Keys are sorted, and an ID starts with its time, so the last manifest of a directory is the newest.
      if (location !== undefined) locations.set(posix.dirname(address), location);
      if (locations.size === 0) objects.push(object);
      if (objects.length >= MAX_OBJECTS || locations.size >= MAX_LOCATIONS) return contents(false);
    }
    return contents(true);
  } catch {
    // The objects so far still help, and the caller reports a store that fails.
    signal.throwIfAborted();
    return contents(false);
  }
}

function baseOf({ location }: Store): string {
  return location.replace(/\/$/, '');
}

function locationsHintOf(contents: readonly Contents[]): string | undefined {
  const newestFirst = contents.flatMap(({ locations }) => locations).sort((a, b) => b.newestMs - a.newestMs);
  const [newest] = newestFirst;
  if (newest === undefined) return undefined;
  const caveat = contents.every(({ isComplete }) => isComplete) ? '' : '. Not everything could be searched, so there may be newer backups';
  const roots = new Set(newestFirst.map(({ root }) => root));
  if (roots.size === 1) return `there are backups in ${newest.root}: use ${command('--from', newest.root)}${caveat}`;

  // The locations may belong to different clusters, so the operator chooses.
  const described = newestFirst.map(
    ({ root, cluster, newestMs }) => `${quote(root)} (cluster ${cluster}, ${new Date(newestMs).toISOString()})`,
  );
  return `there are backups in ${roots.size} locations, newest first: ${shortList(described, MAX_SHOWN_LOCATIONS)}. Choose one with --from${caveat}`;
}

function snapshotHintOf(store: Store, objects: readonly ObjectInfo[]): string | undefined {
  const { kind, location } = store;
  const base = baseOf(store);
  const snapshots = objects.filter(looksLikeSnapshot).sort((a, b) => a.modified.getTime() - b.modified.getTime());
  const newest = snapshots.at(-1);
  if (newest === undefined) {
    const namesObject = kind !== 'local' && SNAPSHOT_SUFFIX.test(base);
    return namesObject ? `${base} was read as the prefix of a store. If it is a snapshot, ${usageOf(kind, base)}` : undefined;
  }
  const found = count(snapshots.length, 'file that looks like a snapshot', 'files that look like snapshots');
  return `${location} has ${found} of another tool, such as ${quote(newest.key)}: ${usageOf(kind, `${base}/${newest.key}`)}`;
}

/** Returns undefined unless the address is that of a manifest: `STORE/CLUSTER/MANIFEST`. */
function locationOf(address: string): OtherLocation | undefined {
  const parts = address.split('/');
  const key = parseKey(parts.slice(-2).join('/'));
  if (key?.type !== 'manifest') return undefined;
  return { root: parts.slice(0, -2).join('/'), cluster: key.cluster, newestMs: timeOfId(key.id) ?? 0 };
}

export function looksLikeSnapshot({ key, size }: Pick<ObjectInfo, 'key' | 'size'>): boolean {
  const name = posix.basename(key);
  if (size < MIN_SNAPSHOT_BYTES || OTHER_SUFFIX.test(name)) return false;
  return SNAPSHOT_SUFFIX.test(name) || SNAPSHOT_WORD.test(name);
}

function usageOf(kind: Store['kind'], address: string): string {
  const file = kind === 'local' ? address : `./${posix.basename(address)}`;
  const usage = `pass its path to restore or recover, or store it as a backup with \`${command('etcd-warden', 'import', file)}\``;
  return kind === 'local' ? usage : `${downloadHint(address)}. Then ${usage}`;
}

// Snapshot files are read only from this host.

const ADDRESS = /^([a-z][a-z0-9+]+):\/\/([^/]+)\/?(.*)$/is;

export function isAddress(reference: string): boolean {
  return ADDRESS.test(reference);
}

/** Says how to get the object at an address such as `s3://bucket/file.db` into the current directory. */
export function downloadHint(address: string): string {
  const [, scheme = '', container = '', key = ''] = ADDRESS.exec(address) ?? [];
  const file = `./${posix.basename(key) || 'snapshot.db'}`;
  switch (scheme.toLowerCase()) {
    case 's3':
      return `download the file with \`${command('aws', 's3', 'cp', `s3://${container}/${key}`, file)}\``;
    case 'gs':
      return `download the file with \`${command('gcloud', 'storage', 'cp', `gs://${container}/${key}`, file)}\``;
    case 'azure':
      return `download the file with \`${command('az', 'storage', 'blob', 'download', '--container-name', container, '--name', key, '--file', file)}\``;
    // Other addresses are not repeated, because they may contain a password or a signature.
    default:
      return 'download the file';
  }
}
