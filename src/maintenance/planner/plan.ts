/**
 * Plans a round. The plan depends only on the cluster state. Two daemons that observe the same state choose the same
 * step, so they never defragment two members concurrently, even without a lock.
 */
import { memberArgument } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { diskFilled } from './gates.ts';
import { probablyFullOfLiveData } from './live-data.ts';
import { draftPlan } from './next-step.ts';
import type { ClusterState, Gate, Plan, Policy, Refusal, RoundRequest, Rule, Work } from './types.ts';
import { isZeroId, type ManualCommands, type RuleCheck, viewOf } from './view.ts';

export function plan(state: ClusterState, policy: Policy, request: RoundRequest): Plan {
  const { refusals, gates, ...draft } = draftPlan(state, policy, request);
  const commands = manualCommandsOf(state, policy);
  return {
    ...draft,
    refusals: refusals.map((check) => refusalOf(check, commands)),
    gates: gates.map(({ rule, member, verdict, message }): Gate => ({ rule, member, verdict, message })),
  };
}

// Determines which commands an operator can run now. All code that suggests a maintenance command uses these functions, so
// that no suggested command is refused.

/** What an operator must resolve before any command can clear NOSPACE. */
export type OperatorDecision =
  /** Delete keys, or raise the quota. */
  | 'space'
  /** Make room on a member's disk. */
  | 'disk'
  /** Promote or remove a learner: it is too full, and etcd does not defragment learners. */
  | 'learner'
  /** Start or replace members, or repair their disks and network. */
  | 'members'
  /** Determine which members have the correct data. */
  | 'data'
  /** Upgrade etcd, or accept the risk. */
  | 'release'
  /** Stop another client. */
  | 'program'
  /** The obstacle clears automatically: check again in a minute. */
  | 'wait';

export type RecoveryAdvice =
  | { readonly kind: 'not-armed' }
  | {
      readonly kind: 'command';
      /** The arguments after `etcd-warden`. */
      readonly args: readonly string[];
      /** A member is down, so each defragmentation may briefly pause the whole cluster. */
      readonly degraded: boolean;
      /** Why nothing must be compacted or defragmented. Absent if the command frees space first. */
      readonly disarmOnly?: string;
    }
  | { readonly kind: 'decision'; readonly decision: OperatorDecision; readonly refusals: readonly Refusal[] };

export type ManualWork = Exclude<Work, { readonly kind: 'routine' | 'cut' }>;

export const RECOVERY = { kind: 'defrag', members: 'all', worthwhile: false, degraded: false, yes: true } as const satisfies ManualWork;
const DISARM: ManualWork = { kind: 'disarm', yes: true };

/**
 * Returns the command that would clear NOSPACE now, or what an operator must decide first. The daemon may also act
 * automatically, in which case the plan of a `routine` round has an action.
 */
export function recoveryAdviceOf(state: ClusterState, policy: Policy): RecoveryAdvice {
  const noSpaceAlarms = state.alarms.filter(({ type }) => type === 'NOSPACE');
  if (noSpaceAlarms.length === 0) return { kind: 'not-armed' };
  const works: readonly ManualWork[] = noSpaceAlarms.every(({ memberId }) => isOrphan(memberId, state))
    ? [DISARM]
    : [RECOVERY, { ...RECOVERY, degraded: true }];
  // A manual command overrides this rule, so it would fill the disk again.
  const filled = diskFilled(viewOf(state, policy, { kind: 'routine', since: state.nowMs }));
  if (filled.length > 0) return { kind: 'decision', decision: 'disk', refusals: filled.map((check) => refusalOf(check, NO_COMMAND)) };
  const found = works.find((work) => refusalsOf(work, state, policy).length === 0);
  const full = found?.kind === 'defrag' ? probablyFullOfLiveData(viewOf(state, policy, { ...found, since: state.nowMs })) : undefined;
  if (full !== undefined) return { kind: 'decision', decision: 'space', refusals: [refusalOf(full, NO_COMMAND)] };
  if (found !== undefined) return commandAdviceOf(found, state, policy);
  const refusals = refusalsOf(works[0]!, state, policy);
  const concernsLearner = ({ member }: Refusal): boolean => state.members.some(({ name, voter }) => name === member && !voter);
  const decision = decisionOf(refusals);
  const isLearnerFull = decision === 'space' && refusals.filter(({ rule }) => SPACE_RULES.includes(rule)).every(concernsLearner);
  if (decision === 'disk') return { kind: 'decision', decision, refusals: refusals.filter(({ rule }) => rule === 'disk-space') };
  return { kind: 'decision', decision: isLearnerFull ? 'learner' : decision, refusals };
}

/** The alarm outlives its cause, as after a manual defragmentation. Then `disarm` is enough. */
function commandAdviceOf(work: ManualWork, state: ClusterState, policy: Policy): RecoveryAdvice {
  const { action } = planManualWork(work, state, policy);
  if (action?.kind !== 'disarm') return { kind: 'command', args: argsOf(work, state), degraded: work.kind === 'defrag' && work.degraded };
  // With a member down, only `defrag --degraded` may disarm.
  const simplest = hasEffect(DISARM, state, policy) ? DISARM : work;
  const disarmOnly = work.kind === 'disarm' ? 'the alarm belongs to a removed member' : 'enough space is free';
  return { kind: 'command', args: argsOf(simplest, state), degraded: false, disarmOnly };
}

/**
 * Returns why a manual command with --yes and no other flags would be refused now. The result is empty if the command
 * would do its work or has nothing to do.
 */
export function refusalsOf(work: ManualWork, state: ClusterState, policy: Policy): readonly Refusal[] {
  const { refusals, action, complete, cannotEndNospace: cannotClearNoSpace } = planManualWork(work, state, policy);
  if ((action !== undefined || complete) && cannotClearNoSpace !== true) return [];
  // The hints of a refused command must not suggest the same command again.
  return refusals.map((check) => refusalOf(check, NO_COMMAND));
}

/** Whether a manual command would change anything now. */
export function hasEffect(work: ManualWork, state: ClusterState, policy: Policy): boolean {
  return planManualWork(work, state, policy).action !== undefined && refusalsOf(work, state, policy).length === 0;
}

/** Returns the arguments after `etcd-warden`. Under NOSPACE etcd grants no lock, so only --no-coordinate always works. */
export function argsOf(work: ManualWork, { alarms, members: all }: Pick<ClusterState, 'alarms' | 'members'>): readonly string[] {
  const nameOf = (id: string): string => {
    const { name = id } = all.find((member) => member.id === id) ?? {};
    return all.filter((member) => member.name === name).length === 1 ? memberArgument(name, id) : id;
  };
  const members =
    work.kind !== 'defrag' || work.worthwhile
      ? []
      : work.members === 'all'
        ? ['--all']
        : work.members.flatMap((id) => ['--member', nameOf(id)]);
  return [
    work.kind,
    ...members,
    ...(work.kind === 'compact' && work.keep !== undefined && 'revisions' in work.keep ? ['--keep', String(work.keep.revisions)] : []),
    '--yes',
    ...(work.kind === 'defrag' && work.degraded ? ['--degraded'] : []),
    ...(alarms.some(({ type }) => type === 'NOSPACE') ? ['--no-coordinate'] : []),
  ];
}

const NO_COMMAND: ManualCommands = { all: undefined, due: undefined };

/** Provides the commands for hints. Each command is planned only when a hint needs it. */
function manualCommandsOf(state: ClusterState, policy: Policy): ManualCommands {
  const isNoSpaceActive = state.alarms.some(({ type }) => type === 'NOSPACE');
  const first = (works: readonly ManualWork[]): string | undefined => {
    const found = works.find((work) => hasEffect(work, state, policy));
    return found && `\`${command('etcd-warden', ...argsOf(found, state))}\``;
  };
  let all: { readonly text: string | undefined } | undefined;
  let due: typeof all;
  return {
    get all() {
      all ??= { text: first(isNoSpaceActive ? [RECOVERY, { ...RECOVERY, degraded: true }] : [RECOVERY]) };
      return all.text;
    },
    get due() {
      due ??= { text: first([{ ...RECOVERY, worthwhile: true }]) };
      return due.text;
    },
  };
}

function refusalOf({ rule, member, message, hint }: RuleCheck, commands: ManualCommands): Refusal {
  const text = typeof hint === 'function' ? hint(commands) : hint;
  return { rule, member, message, ...(text === undefined ? {} : { hint: text }) };
}

/** Plans as a new command would: it ignores configured limits and holds no lock. */
function planManualWork(work: ManualWork, state: ClusterState, policy: Policy): ReturnType<typeof draftPlan> {
  const nowMs = state.nowMs + 1;
  const binding = { compaction: false, emergencyKeep: false, allowSingleMember: false, settle: false, keep: false };
  const lock = { state: 'without', detail: undefined } as const;
  return draftPlan({ ...afterOrphanDisarm(state), nowMs, lock }, { ...policy, binding }, { ...work, since: nowMs });
}

/** A command first disarms the alarms of removed members. That step does not show whether it can clear the others. */
function afterOrphanDisarm(state: ClusterState): ClusterState {
  const alarms = state.alarms.filter(({ type, memberId }) => type !== 'NOSPACE' || !isOrphan(memberId, state));
  return alarms.some(({ type }) => type === 'NOSPACE') ? { ...state, alarms } : state;
}

function isOrphan(id: string, { members }: ClusterState): boolean {
  return !isZeroId(id) && !members.some((member) => member.id === id);
}

const SPACE_RULES: readonly Rule[] = ['live-data', 'above-threshold', 'nothing-to-gain', 'not-armed'];
const DECISIONS: readonly (readonly [OperatorDecision, readonly Rule[]])[] = [
  ['data', ['corrupt-alarm', 'members-disagree']],
  ['members', ['no-quorum', 'member-down', 'learner-catching-up', 'leader-stays', 'quorum-at-risk', 'single-member', 'member-slow']],
  ['disk', ['disk-space']],
  ['space', SPACE_RULES],
  ['release', ['version-hazard', 'version-unchecked']],
  ['program', ['foreign-snapshot']],
];

function decisionOf(refusals: readonly Refusal[]): OperatorDecision {
  return DECISIONS.find(([, rules]) => refusals.some(({ rule }) => rules.includes(rule)))?.[0] ?? 'wait';
}
