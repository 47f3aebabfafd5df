/** Implements `recover`: finds this host's member and the stores, then shows, confirms and runs what is decided for them. */
import type { ClusterConfig } from '../../config/types.ts';
import { ERRORS, refused, usageError, WardenError } from '../../errors.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { isHealthy } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { ReplacePreview, ReplaceTask } from '../../member/replace/replace.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { explainAbsentEtcd } from '../../platform/instances/distributions.ts';
import { NeedsManualSteps } from '../../platform/manual-steps.ts';
import { hasConfiguredStore } from '../../recover/context.ts';
import type { Plan } from '../../recover/decide/decide.ts';
import { joinHostOf } from '../../recover/decide/join.ts';
import { findUndeclared } from '../../recover/decide/quorum.ts';
import type { Command, CommandMode, JoinDecision, NothingToDo, RepairDecision, UndoDecision } from '../../recover/decide/types.ts';
import { CLUSTER_ID, staleLeaderWarningsOf } from '../../recover/decide/undo.ts';
import { serviceOf } from '../../recover/host/service.ts';
import { describeWritesLeftBehind } from '../../recover/repair.ts';
import { cleanUpSteps, finishedNotes, finishedRebuildOf, rerunWarnings } from '../../recover/next-steps.ts';
import { gathered, type PlanRequest, planRun } from '../../recover/plan.ts';
import { findHost, type HostRequest, NO_OPERATOR, requireOperator, withHost } from '../../recover/run/host.ts';
import { type PreparedJoin, prepareJoin } from '../../recover/run/join.ts';
import { prepareRepair } from '../../recover/run/perform.ts';
import { checkOldLogins, prepareStart, prepareUndo, readBumpConsent, readWaysFurtherBack, stepsAfterUndo } from '../../recover/run/undo.ts';
import { HELPER_VARIABLE } from '../../recover/statefulset/protocol.ts';
import { lineOf } from '../../step.ts';
import { memberText } from '../../util/names.ts';
import { firstGiven, type CommandResult } from '../command.ts';
import { gatesText } from '../member/members.ts';
import { confirmAndReplace } from '../member/replace.ts';
import { printNote } from '../output/terminal.ts';
import { type Text, unwrapped } from '../output/text.ts';
import { hasStores, settingsForFile } from '../selection.ts';
import {
  type Backups,
  type Call,
  clusterJson,
  confirmScreen,
  hasOperator,
  healthyResult,
  ignoreHangup,
  membersText,
  namedSourceOf,
  openContext,
  remoteFlagsOf,
  resultOf,
  type Screen,
  screenText,
  SOURCE_OPTIONS,
  stepProgressOf,
  withReachableStores,
} from './call.ts';
import type { RecoverInvocation } from './flags.ts';
import { hostRequestOf } from './host-request.ts';
import { planRecovery } from './plan.ts';
import { healthJson, healthText, rebuild, requestOf, resume } from './rebuild.ts';

const MANUAL_HINT = 'the manual way, see "If recover refuses" in docs/guides/recovery.md';

export async function recover(invocation: RecoverInvocation): Promise<CommandResult> {
  const { options, loaded, output } = invocation;
  if (process.env[HELPER_VARIABLE] === '1') return (await import('./statefulset/helper.ts')).serve(invocation);
  refuseMixedModes(invocation);
  refuseMisplacedFlags(invocation);
  if (options.plan === true) return planRecovery(invocation);
  if (options.statefulset !== undefined) return (await import('./statefulset/recover.ts')).recoverStatefulSet(invocation);
  const platform = options.platform?.toLowerCase() ?? settingsForFile(loaded)?.restore.platform ?? 'auto';
  if (options.manifest !== undefined || !['auto', 'kubeadm', 'systemd', 'docker', 'plain'].includes(platform))
    return printPlan(
      invocation,
      options.manifest === undefined && platform !== 'statefulset'
        ? `\`recover\` cannot work on ${platform}`
        : '`recover` needs --statefulset for etcd in pods',
    );
  if (platform === 'plain' && !hasOperator(invocation)) return printPlan(invocation, NO_OPERATOR);
  const warn = (message: string): void => printNote(output, message, 'warning');
  return withReachableStores(invocation, warn, (settings, backups) =>
    onHost(invocation, settings, backups).catch((error: unknown) => {
      throw withManualHint(error, invocation);
    }),
  );
}

function refuseMisplacedFlags({ options }: RecoverInvocation): void {
  const forPods = firstGiven(options, ['context', 'export']);
  if (forPods !== undefined && options.statefulset === undefined) throw usageError(`${forPods} also needs --statefulset`);
  if (options.plan !== true) return;
  if (options.export !== undefined) throw usageError('--export does not work with --plan', 'it only writes a file: omit --plan');
  if (options.undo === true)
    throw usageError('--undo has no plan, because each host has its own journal', 'to see its steps, use --dry-run instead of --plan');
}

function withManualHint(error: unknown, { options }: RecoverInvocation): unknown {
  if (!(error instanceof NeedsManualSteps) || options.undo === true) return error;
  const hint = error.hint === undefined ? `for ${MANUAL_HINT}` : `${error.hint}. Or, for ${MANUAL_HINT}`;
  return new WardenError(error.code, error.message, { hint, cause: error });
}

function refuseMixedModes(invocation: RecoverInvocation): void {
  const { options, arguments: args } = invocation;
  const [mode, other] = (['join', 'undo'] as const).filter((name) => options[name] !== undefined);
  if (other !== undefined) throw usageError('specify either --join or --undo, not both');
  if (options.join?.trim() === '') throw usageError('--join needs the host on which `etcd-warden recover` runs');
  const misplaced =
    (undoneClusterOf(invocation) === undefined ? args[0] : undefined) ??
    firstGiven(options, [...SOURCE_OPTIONS, 'survivor', 'salvage', ...(mode === 'join' ? (['lost'] as const) : [])]);
  if (mode !== undefined && misplaced !== undefined)
    throw usageError(`--${mode} does not work with ${misplaced}`, 'only the first host chooses the data');
}

/** Returns the cluster ID after `--undo`. A StatefulSet has only one journal, so it needs none. */
function undoneClusterOf({ options, arguments: [id] }: RecoverInvocation): string | undefined {
  const isNamed = options.undo === true && options.statefulset === undefined && id !== undefined && CLUSTER_ID.test(id);
  return isNamed ? hex(BigInt(`0x${id}`)) : undefined;
}

async function onHost(invocation: RecoverInvocation, settings: ClusterConfig, backups: Backups): Promise<CommandResult> {
  const { options, context } = invocation;
  const { signal } = context;
  const request = hostRequestOf(invocation, settings, backups);
  const host = await findHost(request, context);
  if (host.kind === 'unmanaged') return printPlan(invocation, host.reason);
  const opened = { invocation, context: await openContext(invocation, host.cluster, backups), stepProgress: stepProgressOf(invocation) };
  return withHost(host, { dryRun: options.dryRun === true, isUndo: options.undo === true, signal }, async (found) => {
    try {
      return await planAndRun({ ...opened, ...found }, host, request);
    } catch (error) {
      // A repeated command may no longer fit the new cluster, for example in its --lost.
      const isRejected = error instanceof WardenError && (error.code === 'usage' || error.code === 'refused');
      const rerun = rerunWarnings(finishedRebuildOf(found.journal, found.member), { named: namedSourceOf(invocation) });
      if (isRejected) for (const text of rerun) printNote(invocation.output, text);
      throw withManualHint(error, invocation);
    }
  });
}

/**
 * Decides what this host needs, and runs it. A repair replaces this member in a cluster that has a quorum. A rebuild
 * starts a new cluster from this host, which the other hosts then join.
 */
async function planAndRun(
  given: Omit<Call, 'readings'>,
  host: Pick<PlanRequest, 'instance' | 'controlPlane'>,
  hostRequest: HostRequest,
): Promise<CommandResult> {
  const { invocation, context, member, journal } = given;
  const { options } = invocation;
  const asked = modeOf(invocation);
  const rebuildRequest = asked.mode === 'recover' ? requestOf(given, host.controlPlane !== undefined) : undefined;
  const survivors = rebuildRequest?.elsewhere.flatMap(({ memberId }) => memberId ?? []) ?? [];
  const undone = undoneClusterOf(invocation);
  const named = undone === undefined ? namedSourceOf(invocation) : '';
  const command: Command = { ...asked, named, undone, lost: options.lost ?? [], survivors };
  const check = (plan: Plan): void => requireOperator(member, plan, hostRequest);
  const request: PlanRequest = { ...host, check, command, member, journal, rebuild: rebuildRequest, degraded: options.degraded === true };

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
  if (why === 'never-joined') return startOnly(call, command);
  if (why === 'undone')
    return healthyResult(call, 'nothing to do: the last recovery on this host was already undone', await readWaysFurtherBack(call));
  return healthyResult(call, `nothing to do: ${memberText(member.name)} has already joined cluster ${journal?.successor}`, [
    `for a new recovery, start \`recover\` on ${joinHostOf(command)} first, then run this command again`,
  ]);
}

async function startOnly(call: Call, command: Command): Promise<CommandResult> {
  const undone = gathered(command, 'undone');
  const name = memberText(call.member.name);
  const finding = `${name} has never joined cluster ${undone}`;
  const prepared = await prepareStart(call, undone, command);
  if (prepared === undefined) return healthyResult(call, `nothing to do: ${finding}, and its etcd is started`, []);
  const { loss, steps } = prepared;
  const screen: Screen = { action: 'undo', headline: `Start ${name}.`, facts: [['found', finding]], loss, warnings: [], steps, json: {} };
  const answer = await confirmScreen(call, screen, { what: `start ${name}` });
  if (answer.kind === 'dry-run') return answer.result;
  const outcome = await prepared.run();
  const isStarted = outcome.warnings.length === 0;
  const summary = `${isStarted ? 'STARTED' : 'NOT STARTED'}: ${name} keeps its data and settings.`;
  return resultOf(call, screen, outcome, { summary, next: [], later: [], kept: [], cleanUp: [], isPartial: !isStarted, json: {} });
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
async function printPlan(invocation: RecoverInvocation, message: string): Promise<CommandResult> {
  const { options } = invocation;
  if (options.join !== undefined || options.undo === true) throw withManualHint(new NeedsManualSteps(message), invocation);
  const { json, text } = await planRecovery(invocation).catch(async (error: unknown) => {
    if (!(error instanceof WardenError) || error.code === 'interrupted') throw error;
    await refuseHostWithoutEtcd(invocation, error);
    throw refused(`${message}. Its plan cannot be printed: ${error.message}`, error.hint ?? `fix that. For ${MANUAL_HINT}`);
  });
  return {
    exitCode: ERRORS.refused.exit,
    json: { action: 'plan', outcome: 'by-hand', reason: message, restorePlan: json },
    text: [text, '', `NOTHING WAS CHANGED: ${message}. Follow the plan above.`],
  };
}

export async function join(call: Call, decision: JoinDecision, host: string): Promise<CommandResult> {
  const prepared = await prepareJoin(call, decision, host);
  const { member } = prepared;
  const screen = joinScreen(call, decision, prepared);
  const answer = await confirmScreen(call, screen, { what: `stop ${memberText(member.name)} and join it to the recovered cluster` });
  if (answer.kind === 'dry-run') return answer.result;
  const { journal, outcome, loss, kept, health, next } = await prepared.run();
  return resultOf(call, { ...screen, loss }, outcome, {
    summary: `JOINED: ${memberText(member.name)} is a voter of cluster ${journal.successor}.`,
    details: healthText(health, []),
    next,
    later: [],
    kept,
    cleanUp: cleanUpSteps(journal, kept),
    isPartial: false,
    json: { clusterId: journal.successor, oldData: kept, survivor: journal.survivor ?? null, kubernetes: healthJson(health, undefined) },
  });
}

function joinScreen(
  { readings: { situation } }: Call,
  { endpoint, start, succession, endsQuorum }: JoinDecision,
  { member, edits, warnings, steps, loss }: PreparedJoin,
): Screen {
  const current = situation?.current;
  const hasQuorum = situation?.quorum !== undefined;
  const found = current && [
    `the old cluster ${current.clusterId ?? 'of unknown ID'} has ${hasQuorum ? 'a' : 'no'} quorum`,
    membersText(current),
  ];
  return {
    action: 'join',
    headline:
      start === 'resume'
        ? `Continue joining ${memberText(member.name)} to the cluster at ${endpoint}.`
        : `Join ${memberText(member.name)}, which runs as ${member.label}, to the cluster that is recovered at ${endpoint}.`,
    facts: [
      [
        'found',
        start === 'take-back' ? 'the recovery on this host is unfinished, and no client has seen it. It is taken back first' : found,
      ],
      [
        'data',
        succession === undefined
          ? 'the new cluster does not run yet; this command stops the member and waits for it'
          : `cluster ${succession.successor}, recovered on ${succession.host} at ${succession.time} from revision ${succession.source.revision}`,
      ],
      ['edits', edits.length === 0 ? undefined : `${edits.join(', ')}; the original is kept`],
    ],
    warnings: [
      ...warnings,
      ...(endsQuorum ? [`stopping ${memberText(member.name)} ENDS THE QUORUM of the old cluster, which then accepts no writes`] : []),
    ],
    loss,
    steps,
    json: { joins: endpoint, ...(current && { oldClusters: [clusterJson(current)], quorum: hasQuorum, endsQuorum, edits }) },
  };
}

export async function repair(call: Call, { startMaySuffice }: RepairDecision): Promise<CommandResult> {
  const { invocation, context, member } = call;
  const { request, task, warnings } = await prepareRepair(call);
  const { start } = serviceOf(member).commands;
  if (startMaySuffice)
    printNote(invocation.output, `this host's data is intact, and etcd is only stopped. Starting it may be enough: \`${lineOf(start)}\``);
  for (const warning of warnings) printNote(invocation.output, warning, 'warning');
  const confirmed: ReplaceTask = {
    ...task,
    run(events) {
      ignoreHangup();
      return task.run(events);
    },
  };
  const { json, ...result } = await confirmAndReplace({ ...invocation, context }, request, confirmed, (preview) =>
    repairText(call, preview),
  );
  const { outcome, dryRun, cluster, loss } = json as Readonly<Record<string, unknown>>;
  const { name, platform, dataDir } = member;
  return { ...result, json: { action: 'repair', outcome, dryRun, cluster, member: { name, platform, dataDir }, loss, replacement: json } };
}

function repairText({ invocation, member }: Call, { clusterId, symptoms, gates, steps, loss, underWay }: ReplacePreview): Text {
  const screen: Screen = {
    action: 'repair',
    headline: `${underWay ? 'Continue replacing' : 'Replace'} ${memberText(member.name)}, which runs as ${member.label}.`,
    facts: [
      ['found', [`cluster ${hex(clusterId)} has a quorum`, symptoms.map(({ message }) => message)]],
      ['data', 'that of the other members'],
    ],
    details: gatesText(gates, 'overridden', 'warned'),
    warnings: [],
    loss,
    steps: steps.map(({ step, by, what }) => ({ name: step, title: by === 'operator' ? `you: ${what}` : what })),
    json: {},
  };
  return screenText(screen, invocation.options.dryRun === true);
}

async function nothingBroken(call: Call): Promise<CommandResult> {
  const situation = gathered(call.readings, 'situation');
  const quorum = gathered(situation, 'quorum');
  const { members, clusterId, alarms } = quorum.view;
  const others = members.filter((each) => !situation.probe.isSelf(each));
  const broken = others.filter((each) => (each.learner ? !each.reachable : !isHealthy(each))).map(labelOf);
  const leftBehind = await describeWritesLeftBehind({ quorum }, call.context);
  const summary = `nothing is broken on this host: ${memberText(call.member.name)} works, and cluster ${hex(clusterId)} has a quorum`;
  return healthyResult(call, summary, [
    ...finishedNotes(finishedRebuildOf(call.journal, call.member), members.length, remoteFlagsOf(call.invocation)),
    ...broken.map((name) => `${name} does not work: run \`etcd-warden recover\` there`),
    ...(alarms.length === 0 ? [] : ['an alarm is active: run `etcd-warden doctor`']),
    ...leftBehind,
    'to go back in time, name the source: a backup ID, --latest or --at',
  ]);
}

export async function undo(call: Call, decision: UndoDecision, given: Command): Promise<CommandResult> {
  const { invocation } = call;
  const { undeclared, endsQuorum } = decision;
  const journal = gathered(call, 'journal');
  const { member } = journal;
  const built = journal.mode === 'rebuild' ? journal : undefined;
  const prepared = await prepareUndo(call, decision, journal, given);
  const { written, loss, steps } = prepared;
  const loginWarnings = await checkOldLogins(journal, invocation.options.acceptNoAuth, call.context.signal);
  const consent = await readBumpConsent(journal, decision, invocation.options);
  const quorumWarning = `stopping ${memberText(member.name)} ENDS THE QUORUM of cluster ${journal.successor}, which then accepts no writes`;
  const screen: Screen = {
    action: 'undo',
    headline: `Undo the ${built === undefined ? 'join' : 'recovery'} of ${memberText(member.name)} that started at ${journal.stamp}.`,
    facts: [],
    loss,
    warnings: [...(endsQuorum ? [quorumWarning] : []), ...loginWarnings, ...consent.warnings, ...staleLeaderWarningsOf(built)],
    steps,
    json: { endsQuorum, written: written === undefined ? null : { revisions: String(written.revisions), keys: written.keys ?? null } },
  };
  // `--lost` may also name a host or a cluster that only the start of the old member depends on.
  const clusters = undeclared.length === 0 ? [] : [gathered(decision, 'cluster')];
  const answer = await confirmScreen(call, screen, {
    what: `undo it on ${memberText(member.name)}`,
    clusters,
    findRefusal: (lost) => findUndeclared(undeclared, lost) ?? consent.refusal,
  });
  if (answer.kind === 'dry-run') return answer.result;
  const outcome = await prepared.run();
  const state = journal.keepsData === true ? `keeps what is in ${member.dataDir}` : 'has its old data and settings again';
  return resultOf(call, screen, outcome, {
    summary: `UNDONE: ${memberText(member.name)} ${state}.`,
    details: (await readWaysFurtherBack(call)).map(unwrapped),
    next: stepsAfterUndo(journal, remoteFlagsOf(invocation)),
    later: [],
    kept: [],
    cleanUp: [],
    isPartial: journal.owesStores === true && (hasConfiguredStore(call.context) || journal.isPublished === true),
    json: {},
  });
}
