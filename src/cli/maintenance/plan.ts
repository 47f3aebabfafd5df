/** Formats a maintenance plan for `--dry-run`, the confirmation prompt and `status`. */
import { count, plural } from '../../util/words.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { majority } from '../../etcd/cluster/voters.ts';
import { contentText } from '../../maintenance/planner/live-data.ts';
import { MIN_MEASURABLE_BYTES } from '../../maintenance/planner/defrag-rate.ts';
import type { Action, ClusterState, Gate, MemberState, Plan, Refusal } from '../../maintenance/planner/types.ts';
import { needsLiveCount } from '../../maintenance/planner/quota/pressure.ts';
import { EXPECTED_REFUSALS } from '../../telemetry/thresholds.ts';
import type { Observation } from '../../maintenance/types.ts';
import { pick } from '../output/json.ts';
import { aboutMember, rulesText } from '../output/rules.ts';
import { type Column, table } from '../output/table.ts';
import { labelled, type Text } from '../output/text.ts';
import { compareNames, nullable } from '../../util/values.ts';

/** Plans refer to members by ID. */
export function memberName(state: ClusterState, id: string): string {
  return state.members.find((member) => member.id === id)?.name ?? id;
}

function membersOf(action: Action, state: ClusterState): string[] {
  const ids = (): readonly string[] => {
    if (action.kind === 'compact') return [];
    if (action.kind === 'move-leader') return [action.from, action.to];
    return action.kind === 'defrag' ? [action.member] : action.members;
  };
  return ids().map((id) => memberName(state, id));
}

/** Returns a short description such as `defrag m2`. */
export function actionText(action: Action, state: ClusterState): string {
  const members = membersOf(action, state);
  switch (action.kind) {
    case 'compact':
      return `compact to revision ${action.revision}`;
    case 'await-snapshot':
      return `wait until the snapshot from ${members.join(', ')} has been read`;
    case 'await-compaction':
      return `wait for the compaction on ${members.join(', ')}`;
    case 'move-leader':
      return `transfer leadership from ${members.join(' to ')}`;
    case 'defrag':
    case 'disarm':
      return `${action.kind} ${members.join(', ')}`;
  }
}

function reasonOf(action: Action): string {
  switch (action.kind) {
    case 'compact':
      return `to revision ${action.revision}: ${action.why}`;
    case 'await-snapshot':
      return `a client is reading a snapshot from this member, so compaction would free no space; waits up to ${formatDurationShort(action.atMostMs)}`;
    case 'await-compaction':
      return 'a compaction is still running';
    case 'disarm':
    case 'move-leader':
    case 'defrag':
      return action.why;
  }
}

interface StepRow {
  readonly number: number;
  readonly action: Action;
  readonly state: ClusterState;
}

const STEPS: readonly Column<StepRow>[] = [
  { title: 'STEP', type: 'number', value: 'number' },
  { title: 'ACTION', value: ({ action }) => action.kind },
  {
    title: 'MEMBER',
    value: ({ action, state }) => membersOf(action, state).join(action.kind === 'move-leader' ? ' -> ' : ', ') || undefined,
  },
  { title: 'PAUSE', type: 'duration', value: ({ action }) => (action.kind === 'defrag' ? action.predictedMs : undefined) },
  { title: 'GAIN', type: 'bytes', value: ({ action }) => (action.kind === 'defrag' ? action.gainBytes : undefined) },
  { title: 'REASON', wrap: true, value: ({ action }) => reasonOf(action) },
];

/** Formats the steps, with the warnings and notes to read before confirming. */
export function planText(observation: Observation, plan: Plan): Text {
  const { state } = observation;
  const outages = outagesOf(plan, state);
  const rows = plan.steps.map(({ action }, index) => ({ number: index + 1, action, state }));
  return [
    needsLiveCount(state) && contentText(state),
    table(STEPS, rows),
    labelled('warning', [...gateWarningsOf(plan, outages.length > 0), ...outages]),
    labelled('note', [...knownBugNotesOf(plan, state), ...notesOf(observation, plan)]),
    refusalsText(plan.refusals, plan.action === undefined || plan.cannotEndNospace === true ? 'not done' : 'skipped'),
  ];
}

function isKnownBug({ rule, verdict }: Gate): boolean {
  return rule === 'version-hazard' && verdict === 'warned';
}

/** @param hasOutage its warning says more than that of the rule `single-member` */
function gateWarningsOf({ gates, action }: Plan, hasOutage: boolean): string[] {
  if (action === undefined) return [];
  return gates
    .filter(({ verdict }) => verdict === 'overridden' || verdict === 'warned')
    .filter((gate) => !isKnownBug(gate) && !(hasOutage && gate.rule === 'single-member'))
    .map(aboutMember);
}

/** These bugs stop no step, and the table of a dry run lists them. While etcd rejects writes, they only distract. */
function knownBugNotesOf({ gates, action, noSpace }: Plan, { members }: ClusterState): string[] {
  const bugs = gates.filter(isKnownBug);
  if (bugs.length === 0 || action === undefined || noSpace) return [];
  const versions = new Set(members.filter(({ reachable }) => reachable).map(({ version }) => version));
  return [`etcd ${[...versions].join(' and ')} has ${count(bugs.length, 'known bug')} related to maintenance, listed by --dry-run`];
}

/** Lists the refusals, sorted by rule and then by member. Only those that block work show their rule, to look it up. */
export function refusalsText(refusals: readonly Refusal[], label: string): Text {
  const order = [...new Set(refusals.map(({ rule }) => rule))];
  const sorted = refusals.toSorted((a, b) => order.indexOf(a.rule) - order.indexOf(b.rule) || compareNames(a.member ?? '', b.member ?? ''));
  const [expected, blocking] = [sorted.filter(isExpected), sorted.filter((refusal) => !isExpected(refusal))];
  return [rulesText(blocking, () => label), rulesText(expected, () => label, { namesRule: false })];
}

function isExpected({ rule }: Refusal): boolean {
  return EXPECTED_REFUSALS.has(rule);
}

/**
 * Describes the cluster-wide outage while a member is paused. Everything stops if the other voters have no quorum.
 * Writes and lease renewals stop if the member is the leader. The list is empty if the other members can continue.
 */
export function outagesOf(plan: Plan, state: ClusterState): string[] {
  const pauses = plan.steps.flatMap(({ action }) => (action.kind === 'defrag' ? [action] : []));
  const durations = (actions: typeof pauses): string =>
    actions
      .map(({ member, predictedMs }) => `about ${formatDurationShort(Math.max(1, predictedMs))} (${memberName(state, member)})`)
      .join(', then ');
  const voters = state.members.filter(({ voter }) => voter);
  const up = voters.filter(({ reachable }) => reachable).length;
  const needed = majority(voters.length);
  if (pauses.length > 0 && up - 1 < needed) {
    const reason =
      voters.length === 1
        ? 'it has only one voter'
        : `it needs ${needed} of ${voters.length} voters, and ${up} ${plural(up, 'is', 'are')} reachable`;
    return [`the whole cluster is unavailable for ${durations(pauses)}: no writes, no reads, no lease renewals, because ${reason}`];
  }
  const leading = pauses.filter(({ leads }) => leads);
  if (leading.length === 0) return [];
  return [
    `the whole cluster accepts no writes and renews no leases for ${durations(leading)}: the leader is defragmented, because no other voter can take over leadership`,
  ];
}

/** Returns notes on how reliable the plan is, and on what the cluster probe found. */
function notesOf({ state: { members }, notes }: Observation, plan: Plan): string[] {
  const names = (some: readonly MemberState[]): string =>
    some
      .map(({ name }) => name)
      .toSorted(compareNames)
      .join(', ');
  const paused = new Set(plan.steps.flatMap(({ action }) => (action.kind === 'defrag' ? [action.member] : [])));
  const unmeasured = members.filter(({ id, rate }) => paused.has(id) && !rate.learned);
  const withoutMetrics = members.filter(
    ({ reachable, gauges, gaugesError }) => reachable && gauges === undefined && gaugesError !== undefined,
  );
  const errors = [...Map.groupBy(withoutMetrics, ({ gaugesError }) => gaugesError!)];
  return [
    ...(unmeasured.length === 0
      ? []
      : [
          `the predicted pause of ${names(unmeasured)} assumes ${formatBytes(unmeasured[0]!.rate.bytesPerSecond)}/s: no defragmentation of ${formatBytes(MIN_MEASURABLE_BYTES)} or more has been measured yet`,
        ]),
    ...errors.map(([error, some]) => `some rules were not checked, because the metrics of ${names(some)} cannot be read: ${error}`),
    ...notes.filter((note) => !errors.some(([error]) => note.includes(error))),
  ];
}

export function planJson(plan: Plan, state: ClusterState): Record<string, unknown> {
  return {
    complete: plan.complete,
    noSpace: plan.noSpace,
    steps: plan.steps.map(({ action }) => actionJson(action, state)),
    refusals: plan.refusals.map((refusal) => pick(refusal, 'rule', 'member', 'message', 'hint')),
    gates: plan.gates.map((gate) => pick(gate, 'rule', 'member', 'verdict', 'message')),
    again: plan.againMs === undefined ? null : new Date(plan.againMs).toISOString(),
  };
}

export function actionJson(action: Action, state: ClusterState): Record<string, unknown> {
  const { predictedMs, gainBytes, leads } = action.kind === 'defrag' ? action : {};
  const revision = action.kind === 'compact' ? action.revision : null;
  return nullable({
    action: action.kind,
    members: membersOf(action, state),
    why: reasonOf(action),
    revision,
    predictedMs,
    gainBytes,
    leads,
  });
}
