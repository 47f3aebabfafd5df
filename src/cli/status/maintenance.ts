/** Reports the next maintenance step and the quota forecast for `status`. */
import { CRITICAL_RULES, FRAGMENTATION_ALERT } from '../../maintenance/planner/defragmentation.ts';
import type { Action, ClusterState, Plan, Refusal } from '../../maintenance/planner/types.ts';
import type { MaintenanceReport, QuotaForecast } from '../../maintenance/status.ts';
import { memberText } from '../../util/names.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { nullable } from '../../util/values.ts';
import { actionJson, actionText, planJson, refusalsText } from '../maintenance/plan.ts';
import { nextWindow, nextWindowText } from '../output/schedule.ts';
import { labelled, type Text } from '../output/text.ts';

/** These rules mean that no action is needed, so `nothing is due` is sufficient. */
const BENIGN_RULES: ReadonlySet<Refusal['rule']> = new Set([
  'not-needed',
  'done',
  'kubernetes-compacts',
  'etcd-compacts',
  'compaction-off',
  'no-time-known',
]);

export function maintenanceText(
  maintenance: MaintenanceReport | Error,
  forecast: QuotaForecast | undefined,
  nowMs: number,
  isVerbose: boolean,
): Text {
  if (maintenance instanceof Error) return `maintenance: unknown, because the cluster probe failed: ${maintenance.message}`;
  const { observation, plan, enabled } = maintenance;
  const { state } = observation;
  const { failure } = state.past;
  const window = nextWindow(maintenance.window, nowMs);
  const steps = plan.steps.map(({ action }) => actionText(action, state)).join(', then ');
  const next =
    plan.action === undefined
      ? idleText(plan)
      : `${steps}${pauseText(plan.action, state)}${enabled ? '' : '; run it manually, because maintenance.enabled is off'}`;
  const refusals = plan.refusals.filter(({ rule }) => plan.action !== undefined || !plan.complete || !BENIGN_RULES.has(rule));
  // During NOSPACE, the next step of that problem is the plan.
  const showsPlan = isVerbose || !state.alarms.some(({ type }) => type === 'NOSPACE');
  return [
    isVerbose && compactionText(maintenance, nowMs),
    showsPlan && [`maintenance: ${next}`, refusalsText(refusals, 'not now')],
    plan.againMs !== undefined && plan.action === undefined && !plan.complete && `next attempt: in ${duration(plan.againMs - nowMs)}`,
    window && nextWindowText('maintenance', window),
    failure !== undefined && `the last round failed ${duration(nowMs - failure.atMs)} ago (${failure.rule}): ${failure.reason}`,
    fragmentationText(maintenance),
    (isVerbose || forecast?.reachedMs !== undefined) && forecastText(forecast, nowMs),
    labelled('note', observation.caveats?.metricsUrl ?? []),
  ];
}

/** Members with the same rules share a line. */
function fragmentationText({ fragmented = [], enabled }: MaintenanceReport): Text {
  const groups = Map.groupBy(fragmented, ({ refusals }) => refusals.map(({ rule }) => rule).join());
  return Array.from(groups.values(), (group) => {
    const reasons = [
      ...(enabled ? [] : ['maintenance.enabled: false']),
      ...group[0]!.refusals.map(({ rule, message }) => `rule ${rule}: ${message}`),
    ];
    const members = group.map(({ member }) => member).join(', ');
    return `alert ${FRAGMENTATION_ALERT} for ${members}: ${reasons.length === 0 ? 'the next round clears it' : `keeps firing, because of ${reasons.join('; ')}`}`;
  });
}

/** While the cluster is unhealthy, it is unknown whether anything is due. */
function idleText({ complete, refusals }: Plan): string {
  if (complete) return 'nothing is due';
  return refusals.some(({ rule }) => CRITICAL_RULES.has(rule)) ? 'waiting until the cluster is healthy' : 'due, but NOT POSSIBLE';
}

function duration(ms: number): string {
  return formatDurationShort(Math.max(0, ms));
}

function pauseText(action: Action, { members }: ClusterState): string {
  if (action.kind !== 'defrag') return '';
  const member = members.find(({ id }) => id === action.member);
  const estimateNote = member?.rate.learned === false ? ', a rough estimate' : '';
  return ` (${member?.name ?? action.member} blocked for about ${formatDurationShort(Math.max(1, action.predictedMs))}${estimateNote})`;
}

function compactionText({ observation: { state } }: MaintenanceReport, nowMs: number): string {
  const { past, compactRevision, revision, kubernetes } = state;
  const reached =
    compactRevision === undefined ? 'unknown' : compactRevision > 0n ? `to revision ${compactRevision} of ${revision}` : 'never';
  const own =
    past.compaction &&
    `last compacted by etcd-warden ${duration(nowMs - past.compaction.atMs)} ago, to revision ${past.compaction.revision}`;
  return `compacted: ${[reached, own, kubernetes === true ? 'Kubernetes compacts this cluster' : undefined].filter(Boolean).join('; ')}`;
}

function forecastText(forecast: QuotaForecast | undefined, nowMs: number): string {
  if (forecast === undefined) return 'forecast: unknown, because there are too few measurements';
  const { member, bytesPerDay, reachedMs, from } = forecast;
  const growth = `growth ${formatBytes(bytesPerDay)} per day${from === 'samples' ? '' : ', based on backup sizes'}`;
  return reachedMs === undefined
    ? `forecast: the quota will not be reached (${growth})`
    : `forecast: ${memberText(member)} will reach its quota in ${duration(reachedMs - nowMs)} (${growth})`;
}

export function maintenanceJson(maintenance: MaintenanceReport | Error, forecast: QuotaForecast | undefined): Record<string, unknown> {
  if (maintenance instanceof Error) return { error: maintenance.message };
  const { observation, plan, enabled, fragmented = [] } = maintenance;
  const { state, notes } = observation;
  const { compaction, failure } = state.past;
  const { steps, refusals, noSpace, again } = planJson(plan, state);
  const time = (ms: number): string => new Date(ms).toISOString();
  return nullable({
    enabled,
    noSpace,
    next: plan.action && actionJson(plan.action, state),
    steps,
    refusals,
    again,
    window: nextWindow(maintenance.window, state.nowMs),
    fragmented,
    revision: state.revision,
    compactRevision: state.compactRevision,
    kubernetes: state.kubernetes,
    compaction: compaction && { time: time(compaction.atMs), revision: compaction.revision },
    failure: failure && { ...failure, atMs: undefined, time: time(failure.atMs) },
    forecast: forecast && {
      member: forecast.member,
      bytesPerDay: forecast.bytesPerDay,
      quotaReached: forecast.reachedMs === undefined ? null : time(forecast.reachedMs),
      from: forecast.from,
    },
    notes,
  });
}
