/** Reads the log of an etcd from its own file, or from the one that the kubelet keeps for a static pod. */
import { createReadStream } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { lastRunOf } from '../../etcd/log/diagnosis.ts';
import { hasKnownCause } from '../../etcd/log/exits.ts';
import { listNames } from '../instances/files.ts';
import { readManifestFiles, readPodName } from '../instances/pods.ts';
import type { Definition } from '../instances/types.ts';

const TAIL_BYTES = 256 * 1024;
const DISK_TIMEOUT_MS = 2_000;
/** The time of a file comes from a coarser clock than ours. */
const FILE_CLOCK_LAG_MS = 20;

export interface MemberLog {
  /** The oldest first. */
  readonly lines: readonly string[];
  /** Set if etcd logs to files, and none of them could be read. */
  readonly isUnread: boolean;
}

/** Returns the files in `log-outputs`, and those to which a unit sends the output of etcd. Pure. */
export function logFilesOf({ next, files = [] }: Pick<Definition, 'next' | 'files'>): string[] {
  const unitText = files.flatMap((file) => (file.kind === 'unit' || file.kind === 'drop-in' ? file.text : [])).join('\n');
  const redirected = ['StandardError', 'StandardOutput'].flatMap((directive) => {
    // `systemctl show` omits the path. The last assignment counts.
    const [, target = ''] = Array.from(unitText.matchAll(new RegExp(`^\\s*${directive}\\s*=(.*)$`, 'gm'))).at(-1) ?? [];
    return /^(?:file|append|truncate):(\/.*)$/.exec(target.trim())?.[1] ?? [];
  });
  return [...new Set([...(next?.logFiles ?? []), ...redirected])];
}

/**
 * Chooses the log that explains the last start. The service manager sees what happens before etcd opens its file, and
 * how the process ends, so its log counts if it shows a known cause.
 * @param ofService the journal of the unit, or the log of the container
 * @param sinceMs a file that is older says nothing
 */
export async function withLogFiles(
  ofService: readonly string[],
  files: readonly string[],
  signal: AbortSignal,
  sinceMs = 0,
): Promise<MemberLog> {
  const unchanged = { lines: ofService, isUnread: false };
  const serviceExit = files.length === 0 ? undefined : lastRunOf(ofService).exit;
  const hasFailed = serviceExit !== undefined && serviceExit.followedBy !== 'success';
  if (files.length === 0 || (hasFailed && hasKnownCause(serviceExit))) return unchanged;
  const tails = (await Promise.all(files.map((path) => readTail(path, signal)))).filter((tail) => tail !== undefined);
  if (tails.length === 0) return { ...unchanged, isUnread: true };
  const recent = tails.filter(({ writtenMs }) => writtenMs >= sinceMs - FILE_CLOCK_LAG_MS).toSorted((a, b) => b.writtenMs - a.writtenMs);
  const endsWithError = recent.find(({ lines }) => lastRunOf(lines).exit?.followedBy === 'nothing');
  // A kill or a panic leaves no line in the file.
  if (endsWithError === undefined && hasFailed) return unchanged;
  return { ...unchanged, lines: (endsWithError ?? recent[0])?.lines ?? ofService };
}

/** @returns undefined for a file that is missing, unreadable, or on a disk that hangs */
async function readTail(path: string, signal: AbortSignal): Promise<LogTail | undefined> {
  async function read(): Promise<LogTail | undefined> {
    const stats = await stat(path);
    // Opening a FIFO would wait for a writer.
    if (!stats.isFile()) return undefined;
    const tail = await text(createReadStream(path, { start: Math.max(stats.size - TAIL_BYTES, 0), end: stats.size }));
    return { writtenMs: stats.mtimeMs, lines: tail.split('\n').filter(Boolean) };
  }
  const tail = await withDiskTimeout(path, read, { signal, timeoutMs: DISK_TIMEOUT_MS }).catch(() => undefined);
  signal.throwIfAborted();
  return tail;
}

const LOG_BYTES = 256 * 1024;

export interface LogTail {
  /** When it was last written, in epoch milliseconds. */
  readonly writtenMs: number;
  readonly lines: readonly string[];
}

/**
 * Reads the end of the newest log, such as `/var/log/pods/kube-system_etcd-NODE_UID/etcd/3.log`, which is numbered by
 * start. A changed manifest creates a new pod that counts from 0 again, so only modification times identify it.
 * @param manifest the text of the pod's manifest
 */
export async function readPodLog(manifest: string, root = '/'): Promise<LogTail | undefined> {
  const own = await prefixOf(manifest);
  const prefixes = await Promise.all((await readManifestFiles(root)).map(({ text = '' }) => prefixOf(text)));
  // The prefix of `etcd` also matches the pod `etcd-events`.
  const longer = prefixes.filter((prefix) => prefix.length > own.length);
  const directory = join(root, 'var/log/pods');
  const pods = (await listNames(directory)).filter((name) => name.startsWith(own) && !longer.some((prefix) => name.startsWith(prefix)));
  const inside = async (parents: readonly string[]): Promise<string[]> =>
    (await Promise.all(parents.map(async (parent) => (await listNames(parent)).map((name) => join(parent, name))))).flat();
  const paths = (await inside(await inside(pods.map((pod) => join(directory, pod))))).filter((path) => path.endsWith('.log'));
  // The kubelet may remove a file at any time.
  const files = await Promise.all(
    paths.map(async (path) => ({ path, writtenMs: (await stat(path).catch(() => undefined))?.mtimeMs ?? 0 })),
  );
  const [newest] = files.toSorted((a, b) => b.writtenMs - a.writtenMs);
  const text = newest && (await readFile(newest.path, 'utf8').catch(() => undefined));
  return text === undefined ? undefined : { writtenMs: newest!.writtenMs, lines: text.slice(-LOG_BYTES).split('\n').filter(Boolean) };
}

async function prefixOf(manifest: string): Promise<string> {
  const { namespace, name } = await readPodName(manifest);
  return `${namespace}_${name}-`;
}
