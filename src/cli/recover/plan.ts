/** Implements `recover --plan`: prints the manual steps for any platform, and changes nothing. */
import { findJoinSteps } from '../../recover/manual-join.ts';
import { clusterOf } from '../../store/stores.ts';
import type { CommandResult } from '../command.ts';
import { chosenCluster } from '../selection.ts';
import { readStatefulSetIfPlanned, type RestoreCall, withRestoreCall } from '../restore/call.ts';
import type { RestoreInvocation } from '../restore/flags.ts';
import { printPlan } from '../restore/plan.ts';
import { namedSourceOf } from './call.ts';
import type { RecoverInvocation } from './flags.ts';
import { stepsResult } from './manual-steps.ts';
import { planNewestData } from './newest-plan.ts';

export async function planRecovery(invocation: RecoverInvocation): Promise<CommandResult> {
  const { options } = invocation;
  if (options.statefulset !== undefined) {
    const { planStatefulSet } = await import('./statefulset/plan.ts');
    return planStatefulSet(invocation, (pods) => planData(invocation, pods));
  }
  if (options.join !== undefined) return planJoin(invocation, options.join.trim());
  return planData(invocation, await readStatefulSetIfPlanned(asRestorePlan(invocation)));
}

function planData(invocation: RecoverInvocation, pods: RestoreCall['pods']): Promise<CommandResult> {
  const restore = asRestorePlan(invocation);
  // A plan for pods covers all of them.
  const options = pods === undefined ? restore.options : { ...restore.options, member: undefined };
  const mayRestoreOne = options.initialCluster === undefined && options.initialAdvertisePeerUrls === undefined;
  // Without a list of members, --member names the one to restore.
  if (namedSourceOf(invocation) !== '')
    return withRestoreCall({ invocation: { ...restore, options }, pods }, (call, given) => printPlan({ ...call, mayRestoreOne }, given));
  const newest = { ...restore, options: { ...options, latest: true, salvage: undefined } };
  return withRestoreCall({ invocation: newest, pods, areStoresOptional: true }, (call, given) =>
    planNewestData(invocation, { ...call, mayRestoreOne }, given),
  );
}

/** In `recover`, --timeout is the wait for other hosts, and --etcd needs no --from-data-dir. */
function asRestorePlan(invocation: RecoverInvocation): RestoreInvocation {
  const { member, etcd, fromDataDir } = invocation.options;
  const options = {
    ...invocation.options,
    plan: true,
    timeout: undefined,
    member: member === undefined ? undefined : [member],
    etcd: fromDataDir === undefined ? undefined : etcd,
  };
  return { ...invocation, options };
}

async function planJoin(invocation: RecoverInvocation, host: string): Promise<CommandResult> {
  const { options, loaded, context } = invocation;
  const wanted = { name: options.member, dataDir: options.dataDir, walDir: options.walDir };
  const steps = await findJoinSteps({ ...wanted, host, settings: clusterOf(loaded.config, chosenCluster(loaded)) }, context.signal);
  return stepsResult(`These steps join this host to the cluster that is recovered on ${host}.`, steps);
}
