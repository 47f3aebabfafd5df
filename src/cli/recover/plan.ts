/** Implements `recover --plan`: prints a runbook for hosts, and the plan of `restore` where `recover` cannot act. It changes nothing. */
import { usageError, WardenError } from '../../errors.ts';
import { viaKubectlExec } from '../../platform/statefulset/hosts.ts';
import type { Runbook } from '../../recover/runbook/runbook.ts';
import { chooseNewestData, withUncomparedPeers } from '../../restore/candidates/choose.ts';
import type { DataSource, DiskLocation, RankedSources } from '../../restore/candidates/types.ts';
import type { PreparedRestore, RestoreOptions } from '../../restore/prepare/prepare.ts';
import type { CommandResult } from '../command.ts';
import { readStatefulSetIfPlanned, type RestoreCall, withRestoreCall } from '../restore/call.ts';
import { candidatesJson, candidatesText, planBackupFirst, planOnOtherHost, type ReportedSources } from '../restore/candidates-report.ts';
import { commandBuilderFor, otherHostFlags, ownFlags } from '../restore/commands.ts';
import type { RestoreInvocation } from '../restore/flags.ts';
import { makePlan, memberDataOf, planResult, printPlan, remoteDataJson, replanCommand } from '../restore/plan.ts';
import { etcdFor, lossPolicyOf, salvageOf, searchOptionsOf } from '../restore/options.ts';
import { hasStores } from '../selection.ts';
import { namedSourceOf, stepsResult } from './call.ts';
import { RECOVER_FLAGS, type RecoverInvocation } from './flags.ts';
import { gatherRunbookFor, joinRunbook, runbookResult, type RunbookSubject } from './runbook.ts';

export async function planRecovery(invocation: RecoverInvocation): Promise<CommandResult> {
  const { options } = invocation;
  if (options.statefulset !== undefined) {
    const { planStatefulSet } = await import('./statefulset/plan.ts');
    return planStatefulSet(invocation, (pods) => planData(invocation, pods));
  }
  if (options.join !== undefined) return joinRunbook(invocation, options.join.trim());
  return planData(invocation, await readStatefulSetIfPlanned(asRestorePlan(invocation)));
}

function planData(invocation: RecoverInvocation, pods: RestoreCall['pods']): Promise<CommandResult> {
  const restore = asRestorePlan(invocation);
  if (namedSourceOf(invocation) !== '')
    return withRestoreCall({ invocation: restore, pods }, (call, given) => planNamedData(invocation, call, given));
  const newest = { ...restore, options: { ...restore.options, latest: true, salvage: undefined } };
  return withRestoreCall({ invocation: newest, pods, areStoresOptional: true }, (call, given) => planNewestData(invocation, call, given));
}

/** @returns undefined for pods, and for a platform that has its own procedure. They get the plan of `restore` */
async function gatherRunbookOnHosts(subject: RunbookSubject): Promise<Runbook | undefined> {
  if (subject.call.pods !== undefined) return undefined;
  const runbook = await gatherRunbookFor(subject);
  if (runbook !== undefined && subject.invocation.options.initialCluster !== undefined)
    throw usageError(
      'on hosts, `recover` keeps the members, so it takes no --initial-cluster',
      'for other members, use `etcd-warden restore SOURCE --plan`',
    );
  return runbook;
}

async function planNamedData(invocation: RecoverInvocation, call: RestoreCall, options: RestoreOptions): Promise<CommandResult> {
  const subject = { invocation, call, options, newest: undefined };
  const runbook = await gatherRunbookOnHosts(subject);
  return runbook === undefined ? printPlan(call, options) : runbookResult(subject, runbook);
}

/** In `recover`, --timeout is the wait for other hosts, --member selects one of this host, and --etcd needs no --from-data-dir. */
function asRestorePlan(invocation: RecoverInvocation): RestoreInvocation {
  const { etcd, fromDataDir } = invocation.options;
  const options = {
    ...invocation.options,
    plan: true,
    timeout: undefined,
    member: undefined,
    initialAdvertisePeerUrls: undefined,
    etcd: fromDataDir === undefined ? undefined : etcd,
  };
  return { ...invocation, options };
}

/** @param invocation has the flags for any disk that the search chooses, such as `--etcd` and `--salvage` */
async function planNewestData(invocation: RecoverInvocation, call: RestoreCall, given: RestoreOptions): Promise<CommandResult> {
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
  const options = choice.kind === 'here' ? { ...given, source: choice.source, foundIn: choice.foundIn } : given;
  const needsStores = choice.kind === 'here' && !('member' in choice.source);
  if (listingError !== undefined && needsStores) throw withUnfitDisks(listingError, choice.ranked);

  const subject = { invocation, call, options, newest: withBackupPlan(choice.ranked, call, options.foundIn) };
  const runbook = await gatherRunbookOnHosts(subject);
  if (runbook !== undefined) {
    const newest = runbook.data === undefined ? subject.newest : withPeers(subject.newest, runbook.data.prepared);
    return runbookResult({ ...subject, newest }, runbook, unlistedWarningsOf(call));
  }
  return choice.kind === 'elsewhere' ? planElsewhere(subject, choice.best) : planRestoreOfNewest(subject);
}

type NewestSubject = RunbookSubject & { readonly newest: ReportedSources };

function withPeers(ranked: ReportedSources, { running, clusterIds }: PreparedRestore): ReportedSources {
  return { ...ranked, ...withUncomparedPeers(ranked, running.found.peers, clusterIds) };
}

async function planRestoreOfNewest({ invocation, call, options, newest }: NewestSubject): Promise<CommandResult> {
  const planned = await makePlan(call, options);
  const ranked = withPeers(newest, planned.prepared);
  const plan = { ...planned.plan, warnings: [...unlistedWarningsOf(call), ...planned.plan.warnings] };
  const text = candidatesText(ranked, commandBuilderFor(invocation), call.pods === undefined);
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
      answer: 'the steps; the command changes nothing',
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

function planElsewhere({ invocation, call, newest }: NewestSubject, best: DataSource): CommandResult {
  const { settings, pods } = call;
  const warden = commandBuilderFor(invocation);
  const replan = replanCommand(call, ['recover', '--plan', ...ownFlags(invocation.options)]);
  const { json, ...result } =
    pods === undefined
      ? planOnOtherHost(newest, best, warden, settings, otherHostFlags(invocation.options))
      : planBackupFirst(newest, best, viaKubectlExec(pods.unit, warden('backup')), replan);
  return { ...result, json: { ...remoteDataJson(memberDataOf(call, best)), ...(json as object) } };
}
