/** Chooses the steps that remain after a restore, and the commands that take it back. */
import { majority } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import { PLATFORM_TABLE, STOP_PURPOSE } from '../../platform/platform-table.ts';
import { killPods, RESTART_KUBELET, unparkPods } from '../../platform/static-pods.ts';
import type { Command, Step } from '../../step.ts';
import { capitalize } from '../../util/words.ts';
import { described, sequence } from '../../util/script.ts';
import { clientFactsOf, clientSteps, RESTART_CLIENTS, restartControllers } from './clients.ts';
import { kubeadmConfigReminders, settingsToChange } from './configure.ts';
import { losesTls, LOST_TLS_NOTE } from './members.ts';
import { planRestore } from './plan.ts';
import { certificateNotes, hasApiServers, manualStartOf, unitsOf, usesOtherKubernetes } from './steps.ts';
import type { MemberPlan, PlanInput, PlanStep, PlanStepName, RestorePlan } from './types.ts';

// Chooses the steps that remain after a restore, and shortens them to one screen. The commands are those of the plan.
// Its explanations, and whatever does not apply to this host, are left out. Pure.

export interface BriefSteps {
  readonly steps: readonly Step[];
  /** The number of the step that must succeed before clients return. Undefined if a later step starts them. */
  readonly lastBeforeClients: number | undefined;
  readonly aroundSwap: AroundSwap | undefined;
}

/** Returns the full steps that remain on this host after these members have been restored. */
export function remainingSteps({ steps, platform }: RestorePlan, members: readonly string[]): PlanStep[] {
  // A Job restores one volume of a StatefulSet. Only the plan that created the Job knows the other volumes.
  if (platform.name === 'statefulset') return [];
  const later = steps.slice(steps.findLastIndex(({ name }) => name === 'restore') + 1);
  return later.filter(({ member }) => member === undefined || members.includes(member));
}

interface Remaining {
  readonly input: PlanInput;
  /** The members that were restored on this host, and those of other hosts. */
  readonly restored: readonly MemberPlan[];
  readonly others: readonly MemberPlan[];
  /** Merges the steps that have this name. Returns undefined if there is none. */
  readonly planned: (name: PlanStepName) => Pick<PlanStep, 'commands' | 'notes'> | undefined;
}

/** @returns undefined for a volume of a StatefulSet, whose plan has the steps */
export function briefSteps(input: PlanInput, plan: RestorePlan, members: readonly string[]): BriefSteps | undefined {
  if (input.platform === 'statefulset') return undefined;
  if (PLATFORM_TABLE[input.platform].rancher !== undefined) {
    // RKE2 and k3s cannot use a data directory, so it is for a plain etcd.
    const plain = { ...input, platform: 'plain' } as const;
    return briefSteps(plain, planRestore(plain), members);
  }
  const full = remainingSteps(plan, members);
  const remaining: Remaining = {
    input,
    restored: plan.members.filter(({ name }) => members.includes(name)),
    others: plan.members.filter(({ name }) => !members.includes(name)),
    planned(name) {
      const named = full.filter((each) => each.name === name);
      if (named.length === 0) return undefined;
      return { commands: named.flatMap(({ commands }) => commands), notes: [...new Set(named.flatMap(({ notes }) => notes))] };
    },
  };
  const beforeClients = [
    ...moveCopies(remaining),
    ...stop(remaining),
    ...settingsToChange(input, remaining.restored),
    ...restoreOthers(remaining),
    start(remaining),
    check(remaining),
  ];
  const reminders = kubeadmConfigReminders(input, remaining.restored);
  const startsClients = (remaining.planned('start-clients')?.commands.length ?? 0) > 0;
  return {
    steps: [...beforeClients, ...startKubernetes(remaining), ...reminders, ...restartClients(remaining)],
    lastBeforeClients: startsClients ? undefined : beforeClients.length,
    aroundSwap: aroundSwap(input),
  };
}

/** The commands for static pods only make sense together, so they are pasted as one. */
function asOne(purpose: string, commands: readonly Command[]): Command[] {
  return commands.length === 0 ? [] : [described(purpose, sequence(commands))];
}

function moveCopies({ planned }: Remaining): Step[] {
  const commands = planned('move-copies')?.commands;
  return commands === undefined ? [] : [{ title: 'Move each copy of a manifest away, because the kubelet may run it', commands }];
}

function stop({ input, planned }: Remaining): Step[] {
  const [clients, etcd] = [planned('stop-clients'), planned('stop-etcd')];
  if (clients === undefined && etcd === undefined) return [];
  const clientCommands = asOne('Stop the control plane, and wait until its processes have exited.', clients?.commands ?? []);
  const etcdCommands = input.platform === 'kubeadm' ? asOne(STOP_PURPOSE, etcd?.commands ?? []) : (etcd?.commands ?? []);
  const subjects = [
    ...(clients === undefined ? [] : [clientCommands.length > 0 ? 'the control plane' : "etcd's clients"]),
    ...(etcd === undefined ? [] : ['etcd']),
  ];
  const hadOtherHosts = (input.host?.oldVoters ?? 0) > 1;
  const notes = etcd === undefined ? [] : (PLATFORM_TABLE[input.platform].stop('etcd').notes ?? []);
  return [
    {
      title: `Stop ${subjects.join(', then ')}${hadOtherHosts ? ', on every host' : ''}`,
      commands: [...clientCommands, ...etcdCommands],
      notes: etcd !== undefined && hadOtherHosts ? [...notes, 'start no old member again, unless it has restored data'] : notes,
    },
  ];
}

function restoreOthers({ input, others }: Remaining): Step[] {
  if (others.length === 0) return [];
  const names = others.map(({ name }) => name).join(', ');
  return [{ title: `Restore ${names} too, unless done; each must name cluster ${hex(input.cluster.clusterId)}`, commands: [] }];
}

function start({ input, restored, others, planned }: Remaining): Step {
  const size = restored.length + others.length;
  const subject = size === 1 ? 'Start etcd' : 'Start every member';
  const commands = planned('start-etcd')?.commands ?? [];
  const manualStart = manualStartOf(input);
  if (manualStart !== undefined) return { title: `${subject}: ${manualStart}`, commands };
  if (input.platform !== 'plain')
    return { title: size === 1 ? subject : `${subject}; none is ready until ${majority(size)} of ${size} run`, commands };
  const isWithoutTls = restored.some(({ clientUrls }) => losesTls(input, clientUrls));
  return {
    title: 'Start etcd with these flags, plus its others, such as TLS and the quota',
    commands,
    notes: [...(isWithoutTls ? [LOST_TLS_NOTE] : []), ...formerDirectoryNotes(input)],
  };
}

/** A script or an unknown supervisor may have started the old etcd, and would do so again after a reboot. */
function formerDirectoryNotes({ targets }: PlanInput): string[] {
  const former = targets.find(({ movedFrom }) => movedFrom !== undefined)?.movedFrom;
  return former === undefined ? [] : [`change whatever starts etcd too, or it returns to ${former}`];
}

function check({ input, restored, others, planned }: Remaining): Step {
  const size = restored.length + others.length;
  const title = size === 1 ? 'Check it' : `Check the cluster once all ${size} members run`;
  return { title, commands: planned('check')?.commands ?? [], notes: certificateNotes(input, [...restored, ...others]) };
}

function startKubernetes({ input, planned }: Remaining): Step[] {
  const clients = planned('start-clients');
  if (clients === undefined || !hasApiServers(input)) return [];
  const { notes } = clients;
  if (clients.commands.length === 0) return [{ title: 'Start the API servers, controller managers and schedulers', commands: [], notes }];
  const commands = asOne('Put the manifests back. The API server starts first.', clients.commands);
  return [{ title: 'Only if that has succeeded, start the control plane', commands, notes }];
}

function restartClients({ input, restored, others, planned }: Remaining): Step[] {
  const hasKubelets = hasApiServers(input) && (planned('restart-caches')?.commands.length ?? 0) > 0;
  const kubernetes: Step[] = [
    { title: 'Find volumes and nodes newer than this data: Kubernetes has lost them', commands: [] },
    {
      title: "Restart the clients with caches: each node's kubelet, then controllers",
      commands: [RESTART_KUBELET, sequence(restartControllers('kubectl'))],
    },
  ];
  return clientSteps(RESTART_CLIENTS, clientFactsOf(input, [...restored, ...others])).flatMap(({ name, title, commands, notes }) =>
    name === 'restart-caches' && hasKubelets ? kubernetes : [{ title: capitalize(title), commands, notes }],
  );
}

interface AroundSwap {
  readonly stop: Command;
  readonly start: Command;
}

/** @returns undefined if no known command starts etcd on the restored directory */
function aroundSwap(input: PlanInput): AroundSwap | undefined {
  const { platform, host, targets } = input;
  const usesOtherDirectory = targets.some(({ movedFrom }) => movedFrom !== undefined);
  if (platform === 'plain' || usesOtherDirectory || manualStartOf(input) !== undefined) return undefined;

  const { stop, start } = PLATFORM_TABLE[platform];
  const stops = unitsOf(input).flatMap((unit) => stop(unit).commands);
  const starts = unitsOf(input).flatMap(start);
  // The control plane caches revisions, which a rollback lowers.
  const pods = hasApiServers(input) && !usesOtherKubernetes(input) ? (host?.knownPods ?? []) : [];
  if (pods.length === 0) return { stop: described(STOP_PURPOSE, sequence(stops)), start: described('Start etcd.', sequence(starts)) };
  return {
    stop: described(
      'Stop the control plane and etcd, and wait until their processes have exited.',
      sequence([...killPods(pods), ...stops]),
    ),
    start: described('Start etcd and the control plane.', sequence([...starts, ...unparkPods(...pods)])),
  };
}
