/** Writes a file outside the stores so that it has either its old or its new content, whenever the process ends. */
import { randomBytes } from 'node:crypto';
import { chmod, link, lstat, mkdir, open, rename, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { syncDirectory } from './directories.ts';

export interface AtomicOptions {
  /** If false, the file may be empty or old after a power loss. */
  readonly synced?: boolean;
  /** Fail with EEXIST instead of replacing a file. */
  readonly exclusive?: boolean;
}

/** @param write creates a file or a symlink at the path that it gets */
export async function writeAtomically(
  path: string,
  write: (temporary: string) => Promise<unknown>,
  { synced = true, exclusive = false }: AtomicOptions = {},
): Promise<void> {
  // The name is hidden, because the kubelet would run any other file among its manifests.
  const temporary = join(dirname(path), `.${basename(path)}.${randomBytes(6).toString('hex')}.next`);
  try {
    await write(temporary);
    if (synced && (await lstat(temporary)).isFile()) {
      const file = await open(temporary);
      try {
        await file.sync();
      } finally {
        await file.close();
      }
    }
    await (exclusive ? link : rename)(temporary, path);
  } finally {
    await rm(temporary, { force: true }).catch(() => undefined); // The first error tells more.
  }
  if (synced) await syncDirectory(dirname(path));
}

/** Creates a file whose mode does not depend on the umask. */
export async function writeWithMode(path: string, content: string | Uint8Array, mode: number): Promise<void> {
  await writeFile(path, content, { flag: 'wx', mode });
  // Some file systems have no modes, and a private file needs no correction.
  if (mode !== 0o600) await chmod(path, mode);
}

/** Creates a directory that survives a power loss. Every user may enter the parents that it creates, whatever the umask. */
export async function makeDirectory(path: string, mode = 0o755): Promise<void> {
  if ((await lstat(path).catch(() => undefined)) !== undefined) return;
  await makeDirectory(dirname(path));
  await mkdir(path, { mode, recursive: true });
  await chmod(path, mode);
  await syncDirectory(dirname(path));
}
