/** Says what to do when a directory store denies access. That depends on who runs the command, and on who owns the store. */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { canUseSudo, SUDO_HINT } from '../../util/permission.ts';
import { command } from '../../util/quote.ts';
import { isStandaloneContainer, ROOTLESS_NOTE } from '../../util/container.ts';

export interface Denial {
  /** The file or directory that was denied. */
  readonly path: string;
  readonly uid: number;
  /** The owner of the store. Undefined if the store does not exist, or is in a closed directory. */
  readonly owner: number | undefined;
  readonly canUseSudo: boolean;
  readonly isInContainer?: boolean;
}

/** @param store the root of the store */
export async function readDenial({ syscall, path }: NodeJS.ErrnoException, store: string): Promise<Denial> {
  // A directory that could not be created has no owner, so name its parent.
  const denied = syscall === 'mkdir' && path !== undefined ? dirname(path) : (path ?? store);
  const found = await stat(store).catch(() => undefined);
  return {
    path: denied,
    uid: process.geteuid?.() ?? 0,
    owner: found?.uid,
    canUseSudo: canUseSudo(),
    isInContainer: isStandaloneContainer(),
  };
}

export function deniedHintOf(denial: Denial): string {
  const { path, uid, owner } = denial;
  if (denial.isInContainer === true)
    return `this container runs as UID ${uid}, which may not use ${path}: mount a directory for the store and \`${command('chown', '-R', String(uid))}\` it on the host, or set \`user:\` (--user) to its owner. ${ROOTLESS_NOTE}`;
  const isForeign = owner !== uid;
  if (isForeign && uid === 0) {
    const asOwner = owner === undefined ? 'as the owner of the store' : `with \`sudo -u '#${owner}'\``;
    return `root has no special permissions here, as on an NFS export with root_squash: run the command ${asOwner}, or export it with no_root_squash`;
  }
  if (isForeign && denial.canUseSudo) {
    if (owner === undefined) return `${SUDO_HINT}, or choose a directory that uid ${uid} may use`;
    return `the store belongs to uid ${owner}: ${SUDO_HINT}. Give the store to uid ${uid} only if no service uses it`;
  }
  // One file of another user is enough, so name it.
  return `check the owner of ${path}: the entire store must belong to the user that runs etcd-warden (uid ${uid})`;
}
