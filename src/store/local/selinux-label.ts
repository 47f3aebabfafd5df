import { execFile } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { refused } from '../../errors.ts';

const CHCON_TIMEOUT_MS = 60_000;
const SELINUX_MOUNT = '/sys/fs/selinux';

/** Without SELinux, its mount point is empty or missing. */
export async function hasSelinux(mount = SELINUX_MOUNT): Promise<boolean> {
  return (await readdir(mount).catch(() => [])).length > 0;
}

/**
 * Recursively gives a replacement the SELinux label of the original. Otherwise etcd may not be allowed to read it. Does
 * nothing on a kernel without SELinux.
 * @param options.hint the hint for the error
 * @throws WardenError `refused`
 */
export async function copySelinuxLabel(
  reference: string,
  path: string,
  { signal, hint }: { readonly signal: AbortSignal; readonly hint: string },
  { selinux, chcon }: { selinux: string; chcon: string } = { selinux: SELINUX_MOUNT, chcon: 'chcon' },
): Promise<void> {
  if (!(await hasSelinux(selinux))) return;
  const args = ['--recursive', `--reference=${reference}`, path];
  const failure = await new Promise<string | undefined>((resolve) => {
    execFile(chcon, args, { env: { PATH: process.env['PATH'], LANG: 'C' }, timeout: CHCON_TIMEOUT_MS, signal }, (error, _, stderr) =>
      resolve(error === null ? undefined : stderr.trim() || error.message),
    );
  });
  signal.throwIfAborted();
  if (failure === undefined) return;
  throw refused(`cannot give ${path} the SELinux label of ${reference}: ${failure}`, hint);
}
