import { resolve } from 'node:path';
import { WardenError, usageError } from '../../../errors.ts';
import { count } from '../../../util/words.ts';
import { defineCommand } from '../../command.ts';

export const definition = defineCommand({
  description:
    "Accepts that a local store is empty. The state directory records which backups a local store contained. If they disappear, and the directory is missing or may be on another file system, the disk is probably not mounted. Backups to this store then fail with `store-missing` instead of filling the disk under the mount point.\nUse this command only if the store is meant to be empty, for example on a new disk. It deletes nothing. If the directory contains backups, the command only clears the warning about other backups under the mount point.\nSTORE is a store name from the configuration, or a path. The command must use the daemon's state directory: the error message shows the full command.",
  examples: [
    ['etcd-warden accept-store /var/backups/etcd', 'after the disk was replaced'],
    ['etcd-warden accept-store local --config /etc/etcd-warden/config.yaml', 'a configured store'],
  ],
  mainFlags: ['config', 'cluster'],
  shows: ['state-dir'],
  hasSideEffects: true,
  async run({ arguments: [name = ''], loaded: { config }, context }) {
    const store = config.stores[name];
    if (store !== undefined && store.type !== 'local')
      throw usageError(`${name} is an object store`, 'only local stores need this command');
    const path = resolve(store?.path ?? name);
    const { isManifest, openStoreState } = await import('../../../store/local/store-state.ts');
    const { acceptStore } = await import('../../../store/local/presence.ts');
    const before = await acceptStore(path, openStoreState(config.stateDir, path), context.signal);
    if (before === undefined)
      throw new WardenError('nothing-found', `the state directory ${config.stateDir} has no record of ${path}`, {
        hint: 'backups to this store already work for this user; if another user takes them, add its --state-dir',
      });
    const { manifests } = before;
    const backups = count(manifests.length, 'earlier backup is', 'earlier backups are');
    const contents = manifests.some(isManifest) ? backups : 'its earlier contents are';
    return {
      json: { path, forgotten: manifests },
      text: `${path} is now allowed to be empty; ${contents} no longer expected`,
    };
  },
});
