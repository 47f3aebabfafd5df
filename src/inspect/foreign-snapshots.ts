/**
 * Explains a store without backups by what it holds instead: the snapshots of another tool, or backups below another
 * prefix. Only names and sizes are used, because foreign objects are never read.
 */
import { posix } from 'node:path';
import { parseKey } from '../format/object-keys.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import { count } from '../util/plural.ts';
import { command, quote } from '../util/quote.ts';
import { abortAfter } from '../util/timeouts.ts';
import { downloadHint } from './remote-file.ts';

/** A bucket may hold millions of unrelated objects. */
const MAX_OBJECTS = 5_000;
const TIMEOUT_MS = 5_000;
/** Not even an empty database can be compressed below this. */
const MIN_SNAPSHOT_BYTES = 200;

const SNAPSHOT_SUFFIX = /\.(?:db|snapshot)(?:\.(?:gz|zst|zip|age|xz|bz2))*$/i;
const SNAPSHOT_WORD = /snapshot|etcd|backup|^on-demand-/i;
const OTHER_SUFFIX = /\.(?:log|txt|md|sh|json|ya?ml|conf|prom|pem|crt|key|part|tmp|sha\d*|sha\d+sum|md5)$/i;

/** @returns a hint, or undefined if the stores hold nothing of the kind or cannot be listed in time */
export async function findForeignSnapshotsHint(stores: readonly Store[], signal: AbortSignal): Promise<string | undefined> {
  const hints = await Promise.all(stores.map(async (store) => hintOf(store, await listForeignObjects(store, signal))));
  return hints.find((hint) => hint !== undefined);
}

async function listForeignObjects(store: Store, signal: AbortSignal): Promise<ObjectInfo[]> {
  const objects: ObjectInfo[] = [];
  try {
    for await (const object of store.list('', { signal: abortAfter(TIMEOUT_MS, signal) })) {
      if (objects.push(object) >= MAX_OBJECTS) break;
    }
  } catch {
    // The objects so far still help, and the caller reports a store that fails.
    signal.throwIfAborted();
  }
  return objects.filter(({ key }) => parseKey(key) === undefined);
}

function hintOf({ kind, location }: Store, objects: readonly ObjectInfo[]): string | undefined {
  const base = location.replace(/\/$/, '');
  const root = objects.map(({ key }) => storeRootOf(`${base}/${key}`)).find((each) => each !== undefined);
  if (root !== undefined) return `there are backups in ${root}: use ${command('--from', root)}`;

  const snapshots = objects.filter(looksLikeSnapshot).sort((a, b) => a.modified.getTime() - b.modified.getTime());
  const newest = snapshots.at(-1);
  if (newest === undefined) {
    const namesObject = kind !== 'local' && SNAPSHOT_SUFFIX.test(base);
    return namesObject ? `${base} was read as the prefix of a store. If it is a snapshot, ${usageOf(kind, base)}` : undefined;
  }
  const found = count(snapshots.length, 'file that looks like a snapshot', 'files that look like snapshots');
  return `${location} has ${found} of another tool, such as ${quote(newest.key)}: ${usageOf(kind, `${base}/${newest.key}`)}`;
}

/** Returns the location of the store, if the address is that of a manifest: `STORE/CLUSTER/MANIFEST`. */
function storeRootOf(address: string): string | undefined {
  const parts = address.split('/');
  const isManifest = parseKey(parts.slice(-2).join('/'))?.type === 'manifest';
  return isManifest ? parts.slice(0, -2).join('/') : undefined;
}

function looksLikeSnapshot({ key, size }: ObjectInfo): boolean {
  const name = posix.basename(key);
  if (size < MIN_SNAPSHOT_BYTES || OTHER_SUFFIX.test(name)) return false;
  return SNAPSHOT_SUFFIX.test(name) || SNAPSHOT_WORD.test(name);
}

function usageOf(kind: Store['kind'], address: string): string {
  const file = kind === 'local' ? address : `./${posix.basename(address)}`;
  const usage = `pass its path to restore or recover, or store it as a backup with \`${command('etcd-warden', 'import', file)}\``;
  return kind === 'local' ? usage : `${downloadHint(address)}. Then ${usage}`;
}
