/**
 * Carries out a plan of `init`. The configuration is written last, so after a failure the next run starts afresh, with
 * the same or other flags.
 */
import { rename } from 'node:fs/promises';
import type { BackupResult } from '../backup/backup.ts';
import { backUpTo } from '../backup/without-daemon.ts';
import { credentialStorePath } from '../config/load/secret.ts';
import { STEPS } from '../store/connection-test.ts';
import { withStores } from '../store/stores.ts';
import { pushAll } from '../util/arrays.ts';
import { IDENTITY } from './encryption.ts';
import { checkExistingKey } from './existing-key.ts';
import { createFile } from './files.ts';
import { giveToService } from './handover.ts';
import type { InitContext, InitPlan } from './plan.ts';
import { readServiceUser, USER } from './service-user.ts';
import { layOutStateDirectories } from './state-directories.ts';
import { requireWorkingStores } from './stores.ts';
import { testWithoutBackup } from './without-backup.ts';

const UNSHARED_KEY = `until the first backup exists, init on another host generates another key: give it --identity-file with a copy of ${credentialStorePath(IDENTITY)}`;

export interface InitResult {
  /** Undefined if only the service can write to a store. */
  readonly backup: BackupResult | undefined;
  readonly warnings: readonly string[];
}

/** @throws WardenError if a store fails its test, another host has chosen the key meanwhile, or no store has the first backup */
export async function applyInit(plan: InitPlan, acceptCluster: boolean, initContext: InitContext): Promise<InitResult> {
  const { config, draft } = plan;
  const context = { ...initContext, config };
  const missing = plan.files.filter(({ exists }) => !exists);
  const identity = missing.find(({ path }) => path === credentialStorePath(IDENTITY));
  const warnings: string[] = [];
  const needsUser = plan.createsUser || plan.directories.length > 0;
  const closedToRoot = needsUser ? await giveToService(plan.directories, draft.cluster, context.signal) : [];
  if (plan.laysOutState) pushAll(warnings, await layOutStateDirectories(await readServiceUser()));

  // Another host may have stored a backup since the plan. No backup may exist before its key is on the disk.
  const settleKey = async (): Promise<void> => {
    const warning = await checkExistingKey(draft, plan.identity, context);
    if (warning !== undefined && !plan.hasWarnedOfKey) warnings.push(warning);
    if (identity !== undefined) await createFile(identity);
  };

  let backup: BackupResult | undefined;
  if (closedToRoot.length > 0) {
    pushAll(warnings, await testWithoutBackup(plan, closedToRoot, context));
    if (acceptCluster) warnings.push(`--accept-cluster needs a first backup: run \`sudo -u ${USER} etcd-warden accept-cluster\` instead`);
    await settleKey();
    if (plan.identity === 'generated') warnings.push(UNSHARED_KEY);
  } else {
    backup = await withStores(config, Object.keys(config.stores), context.logger, async (stores) => {
      pushAll(warnings, await requireWorkingStores(stores, context, STEPS));
      const request = { cluster: draft.cluster, acceptCluster, onNewGeneration: 'refuse', manual: true, needsOwnSnapshot: true } as const;
      // After a recovery, each of several clusters gets a backup. The second must not find the first.
      let settling: Promise<void> | undefined;
      const afterLock = (): Promise<void> => (settling ??= settleKey());
      return (await backUpTo(stores, request, { prune: false, afterLock }, context)).result;
    });
  }

  for (const file of missing) {
    if (file.path === draft.path && plan.movesExampleTo !== undefined) await rename(file.path, plan.movesExampleTo);
    if (file !== identity) await createFile(file);
  }
  return { backup, warnings };
}
