/** Implements `recover`: finds this host's member and the stores, and runs what is decided for them. */
import { clusterIdsOf } from '../../catalog/generations/cluster-ids.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { ERRORS, refused, usageError, WardenError } from '../../errors.ts';
import { joinHostOf } from '../../recover/decide/join.ts';
import type { Command, CommandMode, NothingToDo } from '../../recover/decide/types.ts';
import { finishedRebuildOf, rerunWarnings } from '../../recover/earlier-attempts.ts';
import { gathered, type PlanRequest, planRun } from '../../recover/plan.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { explainAbsentEtcd } from '../../platform/instances/without-etcd.ts';
import { NeedsManualSteps } from '../../platform/manual-steps.ts';
import { findHost, type HostRequest, withHost } from '../../recover/run/host.ts';
import { readWaysFurtherBack } from '../../recover/run/undo.ts';
import { HELPER_VARIABLE } from '../../recover/statefulset/protocol.ts';
import type { CommandResult } from '../command.ts';
import type { RecoverInvocation } from './flags.ts';
import { firstGiven } from '../options.ts';
import { printNote } from '../output/terminal.ts';
import { hasStores, settingsForFile } from '../selection.ts';
import { type Call, healthyResult, namedSourceOf, SOURCE_OPTIONS, stepProgressOf } from './call.ts';
import { type Backups, openContext, withReachableStores } from './context.ts';
import { join } from './join.ts';
import { planRecovery } from './plan.ts';
import { rebuild, requestOf, resume } from './rebuild.ts';
import { nothingBroken, repair } from './repair.ts';
import { undo } from './undo.ts';
import { memberText } from '../../util/names.ts';

const PLAN_HINT = 'the manual steps, add --plan to the same command';

export async function recover(invocation: RecoverInvocation): Promise<CommandResult> {
  const { options, loaded, output } = invocation;
  if (process.env[HELPER_VARIABLE] === '1') return (await import('./statefulset/helper.ts')).serve(invocation);
  refuseMixedModes(invocation);
  refuseMisplacedFlags(invocation);
  if (options.plan === true) return planRecovery(invocation);
  if (options.statefulset !== undefined) return (await import('./statefulset/recover.ts')).recoverStatefulSet(invocation);
  const platform = options.platform?.toLowerCase() ?? settingsForFile(loaded)?.restore.platform ?? 'auto';
  if (options.manifest !== undefined || !['auto', 'kubeadm', 'systemd'].includes(platform))
    return printPlan(invocation, `the platform is ${options.manifest === undefined ? platform : 'a StatefulSet'}`);
  const warn = (message: string): void => printNote(output, message, 'warning');
  return withReachableStores(invocation, warn, (settings, backups) =>
    onHost(invocation, settings, backups).catch((error: unknown) => {
      throw withPlanHint(error, invocation);
    }),
  );
}

function refuseMisplacedFlags({ options }: RecoverInvocation): void {
  const forPods = firstGiven(options, ['context', 'export']);
  if (forPods !== undefined && options.statefulset === undefined) throw usageError(`${forPods} also needs --statefulset`);
  if (options.plan !== true) {
    const forPlans = firstGiven(options, ['initialClusterToken', 'initialAdvertisePeerUrls', 'attempt']);
    if (forPlans !== undefined) throw usageError(`${forPlans} also needs --plan`);
    return;
  }
  if (options.export !== undefined) throw usageError('--export does not work with --plan', 'it only writes a file: omit --plan');
  if (options.undo === true)
    throw usageError(
      '--undo has no manual steps, because it must also withdraw the records of the recovery',
      'to see its steps, use --dry-run instead of --plan',
    );
}

/** The same command keeps the operator's source and flags. */
function withPlanHint(error: unknown, { options }: RecoverInvocation): unknown {
  if (!(error instanceof NeedsManualSteps) || options.undo === true) return error;
  const hint = error.hint === undefined ? `for ${PLAN_HINT}` : `${error.hint}. Or, for ${PLAN_HINT}`;
  return new WardenError(error.code, error.message, { hint, cause: error });
}

function refuseMixedModes(invocation: RecoverInvocation): void {
  const { options, arguments: args } = invocation;
  const [mode, other] = (['join', 'undo'] as const).filter((name) => options[name] !== undefined);
  if (other !== undefined) throw usageError('specify either --join or --undo, not both');
  if (options.join?.trim() === '') throw usageError('--join needs the host on which `etcd-warden recover` runs');
  const misplaced =
    args[0] ?? firstGiven(options, [...SOURCE_OPTIONS, 'survivor', 'salvage', ...(mode === 'join' ? (['lost'] as const) : [])]);
  if (mode !== undefined && misplaced !== undefined)
    throw usageError(`--${mode} does not work with ${misplaced}`, 'only the first host chooses the data');
}

async function onHost(invocation: RecoverInvocation, settings: ClusterConfig, backups: Backups): Promise<CommandResult> {
  const { options, loaded, context } = invocation;
  const { signal } = context;
  const hasFile = loaded.config.file !== undefined;
  const hasDefaultEndpoints = !hasFile && loaded.origins[`clusters.${loaded.selected.cluster ?? 'default'}.endpoints`]?.kind === 'default';
  const request: HostRequest = {
    wanted: {
      name: options.member,
      dataDir: options.dataDir,
      clusterIds: backups.catalog && clusterIdsOf(backups.catalog),
      endpoints: loaded.hasConnection ? settings.endpoints : [],
    },
    mayBuildControlPlane: options.join === undefined && options.platform?.toLowerCase() !== 'systemd',
    settings,
    given: { connection: loaded.hasConnection, endpoints: loaded.hasConnection && !hasDefaultEndpoints, configFile: hasFile },
  };
  const host = await findHost(request, signal);
  if (host.kind === 'unmanaged') return printPlan(invocation, host.reason);
  const opened = { invocation, context: await openContext(invocation, host.cluster, backups), stepProgress: stepProgressOf(invocation) };
  return withHost(host, { dryRun: options.dryRun === true, signal }, async (found) => {
    try {
      return await planAndRun({ ...opened, ...found }, host);
    } catch (error) {
      // A repeated command may no longer fit the new cluster, for example in its --lost.
      const isRejected = error instanceof WardenError && (error.code === 'usage' || error.code === 'refused');
      const rerun = rerunWarnings(finishedRebuildOf(found.journal, found.member), { named: namedSourceOf(invocation) });
      if (isRejected) for (const text of rerun) printNote(invocation.output, text);
      throw withPlanHint(error, invocation);
    }
  });
}

/**
 * Decides what this host needs, and runs it. A repair replaces this member in a cluster that has a quorum. A rebuild
 * starts a new cluster from this host, which the other hosts then join.
 */
async function planAndRun(given: Omit<Call, 'readings'>, host: Pick<PlanRequest, 'instance' | 'controlPlane'>): Promise<CommandResult> {
  const { invocation, context, member, journal } = given;
  const { options } = invocation;
  const asked = modeOf(invocation);
  const rebuildRequest = asked.mode === 'recover' ? requestOf(given, host.controlPlane !== undefined) : undefined;
  const survivors = rebuildRequest?.elsewhere.flatMap(({ memberId }) => memberId ?? []) ?? [];
  const command: Command = { ...asked, named: namedSourceOf(invocation), lost: options.lost ?? [], survivors };
  const request: PlanRequest = { ...host, command, member, journal, rebuild: rebuildRequest, degraded: options.degraded === true };

  const { plan, readings } = await planRun(request, context);
  const call: Call = { ...given, readings };
  if (plan.action === 'undo') return undo(call, plan, command);
  if (plan.action === 'join') return join(call, plan, joinHostOf(command));
  if (plan.action === 'repair') return repair(call, plan);
  if (plan.action === 'none') return nothingToDo(call, plan, command);
  if (plan.action === 'resume' && journal?.mode === 'rebuild') return resume(call, plan, journal, gathered(request, 'rebuild'));
  return rebuild(call, plan, gathered(request, 'rebuild'), command);
}

function modeOf({ options }: RecoverInvocation): CommandMode {
  if (options.undo === true) return { mode: 'undo' };
  return options.join === undefined ? { mode: 'recover' } : { mode: 'join', joinHost: options.join.trim() };
}

async function nothingToDo(call: Call, { why }: NothingToDo, command: Command): Promise<CommandResult> {
  const { member, journal } = call;
  if (why === 'healthy') return nothingBroken(call);
  if (why === 'undone')
    return healthyResult(call, 'nothing to do: the last recovery on this host was already undone', await readWaysFurtherBack(call));
  return healthyResult(call, `nothing to do: ${memberText(member.name)} has already joined cluster ${journal?.successor}`, [
    `for a new recovery, start \`recover\` on ${joinHostOf(command)} first, then run this command again`,
  ]);
}

/** Without backups, the advice to name a store would send the operator looking for an etcd that never existed. */
async function refuseHostWithoutEtcd(invocation: RecoverInvocation, { code }: WardenError): Promise<void> {
  const { loaded, options, context } = invocation;
  const lacksBackups = hasStores(loaded) ? code === 'nothing-found' : code === 'usage';
  const namesData = namedSourceOf(invocation) !== '' || options.manifest !== undefined;
  if (!lacksBackups || namesData || (await listInstances(context.signal)).length > 0) return;
  const absence = await explainAbsentEtcd();
  if (absence !== undefined) throw refused(`there is nothing to recover: ${absence.message}`, absence.hint);
}

/** On other platforms, the refusal comes with the plan. */
async function printPlan(invocation: RecoverInvocation, reason: string): Promise<CommandResult> {
  const { options } = invocation;
  const message = `\`recover\` works on kubeadm, on systemd and with --statefulset, and ${reason}`;
  if (options.join !== undefined || options.undo === true) throw withPlanHint(new NeedsManualSteps(message), invocation);
  const { json, text } = await planRecovery(invocation).catch(async (error: unknown) => {
    if (!(error instanceof WardenError) || error.code === 'interrupted') throw error;
    await refuseHostWithoutEtcd(invocation, error);
    throw refused(`${message}. Its plan cannot be printed: ${error.message}`, error.hint ?? `fix that. For ${PLAN_HINT}`);
  });
  return {
    exitCode: ERRORS.refused.exit,
    json: { action: 'plan', outcome: 'by-hand', reason, restorePlan: json },
    text: [text, '', `NOTHING WAS CHANGED: ${message}. Follow the plan above.`],
  };
}
