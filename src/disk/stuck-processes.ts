/**
 * Tracks abandoned processes that no signal can kill because they are blocked on a disk in uninterruptible sleep. An
 * operation that such a process started, such as deleting a backup, may still complete when the disk responds again. A
 * file in the state directory therefore marks, for every etcd-warden on this host, which stores must not be changed
 * until the process is gone.
 */
import { lutimes, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { statePath } from '../config/state-directory.ts';
import { refused } from '../errors.ts';
import { clusterText } from '../util/names.ts';
import { wait } from '../util/waiting.ts';
import { isAbandoned } from './temporary-files.ts';
import { isRecord, tryParseJson } from '../util/values.ts';
import { withHeldDirectory } from '../util/held-directory.ts';
import { readSmallFile, removeSmallFile, replaceSmallFile } from './small-file.ts';
import { withDiskTimeout } from './disk-timeout.ts';

export interface StuckProcess {
  readonly pid: number;
  /** The job kind, such as `prune`, or `probe` if the process only checks whether the disk responds. The name is part of the stored record. */
  readonly verb: string;
  /** Empty for a job that does not belong to one cluster. */
  readonly cluster: string;
  /** The paths of the local stores on which the process may be blocked. */
  readonly stores: readonly string[];
  /** Milliseconds since the Unix epoch. */
  readonly sinceMs: number;
}

const SCHEMA = 1;
/**
 * A record expires after this time if its process cannot be checked, because it belongs to another container or
 * predates a reboot. The daemon that can see the process touches the file twice a minute.
 */
const FOREIGN_RECORD_TTL_MS = 5 * 60_000;
/** The daemon probes the stores of a stuck process, and knows within this time which disk hangs. */
const PROBE_RESULT_MS = 40_000;
const POLL_INTERVAL_MS = 250;

/**
 * @param name the result of `nameOfProcess`
 * @throws the file system error
 */
export async function recordStuckProcess(stateDir: string, name: string, process: StuckProcess): Promise<void> {
  const text = `${JSON.stringify({ schema: SCHEMA, ...process })}\n`;
  await replaceSmallFile(join(directoryOf(stateDir), name), text, { synced: false });
}

/** Call this when the process has exited. Otherwise the next check removes the record. */
export async function removeStuckProcessRecord(stateDir: string, name: string): Promise<void> {
  await removeSmallFile(join(directoryOf(stateDir), name));
}

/** Returns the stuck processes that still exist, and removes the records of the others. */
export async function readStuckProcesses(stateDir: string, nowMs: number): Promise<readonly StuckProcess[]> {
  const directory = directoryOf(stateDir);
  const found: StuckProcess[] = [];
  const listNames = (): Promise<string[]> => withHeldDirectory(directory, (held) => readdir(held));
  const names = await withDiskTimeout(stateDir, listNames).catch((): string[] => []);
  for (const name of names) {
    const path = join(directory, name);
    const process = decode(await readSmallFile(path).catch(() => ''));
    const seenMs = (await stat(path).catch(() => undefined))?.mtimeMs ?? 0;
    const isSeen = isAbandoned(name, Infinity, 0) === false;
    if (isSeen) await lutimes(path, nowMs / 1000, nowMs / 1000).catch(() => undefined);
    const isGone = isSeen ? false : isAbandoned(name, nowMs - seenMs, FOREIGN_RECORD_TTL_MS);
    if (isGone === true) await removeSmallFile(path).catch(() => undefined);
    else if (isGone === false && process !== undefined) found.push(process);
  }
  return narrowToHungStores(found);
}

/** Once it is known which disk hangs, a process no longer counts as blocked on its other stores. */
export function narrowToHungStores(processes: readonly StuckProcess[]): readonly StuckProcess[] {
  const hung = new Set(processes.flatMap(({ verb, stores }) => (verb === 'probe' ? stores : [])));
  return processes.map((process) => {
    const confirmed = process.stores.filter((path) => hung.has(path));
    return confirmed.length === 0 ? process : { ...process, stores: confirmed };
  });
}

/**
 * If a process has just become stuck on one of several stores, this waits for the daemon to find out on which.
 * @throws WardenError `refused` while a stuck process may still change the store
 */
export async function requireNoStuckProcess(stateDir: string, store: string, signal = new AbortController().signal): Promise<void> {
  const readBlocking = async (): Promise<StuckProcess[]> =>
    (await readStuckProcesses(stateDir, Date.now())).filter(({ stores }) => stores.includes(store));
  const isBeingProbed = ({ stores, sinceMs }: StuckProcess): boolean =>
    stores.length > 1 && Math.abs(Date.now() - sinceMs) < PROBE_RESULT_MS;
  let blocking = await readBlocking();
  while (blocking.length > 0 && blocking.every(isBeingProbed)) {
    await wait(POLL_INTERVAL_MS, signal);
    blocking = await readBlocking();
  }
  const [process] = blocking;
  if (process === undefined) return;
  throw refused(stuckProcessText(store, process), 'make the disk or the file server respond again: the process then exits on its own');
}

export function hungText(store: string, sinceMs: number): string {
  return `the disk of ${store} has not responded since ${new Date(sinceMs).toISOString()}`;
}

export function stuckProcessText(store: string, { pid, verb, cluster, sinceMs }: StuckProcess): string {
  if (verb === 'probe') return hungText(store, sinceMs);
  const job = `${verb}${cluster === '' ? '' : ` of ${clusterText(cluster)}`}`;
  return `${store} must not be changed now: process ${pid} (${job}) has been stuck since ${new Date(sinceMs).toISOString()}, cannot be killed, and may still change backups there`;
}

/** Other etcd-warden versions on this host read the same directory, so its name must not change. */
function directoryOf(stateDir: string): string {
  return statePath(stateDir, 'given-up');
}

function decode(text: string): StuckProcess | undefined {
  const value = tryParseJson(text);
  if (!isRecord(value)) return undefined;
  const { schema, pid, verb, cluster, stores, sinceMs } = value as Partial<StuckProcess> & { readonly schema?: unknown };
  const isKnown = schema === SCHEMA && Array.isArray(stores) && typeof pid === 'number' && typeof sinceMs === 'number';
  return isKnown && typeof verb === 'string' && typeof cluster === 'string' ? { pid, verb, cluster, stores, sinceMs } : undefined;
}
