/** Finds values that are valid, but are not what their author meant. */
import { DAY_MS } from '../../util/units.ts';
import { misreadingOf, misreadWarningOf, showMisread } from '../formats/misread-path.ts';
import { STORE_ADDRESSES } from '../formats/store-address.ts';
import type { LoadContext } from './context.ts';
import { describeOrigin } from './problems.ts';
import type { Entry } from './schema.ts';

// Finds stores and directories that are valid, but would not be what the user meant. A directory that exists is always meant.

const FILE_EXTENSION = /[^/]\.(?:db|snap|snapshot|bak|gz|tgz|tar|zip|zst|xz|bz2|age)$/i;

/** A warning that applies only if the store is still empty, which takes a request to find out. */
export interface NewStoreWarning {
  readonly store: string;
  readonly message: string;
}

/** @param written the names of the stores that the command creates if they are missing */
export function checkStoreSlips(loading: LoadContext, written: readonly string[]): NewStoreWarning[] {
  const ofBuckets: NewStoreWarning[] = [];
  for (const entry of loading.entries) {
    const store = written.find((name) => entry.path === `stores.${name}.path` || entry.path === `stores.${name}.prefix`);
    if (entry.option.format === 'folder') checkMisreading(loading, entry, store !== undefined);
    if (store === undefined || entry.origin.kind === 'file') continue;
    const message = findChangingName(loading, entry);
    if (message === undefined) continue;
    if (entry.option.path === 'path') loading.warnings.push(message);
    else ofBuckets.push({ store, message });
  }
  return ofBuckets;
}

function checkMisreading({ files, problems, warnings }: LoadContext, { path, given, value, origin }: Entry, isWritten: boolean): void {
  if (typeof given !== 'string' || typeof value !== 'string') return;
  const misreading = misreadingOf(given);
  if (misreading === undefined || files.stat(value) !== undefined) return;
  if (!isWritten) {
    warnings.push(`${describeOrigin(origin)}: ${misreadWarningOf(given, value, misreading)}`);
    return;
  }
  problems.push({
    path: origin.kind === 'file' ? path : '',
    origin,
    value: showMisread(given),
    expected: STORE_ADDRESSES,
    suggestion: `that looks like ${misreading.looksLike}; ${misreading.storeAdvice} (for a local directory of this name, put ./ before it)`,
  });
}

/** A cron line for `etcdctl snapshot save` names a new file each time. */
function findChangingName({ prunes, files, now }: LoadContext, { option, value, origin }: Entry): string | undefined {
  if (typeof value !== 'string') return undefined;
  const isFileName = FILE_EXTENSION.test(value);
  const isDated = prunes && hasCurrentDate(value, now);
  if (!isFileName && !isDated) return undefined;
  const isDirectory = option.path === 'path';
  if (isDirectory && files.stat(value) !== undefined) return undefined;
  const kind = isDirectory ? 'directory' : 'prefix';
  return `${describeOrigin(origin)}: ${showMisread(value)} ${isFileName ? 'looks like a file name' : "contains today's date"}, but a store is a ${kind} for many backups. Each new name makes a new store, so nothing is pruned: give the same ${kind} every time`;
}

/** The local date may be a day before or after that of UTC. */
function hasCurrentDate(text: string, now: Date): boolean {
  const digitsOf = (date: string): string => date.replaceAll(/[-_./]/g, '');
  const dates = [-DAY_MS, 0, DAY_MS].map((offset) => new Date(now.getTime() + offset).toISOString().slice(0, 10));
  return dates.some((date) => digitsOf(text).includes(digitsOf(date)));
}

// Finds two stores in one value, such as `--to /srv/etcd,s3://bucket`. That is a valid path, but rarely meant.

/** A separator before a path or a URL. The value is normalized, so `s3://` has become `s3:/`. */
const BEFORE_ADDRESS = /[,;\s]+(?:\.{0,2}\/|~\/|[a-z][a-z\d]*:\/)/i;
/** A comma before a bare name, as in `disk,offsite`. */
const BEFORE_NAME = /,\s*[\w.-]*$/;

export function joinedStoresWarningsOf(entries: readonly Entry[]): string[] {
  return entries.flatMap(({ option, path, value, origin }) => {
    const isLocation = path.startsWith('stores.') && ['path', 'prefix'].includes(option.path);
    if (!isLocation || typeof value !== 'string') return [];
    const looksLikeList = BEFORE_ADDRESS.test(value) || BEFORE_NAME.test(value);
    if (!looksLikeList) return [];

    // The query of a URL may be a SAS token.
    const shown = JSON.stringify(value.replace(/\?.*/s, ''));
    const kind = option.path === 'path' ? 'directory' : 'prefix';
    const flag = origin.kind === 'flag' ? origin.name : 'to';
    const advice = origin.kind === 'file' ? 'give each store its own entry under `stores`' : `give each store its own --${flag}`;
    return [`${shown} is used as one ${kind}, not as a list of stores: ${advice}`];
  });
}
