import { readdir } from 'node:fs/promises';
import { refused } from '../errors.ts';
import { runBinary } from '../util/run-binary.ts';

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
  const env = { PATH: process.env['PATH'], LANG: 'C' };
  const { stderr, error } = await runBinary(chcon, args, { env, timeoutMs: CHCON_TIMEOUT_MS, signal });
  if (error === undefined) return;
  throw refused(`cannot give ${path} the SELinux label of ${reference}: ${stderr.trim() || error.message}`, hint);
}
