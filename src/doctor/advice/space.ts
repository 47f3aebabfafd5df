/** Advice for NOSPACE recovery. Each command is checked with the maintenance planner first. */
import { type OperatorDecision, recoveryAdviceOf } from '../../maintenance/planner/plan.ts';
import { asFurtherWay } from '../../step.ts';
import { learnerSteps } from './members.ts';
import type { Adviser } from './types.ts';

const DECISIONS: Readonly<Record<OperatorDecision, string>> = {
  space: 'delete unneeded keys, or raise the quota',
  disk: "make room on the member's disk: a defragmentation writes a second copy of the database",
  learner: 'promote or remove the learner: etcd does not defragment learners',
  members: 'bring the other members back: until then, no command can clear NOSPACE',
  data: 'find out which member has the wrong data: until then, no command can clear NOSPACE',
  release: 'upgrade etcd, or accept the risk with `maintenance.allowHazardousVersions`',
  program: 'stop the client that is reading from the members',
  wait: 'wait a minute, and check again',
};

/** The doctor's finding provides the steps that raise the quota. */
export const spaceSteps: Adviser = (finding, facts) => {
  const { measured, steps = [] } = finding;
  const { maintenance, warden } = facts;
  if (maintenance === undefined) return steps;
  const recovery = recoveryAdviceOf(maintenance.state, maintenance.policy);
  if (recovery.kind === 'command' && recovery.disarmOnly !== undefined)
    return [
      {
        title: 'disarm NOSPACE',
        why: `${recovery.disarmOnly}, but etcd accepts no writes until the alarm is disarmed`,
        commands: [warden(...recovery.args)],
        answer: '"done"',
      },
    ];
  if (recovery.kind === 'command') {
    const pauseWarning = recovery.degraded ? '. A member is down, so the whole cluster may pause briefly' : '';
    const { live } = maintenance.state;
    const isUnmeasured = live?.whole === false && live.estimatedBytes === undefined;
    return [
      {
        title: 'compact, defragment all members one at a time, and disarm NOSPACE',
        why: `etcd accepts no writes until this is done${pauseWarning}`,
        commands: [warden(...recovery.args)],
        answer: '"done"',
        ...(isUnmeasured && { notes: ['the live keys could not be measured; if they fill the quota, delete keys or raise the quota'] }),
      },
    ];
  }
  if (recovery.kind === 'not-armed') return [];
  const { message = measured, hint, member } = recovery.refusals[0] ?? {};
  if (recovery.decision === 'learner') {
    const [first, ...others] = learnerSteps({ ...finding, subject: member }, facts);
    if (first !== undefined) return [{ ...first, why: `${message}, and etcd does not defragment learners` }, ...others];
  }
  const decision = {
    title: DECISIONS[recovery.decision],
    why: message,
    commands: [],
    notes: hint === undefined ? [] : [hint],
    decision: true,
  };
  return recovery.decision === 'space' ? [decision, ...asFurtherWay('to raise the quota', steps)] : [decision];
};

/** The same step as that of {@link spaceSteps}, so that it is listed once. */
export const diskSteps: Adviser = ({ measured, remedy }) => [
  { title: DECISIONS.disk, why: measured, commands: [], notes: remedy === undefined ? [] : [remedy], decision: true },
];
