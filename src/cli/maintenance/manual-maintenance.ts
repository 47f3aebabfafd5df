/** Implements `compact`, `defrag` and `disarm`, with the same rules as the daemon. */
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { type ErrorCode, ERRORS, WardenError } from '../../errors.ts';
import { maintain, policyOf, previewMaintenance } from '../../maintenance/maintain.ts';
import { caveatTexts } from '../../maintenance/observe/caveats.ts';
import { noticeText } from '../../maintenance/obstacles.ts';
import { hasNoHistory, historyBytesOf } from '../../maintenance/planner/live-data.ts';
import { type ManualWork, recoveryAdviceOf } from '../../maintenance/planner/plan.ts';
import type { ClusterState, Plan, Policy, Refusal } from '../../maintenance/planner/types.ts';
import { isWorthWaiting, totalSettleMs } from '../../maintenance/round.ts';
import type { ActionResult, MaintainRequest, Observation, RoundResult } from '../../maintenance/types.ts';
import { clusterOf } from '../../store/stores.ts';
import { minimum } from '../../util/values.ts';
import { clusterText } from '../../util/names.ts';
import { count } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import type { CommandResult, Invocation } from '../command.ts';
import type { DRY_RUN, YES } from '../flags.ts';
import { withNextSteps } from '../next-steps.ts';
import { pick } from '../output/json.ts';
import { confirm } from '../output/prompt.ts';
import { rulesTable } from '../output/rules.ts';
import { type Column, table } from '../output/table.ts';
import { printNote } from '../output/terminal.ts';
import { hintLine, labelled, render, type Text } from '../output/text.ts';
import { chosenCluster } from '../selection.ts';
import { actionText, memberName, outagesOf, planJson, planText, refusalsText } from './plan.ts';

/** Tests substitute their own implementation. */
export interface MaintenanceJobs {
  preview(request: MaintainRequest, context: JobContext): Promise<{ readonly observation: Observation; readonly plan: Plan }>;
  maintain(request: MaintainRequest, context: JobContext): Promise<RoundResult>;
}

type MaintenanceResult = CommandResult & { readonly json: object };

/** `--data-dir` is a configuration flag, which these commands only warn about. */
type MaintenanceInvocation = Invocation<[typeof DRY_RUN, typeof YES, ['--data-dir <path>', string]]>;

/** @throws WardenError `refused` without confirmation, `interrupted`, and the errors of the jobs */
export async function runManualMaintenance(
  invocation: MaintenanceInvocation,
  work: ManualWork,
  jobs: MaintenanceJobs = { preview: previewMaintenance, maintain },
): Promise<CommandResult> {
  const { context, loaded, options } = invocation;
  const cluster = chosenCluster(loaded);
  const request: MaintainRequest = { cluster, work, elected: false, manual: true };
  const offline = offlineText(invocation);
  // This comes first, because someone who means the offline form has usually stopped etcd, and the probe then fails.
  if (offline !== undefined && work.kind === 'defrag')
    printNote(
      invocation.output,
      `${offline}; for a stopped member, use \`${command('etcdutl', 'defrag', '--data-dir', String(options.dataDir))}\``,
      'warning',
    );
  context.progress({ step: 'look', message: `probing the members of ${clusterText(cluster)}` });
  const { observation, plan } = await jobs.preview({ ...request, countsLiveData: work.kind === 'defrag' }, context);
  const yes = options.yes === true;
  const { maintenance } = clusterOf(loaded.config, cluster);
  const notices = [settleTimeText({ maintenance }, plan), warningsOf(request, observation, plan)];
  const recoveryHint = noSpaceRecoveryText(request, observation, policyOf(maintenance, true));
  const historyNote = (actions?: readonly ActionResult[]): Text => work.kind === 'defrag' && historyNoteText(observation.state, actions);
  if (options.dryRun === true) return dryRun(request, observation, plan, { yes, notices: [notices, historyNote()], recoveryHint });
  // With --yes, it is worth waiting for an election to finish if the cluster accepts no writes.
  if (plan.action === undefined && !(yes && isWorthWaiting(plan))) {
    const outcome = plan.complete ? 'nothing' : 'refused';
    const commandResult = roundCommandResult({ cluster, outcome, actions: [], plan, failure: undefined }, observation, recoveryHint);
    return plan.complete ? withText(commandResult, historyNote()) : withNextSteps(commandResult, invocation);
  }
  await confirmPlan(invocation, observation, plan, { notices, recoveryHint });
  // etcd finishes a defragmentation even if this command is interrupted.
  let paused: string | undefined;
  const progress: JobContext['progress'] = (event) => {
    paused = event.step === 'defrag' && event.finished !== true ? (event.subject ?? 'a member') : undefined;
    context.progress(event);
  };
  try {
    const round = await jobs.maintain(request, { ...context, progress });
    const commandResult = roundCommandResult(round, observation, recoveryHint);
    return round.outcome === 'done' ? withText(commandResult, historyNote(round.actions)) : commandResult;
  } catch (error) {
    throw context.signal.aborted ? interrupted(error, context.signal.reason, paused) : error;
  }
}

function withText(result: CommandResult, more: Text): CommandResult {
  return { ...result, text: [result.text, more] };
}

/** With etcdutl, `--data-dir` selects the files to work on. */
function offlineText({ options }: MaintenanceInvocation): string | undefined {
  return options.dataDir === undefined ? undefined : `this changes the RUNNING CLUSTER, not the files in ${options.dataDir}`;
}

/** Exits with code 14 or 11 if a rule blocks every step. */
export function dryRun(
  request: MaintainRequest,
  observation: Observation,
  plan: Plan,
  { yes, notices, recoveryHint }: { readonly yes: boolean; readonly notices: Text; readonly recoveryHint: Text },
): MaintenanceResult {
  const { cluster } = request;
  const { state, caveats } = observation;
  const outcome =
    plan.cannotEndNospace === true ? 'refused' : plan.action !== undefined ? 'planned' : plan.complete ? 'nothing' : 'refused';
  const result = {
    planned: plan.noSpace ? 'NOSPACE is active; this command would do the following' : 'this command would do the following',
    nothing: recoveryHint === undefined ? 'nothing to do' : 'this command would change nothing',
    refused: plan.cannotEndNospace === true ? 'REFUSED, because this cannot clear NOSPACE' : 'REFUSED',
  }[outcome];
  const isIdleUnderNoSpace = outcome === 'nothing' && recoveryHint !== undefined;
  return {
    exitCode: outcome === 'refused' ? refusalCode(plan) : 0,
    json: {
      cluster,
      clusterId: state.clusterId,
      dryRun: true,
      outcome,
      plan: planJson(plan, state),
      members: state.members.map((member) => ({
        ...pick(member, 'id', 'name', 'voter', 'reachable', 'version', 'dbSize', 'dbSizeInUse'),
        leader: member.id === member.leader,
        quota: member.quota.bytes ?? null,
        quotaSource: member.quota.source,
        metricsError: member.gaugesError ?? null,
      })),
      notes: [...observation.notes, ...caveatTexts(caveats)],
    },
    text: [
      recoveryHint,
      `cluster ${cluster} (${state.clusterId}): ${result}`,
      planText(observation, isIdleUnderNoSpace ? { ...plan, refusals: [] } : plan),
      // The plan already says which metrics cannot be read.
      caveats?.assumedQuota !== undefined && `note: ${caveats.assumedQuota}`,
      notices,
      rulesTable(plan.gates),
      !yes &&
        outcome === 'planned' &&
        plan.gates.some(({ verdict }) => verdict === 'overridden') && ['', 'rules marked `overridden` need your confirmation, or --yes'],
    ],
  };
}

async function confirmPlan(
  invocation: MaintenanceInvocation,
  observation: Observation,
  plan: Plan,
  { notices, recoveryHint }: { readonly notices: Text; readonly recoveryHint: Text },
): Promise<void> {
  const { options, json, output, context } = invocation;
  const { state } = observation;
  if (!json && !(options.yes === true && options.quiet === true))
    output.err(render([recoveryHint, planText(observation, plan), notices], output.errWidth));
  const first = plan.action === undefined ? '' : actionText(plan.action, state);
  const what = `${first}${plan.steps.length > 1 ? ` and ${count(plan.steps.length - 1, 'more step')}` : ''}`;
  const outages = outagesOf(plan, state);
  const paused = plan.steps.flatMap(({ action }) => (action.kind === 'defrag' ? [memberName(state, action.member)] : []));
  const offline = offlineText(invocation);
  const question = [
    ...(offline === undefined ? [] : [`Despite --data-dir, ${offline}.`]),
    ...(outages.length === 0 ? [] : ['THE WHOLE CLUSTER WILL BE UNAVAILABLE (see above).']),
    `${what}${paused.length === 0 ? '' : `, pausing ${paused.join(', then ')}`}?`,
  ].join(' ');
  await confirm(invocation, [what, ...outages, ...(offline === undefined ? [] : [offline])].join('; '), question).catch(
    (error: unknown) => {
      throw context.signal.aborted ? interrupted(error, context.signal.reason, undefined) : error;
    },
  );
}

function isNoSpaceRecovery({ work }: MaintainRequest): boolean {
  return work.kind === 'defrag' && work.members === 'all' && !work.worthwhile;
}

function hasNoSpace({ state }: Observation): boolean {
  return state.alarms.some(({ type }) => type === 'NOSPACE');
}

/** Points to NOSPACE recovery. Undefined if NOSPACE is not active, or if this command clears it. */
function noSpaceRecoveryText(request: MaintainRequest, observation: Observation, policy: Policy): Text {
  if (request.work.kind === 'disarm' || isNoSpaceRecovery(request) || !hasNoSpace(observation)) return undefined;
  const recovery = recoveryAdviceOf(observation.state, policy);
  const disarmOnly = recovery.kind === 'command' ? recovery.disarmOnly : undefined;
  const effect = disarmOnly === undefined ? 'compacts, defragments and disarms' : `only disarms, because ${disarmOnly}`;
  const hint =
    recovery.kind === 'command'
      ? `run \`${command('etcd-warden', ...recovery.args)}\`, which ${effect}`
      : recovery.kind === 'decision' && refusalText(recovery.refusals[0]);
  return [
    'warning: NOSPACE is active, so etcd rejects writes. This command does not clear the alarm',
    hint !== false && hint !== undefined && hintLine(hint),
  ];
}

function refusalText(refusal: Refusal | undefined): string | undefined {
  return refusal?.hint === undefined ? refusal?.message : `${refusal.message}; ${refusal.hint}`;
}

/** Announces the settle time, so that a wait of half a minute does not look like a hang. */
function settleTimeText({ maintenance }: Pick<ClusterConfig, 'maintenance'>, plan: Plan): Text {
  const ms = totalSettleMs(plan, policyOf(maintenance, true));
  return ms > 0 && `note: the command waits between members for the cluster to settle, ${formatDurationShort(ms)} in total (--settle)`;
}

/** Kubernetes keeps at least the last five minutes. Few clients lag by more revisions than this. */
const FEW_REVISIONS = 1_000;

function warningsOf(request: MaintainRequest, observation: Observation, { steps }: Plan): Text {
  const { work } = request;
  if (work.kind === 'compact' && work.keep !== undefined && 'revisions' in work.keep && work.keep.revisions < FEW_REVISIONS)
    return `warning: this keeps fewer than ${FEW_REVISIONS} revisions; slow watches and paginated lists will have to restart`;
  if (!isNoSpaceRecovery(request)) return undefined;
  if (!hasNoSpace(observation))
    return work.kind === 'defrag' && work.degraded ? 'note: --degraded has no effect, because NOSPACE is not active' : undefined;
  if (steps.length === 0 || steps.some(({ action }) => action.kind === 'disarm')) return undefined;
  return 'warning: NOSPACE remains active after these steps; `etcd-warden disarm --dry-run` shows the reason';
}

export function roundCommandResult(result: RoundResult, observation: Observation, recoveryHint: Text): MaintenanceResult {
  const { cluster, outcome, actions, plan, failure, notices = [] } = result;
  const code = failure?.code ?? 'failed';
  const notes = caveatTexts(observation.caveats);
  return {
    exitCode:
      outcome === 'refused'
        ? refusalCode(plan)
        : outcome === 'failed'
          ? ERRORS[Object.hasOwn(ERRORS, code) ? (code as ErrorCode) : 'failed'].exit
          : 0,
    json: {
      cluster,
      clusterId: observation.state.clusterId,
      dryRun: false,
      outcome,
      actions: actions.map((action) => ({
        ...pick(action, 'action', 'member', 'tookMs', 'pausedMs', 'predictedMs', 'beforeBytes', 'afterBytes', 'revision', 'message'),
        reclaimedBytes: reclaimed(action) ?? null,
      })),
      plan: planJson(plan, observation.state),
      failure,
      notices,
      notes,
    },
    // The reasons why nothing is due assume a cluster that accepts writes.
    text:
      outcome === 'nothing' && recoveryHint !== undefined
        ? [recoveryHint, `cluster ${cluster}: nothing was changed`, labelled('note', notes)]
        : [roundText(result), notices.map(noticeText), labelled('note', notes), recoveryHint],
  };
}

function refusalCode({ refusals }: Plan): number {
  return ERRORS[refusals.some(({ rule }) => rule === 'lock-elsewhere') ? 'locked' : 'refused'].exit;
}

const OUTCOMES = {
  done: 'done',
  nothing: 'nothing to do',
  refused: 'REFUSED',
  failed: 'STOPPED after an unexpected result',
} as const satisfies Record<RoundResult['outcome'], string>;

function roundText({ cluster, outcome, actions, plan, failure }: RoundResult): Text {
  const defrags = actions.filter(({ action }) => action === 'defrag');
  const freed = defrags.reduce((sum, action) => sum + (reclaimed(action) ?? 0), 0);
  const summary = [
    ...(defrags.length === 0 ? [] : [`${count(defrags.length, 'member')} defragmented, ${formatBytes(freed)} freed`]),
    ...(actions.some(({ action }) => action === 'disarm') ? ['NOSPACE disarmed'] : []),
  ];
  // The last plan still refers to the alarm that was just disarmed.
  const refusals = plan.refusals.filter(({ rule }) => rule !== 'done' && !(outcome === 'done' && rule === 'not-armed'));
  return [
    table(COLUMNS, actions),
    `cluster ${cluster}: ${[OUTCOMES[outcome], ...summary].join('; ')}`,
    failure !== undefined && [`${failure.code}: ${failure.message}`, failure.hint !== undefined && hintLine(failure.hint)],
    // After a failure, the last plan is out of date.
    outcome !== 'failed' && refusalsText(refusals, outcome === 'refused' ? 'refused' : 'skipped'),
  ];
}

function reclaimed({ beforeBytes, afterBytes }: ActionResult): number | undefined {
  return beforeBytes === undefined || afterBytes === undefined ? undefined : beforeBytes - afterBytes;
}

const COLUMNS: readonly Column<ActionResult>[] = [
  { title: 'ACTION', value: 'action' },
  { title: 'MEMBER', value: 'member' },
  { title: 'TOOK', type: 'duration', value: 'tookMs' },
  { title: 'PAUSE', type: 'duration', value: 'pausedMs' },
  { title: 'PREDICTED', type: 'duration', spare: 1, value: 'predictedMs' },
  { title: 'BEFORE', type: 'bytes', value: 'beforeBytes' },
  { title: 'AFTER', type: 'bytes', value: 'afterBytes' },
  { title: 'FREED', type: 'bytes', value: reclaimed },
  // For a defragmentation, the message repeats the numbers of the row.
  { title: 'RESULT', wrap: true, value: ({ action, message }) => (action === 'defrag' ? undefined : message) },
];

function interrupted(error: unknown, reason: unknown, paused: string | undefined): unknown {
  // The job's own error may describe the interruption better.
  if (error instanceof WardenError && error.code === 'interrupted' && error !== reason) return error;
  const stopped = reason instanceof Error ? reason.message : 'stopped';
  if (paused === undefined)
    return new WardenError('interrupted', `${stopped}; no further step was started`, { hint: 'rerun the same command to continue' });
  return new WardenError('interrupted', `${stopped} during the defragmentation of ${paused}, which may still be unresponsive`, {
    hint: 'do not defragment another member until `etcd-warden status` shows that this member responds',
  });
}

// Tells an operator who defragments that deleted keys and old revisions stay in the file until a compaction.

/** Less history is the normal state of a cluster that is compacted regularly. */
const NOTABLE_SHARE = 0.25;
const NOTABLE_BYTES = 4 * 1024 * 1024;

/**
 * @param state the cluster before the actions
 * @param actions a defragmented file has no half-empty pages, so its size gives the better estimate
 */
function historyNoteText(state: ClusterState, actions: readonly ActionResult[] = []): Text {
  if (hasNoHistory(state) || state.alarms.length > 0) return undefined;
  const reported = state.members.filter(({ reachable }) => reachable).map(({ dbSizeInUse }) => dbSizeInUse);
  const defragmented = actions.flatMap(({ afterBytes }) => afterBytes ?? []);
  const inUseBytes = minimum([...reported, ...defragmented]);
  const bytes = historyBytesOf(inUseBytes, state.live);
  if (bytes === undefined || bytes < Math.max(NOTABLE_BYTES, NOTABLE_SHARE * inUseBytes)) return undefined;

  const compact = '`etcd-warden compact --keep 1 --yes` removes all history now, and watches that are behind must then restart';
  return [
    `note: ${defragmented.length > 0 ? 'about' : 'up to'} ${formatBytes(bytes)} of the database is history (deleted keys and old revisions), which a defragmentation frees only after a compaction`,
    hintLine(
      state.kubernetes === true
        ? `Kubernetes compacts it within 10 minutes by default; defragment after that. Or ${compact}`
        : `compact first, then defragment: ${compact}`,
    ),
  ];
}
