/**
 * Lays out the state directories as systemd does for `DynamicUser=`. systemd would convert what root has created, but the
 * SELinux policy of RHEL lets it neither move such a directory nor change the owner of its files.
 */
import { lstat, rename, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { asError } from '../errors.ts';
import { changeOwner, type Owner } from '../data-dir/files.ts';
import { makeDirectory } from '../disk/atomic-write.ts';
import { syncDirectory } from '../disk/directories.ts';

const PARENT = '/var/lib';
const NAMES = ['etcd-warden', 'etcd-warden-changes'];

/**
 * @param user the static user of the service, if it has one
 * @returns warnings
 */
export async function layOutStateDirectories(user: Owner | undefined): Promise<string[]> {
  const warnings: string[] = [];
  for (const name of NAMES) {
    try {
      await layOut(name, user);
    } catch (error) {
      warnings.push(`the service may not start until ${join(PARENT, name)} is a link to private/${name}: ${asError(error).message}`);
    }
  }
  return warnings;
}

async function layOut(name: string, user: Owner | undefined): Promise<void> {
  // systemd accepts only this relative link.
  const target = join('private', name);
  const link = join(PARENT, name);
  const directory = join(PARENT, target);
  const found = await lstat(link).catch(() => undefined);
  // This directory belongs to a service whose drop-in turns DynamicUser= off.
  if (found?.isDirectory() === true && found.uid !== 0) return;

  if (found?.isSymbolicLink() !== true) {
    await makeDirectory(dirname(directory), 0o700);
    if (found === undefined) await makeDirectory(directory, 0o700);
    else await rename(link, directory);
    await symlink(target, link);
    await syncDirectory(PARENT);
  }
  const { uid } = await lstat(directory);
  if (user !== undefined && uid === 0) await changeOwner(directory, user, undefined);
}
