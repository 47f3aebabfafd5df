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
import { giveToService, isClosedToRoot } from './handover.ts';
import type { InitContext, InitPlan } from './plan.ts';
import { readServiceUser, USER } from './service-user.ts';
import { layOutStateDirectories } from './state-directories.ts';
import { requireWorkingStores } from './stores.ts';
import { testWithoutBackup } from './without-backup.ts';

export interface InitResult {
  /** Undefined if only the service can write to a store, or nothing had to change. */
  readonly backup: BackupResult | undefined;
  readonly warnings: readonly string[];
}

/** @throws WardenError if a store fails its test, another host has chosen the key meanwhile, or no store has the first backup */
export async function applyInit(plan: InitPlan, acceptCluster: boolean, context: InitContext): Promise<InitResult> {
  const closedToRoot = await prepareDirectories(plan, context.signal);
  const stateWarnings = plan.laysOutState ? await layOutStateDirectories(await readServiceUser()) : [];
  const missing = new Map(plan.files.filter(({ exists }) => !exists).map((file) => [file.path, file]));
  const saveIdentity = async (path: string): Promise<void> => {
    const file = missing.get(path);
    missing.delete(path);
    if (file !== undefined) await createFile(file);
  };
  const { backup, warnings } = await takeFirstBackup(plan, { acceptCluster, closedToRoot, saveIdentity }, context);

  for (const file of missing.values()) {
    if (file.path === plan.draft.path && plan.movesExampleTo !== undefined) await rename(file.path, plan.movesExampleTo);
    await createFile(file);
  }
  return { backup, warnings: [...stateWarnings, ...warnings] };
}

/** @returns the directories in which only the service can write */
export async function prepareDirectories({ createsUser, directories, draft, config }: InitPlan, signal: AbortSignal): Promise<string[]> {
  const closed = createsUser || directories.length > 0 ? await giveToService(directories, draft.cluster, signal) : [];
  for (const store of Object.values(config.stores)) {
    if (store.type === 'local' && !directories.includes(store.path) && (await isClosedToRoot(store.path))) closed.push(store.path);
  }
  return closed;
}

interface FirstBackup {
  readonly acceptCluster: boolean;
  readonly closedToRoot: readonly string[];
  /** No backup may exist before its key is on the disk to stay. */
  readonly saveIdentity: (path: string) => Promise<void>;
}

export async function takeFirstBackup(plan: InitPlan, first: FirstBackup, initContext: InitContext): Promise<InitResult> {
  const { config, draft } = plan;
  const { acceptCluster, closedToRoot } = first;
  const context = { ...initContext, config };
  const identityPath = credentialStorePath(draft.credential(IDENTITY));
  const warnings: string[] = [];

  // Another host may have stored a backup since the plan.
  const settleKey = async (): Promise<void> => {
    const warning = await checkExistingKey(draft, plan.identity, context);
    if (warning !== undefined && !plan.hasWarnedOfKey) warnings.push(warning);
    await first.saveIdentity(identityPath);
  };

  if (closedToRoot.length > 0) {
    pushAll(warnings, await testWithoutBackup(plan, closedToRoot, context));
    if (acceptCluster) warnings.push(`--accept-cluster needs a first backup: run \`sudo -u ${USER} etcd-warden accept-cluster\` instead`);
    await settleKey();
    if (plan.identity === 'generated')
      warnings.push(
        `until the first backup exists, init on another host generates another key: give it --identity-file with a copy of ${identityPath}`,
      );
    return { backup: undefined, warnings };
  }
  const backup = await withStores(config, Object.keys(config.stores), context.logger, async (stores) => {
    pushAll(warnings, await requireWorkingStores(stores, context, STEPS));
    const request = { cluster: draft.cluster, acceptCluster, onNewGeneration: 'refuse', manual: true, needsOwnSnapshot: true } as const;
    // After a recovery, each of several clusters gets a backup. The second must not find the first.
    let settling: Promise<void> | undefined;
    const afterLock = (): Promise<void> => (settling ??= settleKey());
    return (await backUpTo(stores, request, { prune: false, afterLock }, context)).result;
  });
  return { backup, warnings };
}
