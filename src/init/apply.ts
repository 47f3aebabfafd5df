/**
 * Carries out a plan of `init`. The configuration is written last, so after a failure the next run starts afresh, with the
 * same or other flags.
 */
import { lstat, rename, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { backUp, type BackupResult } from '../backup/backup.ts';
import { credentialStorePath } from '../config/load/secret.ts';
import type { JobContext } from '../context.ts';
import { changeOwner, type Owner } from '../data-dir/files.ts';
import { makeDirectory } from '../disk/small-file.ts';
import { syncDirectory } from '../disk/directories.ts';
import { asError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { MemberClient } from '../etcd/client/member-client.ts';
import { STEPS } from '../store/connection-test.ts';
import { withStores } from '../store/stores.ts';
import { pushAll } from '../util/values.ts';
import { checkExistingKey, IDENTITY } from './encryption.ts';
import { createFile } from './files.ts';
import { asServiceUser, giveToService, isClosedToRoot, readServiceUser, USER } from './handover.ts';
import type { InitContext, InitPlan } from './plan.ts';
import { requireWorkingStores, withoutState } from './stores.ts';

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
    return (await backUp({ ...request, caller: 'other-command', stores, afterLock }, context)).result;
  });
  return { backup, warnings };
}

// Lays out the state directories as systemd does for `DynamicUser=`. systemd would convert what root has created, but the
// SELinux policy of RHEL lets it neither move such a directory nor change the owner of its files.

const PARENT = '/var/lib';
const NAMES = ['etcd-warden', 'etcd-warden-changes'];

/**
 * @param user the static user of the service, if it has one
 * @returns warnings
 */
async function layOutStateDirectories(user: Owner | undefined): Promise<string[]> {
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

// Replaces the first backup where only the service can write: tests the store as its user, and the snapshot as root.

/** The step `reach` calls access(2), which checks the real user ID: that is still root's. */
const STEPS_AS_USER = ['write', 'read', 'list', 'delete'] as const;

/**
 * @param closedToRoot the directories in which only the service can write
 * @returns warnings
 */
async function testWithoutBackup(plan: InitPlan, closedToRoot: readonly string[], given: JobContext): Promise<string[]> {
  const context = withoutState(given);
  const { config, logger } = context;
  const user = (await readServiceUser())!;
  const warnings: string[] = [];
  for (const store of Object.values(config.stores)) {
    const needsUser = store.type === 'local' && closedToRoot.includes(store.path);
    const steps = needsUser ? STEPS_AS_USER : STEPS;
    const test = (): Promise<string[]> =>
      withStores(config, [store.name], logger, (stores) => requireWorkingStores(stores, context, steps));
    pushAll(warnings, await (needsUser ? asServiceUser(user, test) : test()));
  }
  await testSnapshot(plan, context.signal);
  return [
    ...warnings,
    `root cannot write to ${closedToRoot.join(', ')} for the service, as on an NFS export with root_squash. The user ${USER} can, so the service takes the first backup when it starts`,
    `commands that read the backups need \`sudo -u ${USER}\`. To restore as root, \`export\` a backup as that user first, or use no_root_squash`,
  ];
}

/** Reads the start of a snapshot, which needs etcd's root role. */
async function testSnapshot({ config, draft, view }: InitPlan, signal: AbortSignal): Promise<void> {
  const access = accessOf(config.clusters[draft.cluster]!);
  const voter = view.members.find(({ status, learner }) => status !== undefined && !learner);
  const client = new MemberClient(access, voter?.status?.endpoint ?? access.endpoints[0]!);
  const snapshot = client.snapshot({ signal });
  try {
    await snapshot.next();
  } finally {
    await snapshot.return();
    client.close();
  }
}
