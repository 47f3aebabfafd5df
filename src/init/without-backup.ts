/** Replaces the first backup where only the service can write: tests the store as its user, and the snapshot as root. */
import type { JobContext } from '../context.ts';
import { accessOf } from '../etcd/client/access.ts';
import { MemberClient } from '../etcd/client/member-client.ts';
import { STEPS } from '../store/connection-test.ts';
import { withStores } from '../store/stores.ts';
import { pushAll } from '../util/arrays.ts';
import type { InitPlan } from './plan.ts';
import { asServiceUser, readServiceUser, USER } from './service-user.ts';
import { requireWorkingStores, withoutState } from './stores.ts';

/** The step `reach` calls access(2), which checks the real user ID: that is still root's. */
const STEPS_AS_USER = ['write', 'read', 'list', 'delete'] as const;

/**
 * @param closedToRoot the directories in which only the service can write
 * @returns warnings
 */
export async function testWithoutBackup(plan: InitPlan, closedToRoot: readonly string[], given: JobContext): Promise<string[]> {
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
