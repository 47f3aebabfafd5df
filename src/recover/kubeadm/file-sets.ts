/** Reads the control plane files of this host, and those that were stored with backups, into memory. */
import { readFile, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { readTar } from '../../archive/tar.ts';
import { openFiles } from '../../backup/files/export.ts';
import { READ_LIMITS } from '../../backup/files/read.ts';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { listNames, MAX_FILE_BYTES } from '../../platform/instances/files.ts';
import { readManifestFiles } from '../../platform/instances/pods.ts';
import { manifestPathOf, MANIFESTS } from '../../platform/static-pods.ts';
import type { Store } from '../../store/types.ts';
import { KUBERNETES_DIRECTORY } from './client.ts';
import { describePod } from './manifests.ts';

export interface FileContent {
  readonly content: Buffer;
  readonly mode: number;
}

export interface FileSet {
  /** `this host`, or a backup ID. */
  readonly name: string;
  /** By absolute path. A symlink has the content of its target. */
  readonly files: ReadonlyMap<string, FileContent>;
  /** Why the set is empty. */
  readonly failure?: string;
}

/** Reads a set when it is first needed. */
export type LazyFileSet = () => Promise<FileSet>;

export const THIS_HOST = 'this host';
/** kubeadm keeps copies of etcd's data and of old manifests here. */
export const KUBEADM_TMP = `${KUBERNETES_DIRECTORY}/tmp`;
/** These files rarely change, so more backups would only delay the refusal. */
const MAX_STORED_SETS = 12;
const MAX_DEPTH = 4;

/** @param paths files or directories besides kubeadm's own */
export async function readHostFiles(paths: readonly string[], root: string): Promise<FileSet> {
  const files = new Map<string, FileContent>();
  const visit = async (path: string, depth: number): Promise<void> => {
    const stats = await stat(join(root, path)).catch(() => undefined);
    if (stats?.isFile() === true && stats.size <= MAX_FILE_BYTES)
      files.set(path, { content: await readFile(join(root, path)), mode: stats.mode & 0o777 });
    else if (stats?.isDirectory() === true && depth < MAX_DEPTH && path !== KUBEADM_TMP)
      for (const name of await listNames(join(root, path))) await visit(join(path, name), depth + 1);
  };
  for (const path of [KUBERNETES_DIRECTORY, ...paths]) await visit(path, 0);
  for (const { manifest, text } of await readManifestFiles(root))
    if (text !== undefined) files.set(join(MANIFESTS, basename(manifest)), { content: Buffer.from(text), mode: 0o600 });
  return { name: THIS_HOST, files };
}

/**
 * Orders the backups that have files by their distance from the recovered data. The newest is always included, because
 * the files may have been configured completely only later.
 */
export function storedFileSets(
  backups: readonly Backup[],
  dataTimeMs: number,
  { stores, identities }: { readonly stores: readonly Store[]; readonly identities: readonly string[] | undefined },
  context: JobContext,
): LazyFileSet[] {
  const withFiles = backups.filter(({ manifest }) => manifest.files !== undefined).toSorted((a, b) => b.timeMs - a.timeMs);
  const nearest = withFiles.toSorted((a, b) => Math.abs(a.timeMs - dataTimeMs) - Math.abs(b.timeMs - dataTimeMs));
  const read = async (backup: Backup): Promise<FileSet> => {
    try {
      return await readArchive(backup.id, (await openFiles(backup, stores, identities, context)).stream());
    } catch (error) {
      context.signal.throwIfAborted();
      return { name: backup.id, files: new Map(), failure: asError(error).message };
    }
  };
  return [...new Set([...nearest.slice(0, MAX_STORED_SETS), ...withFiles.slice(0, 1)])].map((backup) => {
    let set: Promise<FileSet> | undefined;
    return () => (set ??= read(backup));
  });
}

export async function readArchive(name: string, tar: AsyncIterable<Buffer>): Promise<FileSet> {
  const files = new Map<string, FileContent>();
  const links: [path: string, target: string][] = [];
  for await (const entry of readTar(tar, READ_LIMITS.bytes)) {
    const path = resolve('/', entry.name);
    if (entry.type === 'file' && entry.content.length <= MAX_FILE_BYTES)
      files.set(path, { content: Buffer.from(entry.content), mode: entry.mode & 0o777 });
    else if (entry.target !== undefined) links.push([path, resolve(dirname(path), entry.target)]);
  }
  // A link within a linked directory is stored under its real path, which is usually the longer one.
  for (const [link, target] of links.toSorted(([a], [b]) => b.length - a.length))
    for (const [path, file] of Array.from(files))
      if (`${path}/`.startsWith(`${target}/`) && files.size < READ_LIMITS.entries) files.set(link + path.slice(target.length), file);
  return { name, files };
}

export function textIn({ files }: FileSet, path: string): string | undefined {
  return files.get(path)?.content.toString();
}

/** Returns a file that kubeadm always writes. */
export function generatedText(generated: FileSet, path: string): string {
  const text = textIn(generated, path);
  if (text === undefined) throw new TypeError(`kubeadm has not generated ${path}`);
  return text;
}

/** The description is empty if the set lacks that manifest. */
export function describeApiServer(set: FileSet): ReturnType<typeof describePod> {
  return describePod(textIn(set, manifestPathOf('kube-apiserver')) ?? '');
}
