import { execFile } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { WardenError } from '../../errors.ts';

const CHCON_TIMEOUT_MS = 60_000;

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
  { selinux, chcon }: { selinux: string; chcon: string } = { selinux: '/sys/fs/selinux', chcon: 'chcon' },
): Promise<void> {
  // Without SELinux this is an empty mount point, or missing.
  if ((await readdir(selinux).catch(() => [])).length === 0) return;
  const args = ['--recursive', `--reference=${reference}`, path];
  const failure = await new Promise<string | undefined>((resolve) => {
    execFile(chcon, args, { env: { PATH: process.env['PATH'], LANG: 'C' }, timeout: CHCON_TIMEOUT_MS, signal }, (error, _, stderr) =>
      resolve(error === null ? undefined : stderr.trim() || error.message),
    );
  });
  signal.throwIfAborted();
  if (failure === undefined) return;
  throw new WardenError('refused', `cannot give ${path} the SELinux label of ${reference}: ${failure}`, { hint });
}
