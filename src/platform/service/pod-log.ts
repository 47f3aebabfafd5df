/** Reads the log that the kubelet keeps for a static pod. */
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { listNames } from '../instances/files.ts';
import { readPodName } from '../instances/manifest-copies.ts';
import { readManifestFiles } from '../instances/pods.ts';

const LOG_BYTES = 256 * 1024;

export interface PodLog {
  /** When it was last written, in epoch milliseconds. */
  readonly writtenMs: number;
  readonly lines: readonly string[];
}

/**
 * Reads the end of the newest log, such as `/var/log/pods/kube-system_etcd-NODE_UID/etcd/3.log`, which is numbered by
 * start. A changed manifest creates a new pod that counts from 0 again, so only modification times identify it.
 * @param manifest the text of the pod's manifest
 */
export async function readPodLog(manifest: string, root = '/'): Promise<PodLog | undefined> {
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
