/** Plans a rolling change of etcd settings without an outage: one member at a time, the leader last. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { Member } from '../../etcd/types.ts';
import { type MemberHost, PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { type NewSetting, writtenSettings } from '../../platform/settings.ts';
import { asFurtherWay, type Step } from '../../step.ts';
import { plural } from '../../util/words.ts';
import { quote } from '../../util/quote.ts';
import { findLocalMembers } from '../local-members.ts';
import { restartHazards, withPrecautions } from '../members/next-restart.ts';
import type { CheckContext } from '../types.ts';
import { commandBuildersOf, type CommandTarget, etcdctlCommand, locationOf, wardenCommand } from './command-builders.ts';
import { detectHostSetup } from './host-setup.ts';

export type { NewSetting as Setting } from '../../platform/settings.ts';

/**
 * @param rounds all members get the settings of one round before the next round starts
 * @param unchanged the names of the members to leave out
 * @throws only when the signal aborts
 */
export async function planRollout(
  checkContext: CheckContext,
  rounds: readonly (readonly NewSetting[])[],
  unchanged: readonly string[] = [],
): Promise<readonly Step[]> {
  const { cluster, context, view } = checkContext;
  const steps = rollingSteps({ cluster, context, view, host: await detectHostSetup(checkContext), rounds, unchanged });
  const hazards = restartHazards(await findLocalMembers(cluster, view, context.signal));
  return asFurtherWay('to change the settings, one member at a time', withPrecautions(steps, hazards));
}

// Orders a rolling change: one member at a time, the leader last. Leadership is transferred first, because an election
// would block all writes for a second or more.

export interface RollingPlan extends CommandTarget, Pick<CheckContext, 'view'> {
  readonly host: MemberHost;
  readonly rounds: readonly (readonly NewSetting[])[];
  /** The names of the members to leave out. */
  readonly unchanged?: readonly string[];
}

export function rollingSteps(plan: RollingPlan): Step[] {
  const { host, view } = plan;
  const { changeAll, change, changeWaits = false, keepChange } = PLATFORM_TABLE[host.platform];
  const rounds = plan.rounds.filter(({ length }) => length > 0);
  if (rounds.length === 0) return [];
  if (changeAll !== undefined) return changeAll(rounds, host);
  let leader = view.members.find(({ id }) => id === view.leader);
  const changing = view.members.filter(({ name }) => plan.unchanged?.includes(name) !== true);
  const steps: Step[] = [];
  for (const settings of rounds) {
    if (change === undefined) steps.push(settingsStep(settings));
    for (const member of inOrder(changing, leader)) {
      // etcd hands over its leadership when it gets SIGTERM.
      const successor = member === leader && !changeWaits ? successorOf(member, view.members) : undefined;
      if (successor !== undefined) {
        steps.push(transferLeadershipStep(member, successor, plan));
        leader = successor;
      }
      steps.push(changeStep(member, settings, plan), ...(changeWaits ? [] : [checkStep(plan)]));
    }
  }
  return keepChange === undefined ? steps : [...steps, keepChange];
}

/** A member that is down comes first, because no other member may be restarted until it is back. Learners do not count toward quorum. */
function inOrder(members: readonly Member[], leader: Member | undefined): readonly Member[] {
  const rank = (member: Member): number => (member === leader ? 3 : !member.reachable ? 0 : member.learner ? 1 : 2);
  return members.toSorted((a, b) => rank(a) - rank(b));
}

function successorOf(leader: Member, members: readonly Member[]): Member | undefined {
  const voters = members.filter((member) => member !== leader && !member.learner && member.reachable);
  return voters.find(({ readMs }) => readMs !== undefined) ?? voters[0];
}

function changeStep(member: Member, settings: readonly NewSetting[], plan: RollingPlan): Step {
  const { host, view } = plan;
  const { change, changeWaits = false } = PLATFORM_TABLE[host.platform];
  const what = change === undefined ? 'restart etcd with these settings' : `set ${assignments(settings)} and restart etcd`;
  const stops = view.voters <= 2 && !member.learner;
  const inTurn = changeWaits && view.members.length > 1 ? ', one member at a time' : '';
  // The title has the warning that the command would ask about.
  const complete = (line: string): string => commandBuildersOf(plan).complete(changeWaits && stops ? `${line} --yes` : line);
  return {
    title: `${what}${inTurn}${stops ? '; the cluster accepts no writes until it is back' : ''}`,
    where: locationOf(member),
    commands: change?.(settings, host).map(complete) ?? [],
  };
}

function checkStep(plan: RollingPlan): Step {
  const { host, view } = plan;
  const all = plural(view.members.length, 'the member responds again', `all ${view.members.length} members respond and there is a leader`);
  const { settle = '' } = PLATFORM_TABLE[host.platform];
  return { title: `${settle}continue only when ${all}`, commands: [wardenCommand(plan, 'status', '--cluster-only')] };
}

const WITHOUT_ETCDCTL = 'if etcdctl is not found, skip this step: the restart then blocks writes for one election';

function transferLeadershipStep(leader: Member, successor: Member, plan: RollingPlan): Step {
  const args = ['move-leader', hex(successor.id)];
  const title = `transfer leadership to ${labelOf(successor)}`;
  const { etcdctl } = PLATFORM_TABLE[plan.host.platform];
  return etcdctl === undefined
    ? { title, commands: [etcdctlCommand(plan, leader.endpoint ?? leader.clientUrls[0], ...args)] }
    : { title, where: locationOf(leader), commands: [etcdctl(...args)], notes: [WITHOUT_ETCDCTL] };
}

function settingsStep(settings: readonly NewSetting[]): Step {
  const { flags, environment } = writtenSettings(settings.map(({ flag, value }) => [flag, value]));
  return {
    title: 'these are the new settings, as flags and as environment variables. Use only one form: etcd does not start if it finds both',
    commands: [...flags, ...Object.entries(environment).map((pair) => pair.join('='))].map(quote),
  };
}

function assignments(settings: readonly NewSetting[]): string {
  return settings.map(({ flag, value }) => `${flag}=${value}`).join(' and ');
}
