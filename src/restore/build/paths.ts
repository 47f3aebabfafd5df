/** Names the staging directory of a plan, which holds copies of the data on each host. */
import { randomBytes } from 'node:crypto';

/** Unlike /tmp, it is disk-backed on every system. */
export const STAGING_PARENT = '/var/tmp';
export const STAGING_PREFIX = 'etcd-warden-restore-';

/** Every user can write to the parent. With a fixed name, any of them could create the directory first. */
export function newStagingDir(): string {
  return `${STAGING_PARENT}/${STAGING_PREFIX}${randomBytes(6).toString('hex')}`;
}
