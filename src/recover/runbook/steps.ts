/** Orders the `recover` commands of all hosts. Each command checks its own host, so the steps repeat none of its work. Pure. */
import { type ClientFacts, clientSteps } from '../../restore/plan/clients.ts';
import { step, THIS_HOST, whereOf } from '../../restore/plan/step.ts';
import type { PlanStep } from '../../restore/plan/types.ts';
import type { Command, Note } from '../../step.ts';
import { command } from '../../util/quote.ts';
import { locationOf, type RunbookMember, type RunbookMembers } from './members.ts';

export interface RunbookCommands {
  /** They copy the data to the first host, if only this one has it. */
  readonly fetch: readonly Command[];
  readonly recover: string;
  /** What the first host needs for it. */
  readonly recoverNotes: readonly Note[];
  joinOf(member: RunbookMember): string;
  readonly joinNotes: readonly Note[];
  /** For the members that do not run. */
  readonly lateJoinNotes: readonly Note[];
  /** Set if the stores of this host may not learn of the recovery. */
  readonly accept: string | undefined;
  readonly acceptNotes: readonly Note[];
}

export interface RunbookFacts extends RunbookMembers {
  readonly commands: RunbookCommands;
  readonly clients: ClientFacts;
  /** The operator has named the source, so no other disk can replace it. */
  readonly isNamed: boolean;
  /** The operator has given `--lost`. */
  readonly hasLost: boolean;
}

export function runbookSteps(facts: RunbookFacts): PlanStep[] {
  const running = facts.others.filter(({ isRunning }) => isRunning);
  const silent = facts.others.filter(({ isRunning }) => !isRunning);
  return [
    ...keepOff(silent, facts),
    ...fetch(facts),
    { ...recover(silent, facts), ...(running.length > 0 && { parallel: true }) },
    ...running.map((member) => joinAtOnce(member, facts)),
    ...accept(facts),
    ...clientSteps(facts.clients),
    ...silent.map((member) => joinLater(member, facts)),
  ];
}

function namesOf(members: readonly RunbookMember[], separator = ', '): string {
  return members.map(({ name }) => name).join(separator);
}

function on(member: RunbookMember): Pick<PlanStep, 'where' | 'member'> {
  return { where: member.isLocal ? whereOf({ ...member, here: true }) : locationOf(member), member: member.name };
}

function keepOff(silent: readonly RunbookMember[], { isNamed }: RunbookFacts): PlanStep[] {
  if (silent.length === 0) return [];
  const survivorNote = 'if one still has its disk, run its `--join` first, and add the printed --survivor value to `recover`';
  return [
    step({
      name: 'stop-others',
      title: 'start the members that do not respond, or else keep them off until they join',
      why: 'they may only be cut off from this host. Old members that run can form a second cluster, and clients would write to it',
      where: silent.map(locationOf).join(', '),
      notes: isNamed ? [] : [survivorNote],
      decision: true,
    }),
  ];
}

function fetch({ first, commands }: RunbookFacts): PlanStep[] {
  if (commands.fetch.length === 0) return [];
  return [
    step({
      name: 'fetch',
      title: `copy the data to ${first.name}, and remove that copy after the recovery`,
      why: 'only this host has it',
      where: THIS_HOST,
      member: first.name,
      commands: commands.fetch,
    }),
  ];
}

/** `--lost` is never added: with it, the operator states that those hosts are off. */
function recover(silent: readonly RunbookMember[], { first, commands, hasLost }: RunbookFacts): PlanStep {
  const lostNote = `it may ask which members are lost. A script declares them with ${command('--lost', namesOf(silent, ','))}`;
  return step({
    name: 'recover',
    title: 'recover the cluster',
    why: 'the command builds a cluster of one member. It keeps the old data, and continues after an interruption',
    ...on(first),
    commands: [commands.recover],
    answer: 'the data that it would use and what is lost, then a question. At the end, "RECOVERED"',
    notes: [...commands.recoverNotes, ...(silent.length === 0 || hasLost ? [] : [lostNote])],
  });
}

const JOIN_ANSWER = 'what is lost, then a question. At the end, "JOINED"';

function joinAtOnce(member: RunbookMember, { commands }: RunbookFacts): PlanStep {
  return step({
    name: 'join',
    title: 'at the same time, stop each running member and join it',
    why: '`recover` waits until these members have stopped, and they wait for the new cluster',
    ...on(member),
    commands: [commands.joinOf(member)],
    answer: JOIN_ANSWER,
    notes: commands.joinNotes,
    parallel: true,
  });
}

function joinLater(member: RunbookMember, { commands }: RunbookFacts): PlanStep {
  return step({
    name: 'join',
    title: 'join each old host as soon as it returns, one at a time',
    why: 'two old members can form the old cluster again, and accept writes',
    ...on(member),
    commands: [commands.joinOf(member)],
    answer: JOIN_ANSWER,
    notes: [...commands.joinNotes, ...commands.lateJoinNotes, 'replace each host that will not return: docs/guides/recovery.md'],
  });
}

function accept({ commands }: RunbookFacts): PlanStep[] {
  if (commands.accept === undefined) return [];
  return [
    step({
      name: 'accept',
      title: 'accept the new cluster, and back it up',
      why: 'the stores of this host may have no record that the new cluster replaces the old one. Until they have, it is not protected',
      where: THIS_HOST,
      commands: [commands.accept],
      notes: commands.acceptNotes,
    }),
  ];
}
