/** Recognizes the dangling link with which `recover` keeps the etcd of a pod stopped. */
import { readlink } from 'node:fs/promises';
import { join } from 'node:path';

/** `ls -l` shows it. */
export const HOLD_TARGET = 'held-by-etcd-warden-recover/member';

export function databaseOf({ dataDir }: { readonly dataDir: string }): string {
  return join(dataDir, 'member/snap/db');
}

export async function isHoldLink(path: string): Promise<boolean> {
  return (await readlink(path).catch(() => undefined)) === HOLD_TARGET;
}
