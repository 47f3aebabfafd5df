/**
 * Tracks abandoned processes that no signal can kill because they are blocked on a disk in uninterruptible sleep. An
 * operation that such a process started, such as deleting a backup, may still complete when the disk responds again. A
 * file in the state directory therefore marks, for every etcd-warden on this host, which stores must not be changed
 * until the process is gone.
 */
import { readdir, readFile, rm, stat, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { WardenError } from '../../errors.ts';
import { isLeftBehind } from '../temporary.ts';
import { replaceSmallFile } from './small-file.ts';
import { fromDisk } from './wait.ts';

export interface GivenUp {
  readonly pid: number;
  /** The job kind, such as `prune`, or `probe` if the process only checks whether the disk responds. */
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
const ELSEWHERE_MS = 5 * 60_000;

/**
 * @param name the result of `nameOfProcess`
 * @throws the file system error
 */
export async function noteGivenUp(stateDir: string, name: string, process: GivenUp): Promise<void> {
  const text = `${JSON.stringify({ schema: SCHEMA, ...process })}\n`;
  await replaceSmallFile(join(folderOf(stateDir), name), text, { synced: false });
}

/** Call this when the process has exited. Otherwise the next check removes the record. */
export async function forgetGivenUp(stateDir: string, name: string): Promise<void> {
  await rm(join(folderOf(stateDir), name), { force: true });
}

/** Returns the stuck processes that still exist, and removes the records of the others. */
export async function processesGivenUp(stateDir: string, nowMs: number): Promise<readonly GivenUp[]> {
  const folder = folderOf(stateDir);
  const found: GivenUp[] = [];
  for (const name of await fromDisk(stateDir, () => readdir(folder)).catch((): string[] => [])) {
    const path = join(folder, name);
    const process = decode(await readFile(path, 'utf8').catch(() => ''));
    const seenMs = (await stat(path).catch(() => undefined))?.mtimeMs ?? 0;
    const isSeen = isLeftBehind(name, Infinity, 0) === false;
    if (isSeen) await utimes(path, nowMs / 1000, nowMs / 1000).catch(() => undefined);
    const isGone = isSeen ? false : isLeftBehind(name, nowMs - seenMs, ELSEWHERE_MS);
    if (isGone === true) await rm(path, { force: true }).catch(() => undefined);
    else if (isGone === false && process !== undefined) found.push(process);
  }
  return withSureStores(found);
}

/** Once it is known which disk hangs, a process no longer counts as blocked on its other stores. */
export function withSureStores(processes: readonly GivenUp[]): readonly GivenUp[] {
  const hung = new Set(processes.flatMap(({ verb, stores }) => (verb === 'probe' ? stores : [])));
  return processes.map((process) => {
    const sure = process.stores.filter((path) => hung.has(path));
    return sure.length === 0 ? process : { ...process, stores: sure };
  });
}

/** @throws WardenError `refused` while a stuck process may still change the store */
export async function requireNoneGivenUp(stateDir: string, store: string): Promise<void> {
  const process = (await processesGivenUp(stateDir, Date.now())).find(({ stores }) => stores.includes(store));
  if (process === undefined) return;
  throw new WardenError('refused', givenUpText(store, process), {
    hint: 'make the disk or the file server respond again: the process then exits on its own',
  });
}

export function hungText(store: string, sinceMs: number): string {
  return `the disk of ${store} has not responded since ${new Date(sinceMs).toISOString()}`;
}

export function givenUpText(store: string, { pid, verb, cluster, sinceMs }: GivenUp): string {
  if (verb === 'probe') return hungText(store, sinceMs);
  const work = `${verb}${cluster === '' ? '' : ` of ${cluster}`}`;
  return `${store} must not be changed now: process ${pid} (${work}) has been stuck since ${new Date(sinceMs).toISOString()}, cannot be killed, and may still change backups there`;
}

function folderOf(stateDir: string): string {
  return join(stateDir, 'given-up');
}

function decode(text: string): GivenUp | undefined {
  try {
    const value = JSON.parse(text) as Partial<GivenUp> & { readonly schema?: unknown };
    const { schema, pid, verb, cluster, stores, sinceMs } = value;
    const isKnown = schema === SCHEMA && Array.isArray(stores) && typeof pid === 'number' && typeof sinceMs === 'number';
    return isKnown && typeof verb === 'string' && typeof cluster === 'string' ? { pid, verb, cluster, stores, sinceMs } : undefined;
  } catch {
    return undefined;
  }
}
