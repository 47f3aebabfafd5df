/** Implements `recover --plan`: prints the manual steps for any platform, and changes nothing. */
import { WardenError } from '../../errors.ts';
import { viaKubectlExec } from '../../platform/statefulset/hosts.ts';
import { findJoinSteps } from '../../recover/manual-join.ts';
import { chooseNewestData, withUncomparedPeers } from '../../restore/candidates/choose.ts';
import type { DataSource, DiskLocation, RankedSources } from '../../restore/candidates/types.ts';
import type { RestoreOptions } from '../../restore/prepare/prepare.ts';
import { clusterOf } from '../../store/stores.ts';
import type { CommandResult } from '../command.ts';
import { readStatefulSetIfPlanned, type RestoreCall, withRestoreCall } from '../restore/call.ts';
import { candidatesJson, candidatesText, planBackupFirst, planOnOtherHost, type ReportedSources } from '../restore/candidates-report.ts';
import { commandBuilderFor, otherHostFlags, ownFlags } from '../restore/commands.ts';
import type { RestoreInvocation } from '../restore/flags.ts';
import { makePlan, memberDataOf, type PlanCall, planResult, printPlan, remoteDataJson, replanCommand } from '../restore/plan.ts';
import { etcdFor, lossPolicyOf, salvageOf, searchOptionsOf } from '../restore/options.ts';
import { chosenCluster, hasStores } from '../selection.ts';
import { namedSourceOf, stepsResult } from './call.ts';
import { RECOVER_FLAGS, type RecoverInvocation } from './flags.ts';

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

// Implements `recover --plan` without a source: plans the newest data.

/** @param invocation has the flags for any disk that the search chooses, such as `--etcd` and `--salvage` */
async function planNewestData(invocation: RecoverInvocation, call: PlanCall, given: RestoreOptions): Promise<CommandResult> {
  const { settings, inputs, pods, listingError } = call;
  const { context } = invocation;
  const applier = {
    ...etcdFor(invocation.options.etcd, settings, context.config.stateDir),
    ...salvageOf(invocation),
    ...lossPolicyOf('recover', RECOVER_FLAGS, invocation),
  };
  const search = { ...searchOptionsOf(call.invocation), applier };
  const choice = await chooseNewestData(pods?.podRestoreFor(given).restoreOptions ?? given, inputs, search, context);
  if (choice.kind === 'quorum') return planBesideQuorum(call);
  if (choice.kind === 'elsewhere') {
    const { json, ...result } = planElsewhere(invocation, call, withBackupPlan(choice.ranked, call), choice.best);
    return { ...result, json: { ...remoteDataJson(memberDataOf(call, choice.best)), ...(json as object) } };
  }
  const { source, foundIn } = choice;
  if (listingError !== undefined && !('member' in source)) throw withUnfitDisks(listingError, choice.ranked);
  const planned = await makePlan(call, { ...given, source, foundIn });
  const { running, clusterIds, platform } = planned.prepared;
  const found = withUncomparedPeers(choice.ranked, running.found.peers, clusterIds);
  // If no etcd of this host shows its directories, only the search for the newest data has found them.
  const isDirectoryKnown = given.dataDir !== undefined || platform.dataDir !== undefined;
  const ranked = withBackupPlan(found, call, isDirectoryKnown ? undefined : foundIn);
  const plan = { ...planned.plan, warnings: [...unlistedWarningsOf(call), ...planned.plan.warnings] };
  const text = candidatesText(ranked, commandBuilderFor(invocation), pods === undefined);
  return planResult(call, { ...planned, plan }, { json: { newest: candidatesJson(ranked) }, text, best: ranked.best });
}

function unlistedWarningsOf({ invocation, listingError }: RestoreCall): string[] {
  if (listingError === undefined || !hasStores(invocation.loaded)) return [];
  return [`this plan was made without the stores, which may hold newer data: ${listingError.message}`];
}

/** A restore would give up the writes of a cluster that works, so it needs a source. */
function planBesideQuorum(call: RestoreCall): CommandResult {
  const { invocation, inputs, pods } = call;
  const doctor = commandBuilderFor(invocation)('doctor');
  const steps = [
    {
      title: 'if a member is broken, start or replace it',
      why: 'the other members have its data',
      commands: [pods === undefined ? doctor : viaKubectlExec(pods.unit, doctor)],
      answer: 'what is wrong, and the commands that fix it',
    },
    {
      title: 'only if its data is wrong or gone: go back to the newest backup',
      why: 'that gives up all later writes',
      commands: [replanCommand(call, ['recover', '--latest', '--plan', ...ownFlags(invocation.options)])],
      answer: 'the restore plan; the command changes nothing',
      decision: true,
    },
  ];
  const headline = `The cluster at ${inputs.access?.endpoints.join(', ')} has a quorum, so nothing is restored unless you name a source.`;
  return stepsResult(headline, steps, 'healthy');
}

/** Adds the command that prints the same plan for the newest backup. */
function withBackupPlan(ranked: RankedSources, call: RestoreCall, foundIn?: DiskLocation): ReportedSources {
  const backup = ranked.sources.find(({ kind }) => kind === 'backup');
  if (backup === undefined || ranked.best === undefined || ranked.best.kind === 'backup') return ranked;
  const flags = ownFlags({ ...foundIn, ...call.invocation.options });
  return { ...ranked, backupPlan: replanCommand(call, ['recover', backup.name, '--plan', ...flags]) };
}

/** Without a backup, it matters why a disk cannot be used. */
function withUnfitDisks(error: WardenError, { sources }: RankedSources): WardenError {
  const reasons = sources.flatMap(({ place, doubts, unfit }) => (unfit === true ? [`${place}: ${doubts.at(-1)}`] : []));
  return reasons.length === 0
    ? error
    : new WardenError(error.code, [error.message, ...reasons].join('; '), { hint: error.hint, cause: error });
}

function planElsewhere(invocation: RecoverInvocation, call: RestoreCall, ranked: ReportedSources, best: DataSource): CommandResult {
  const { settings, pods } = call;
  const warden = commandBuilderFor(invocation);
  if (pods === undefined) return planOnOtherHost(ranked, best, warden, settings, otherHostFlags(invocation.options));
  const replan = replanCommand(call, ['recover', '--plan', ...ownFlags(call.invocation.options)]);
  return planBackupFirst(ranked, best, viaKubectlExec(pods.unit, warden('backup')), replan);
}
