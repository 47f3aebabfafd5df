/** Shortens the steps after a restore to one screen, without their explanations. Pure. */
import { majority } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import { PLATFORM_TABLE, STOP_PURPOSE } from '../../platform/platform-table.ts';
import { killPods, unparkPods } from '../../platform/static-pods.ts';
import type { Command, Step } from '../../step.ts';
import { capitalize } from '../../util/words.ts';
import { described, sequence } from '../../util/script.ts';
import { kubeadmConfigReminders, settingsToChange } from './changed-settings.ts';
import { losesTls, LOST_TLS_NOTE } from './members.ts';
import { certificateNotes, hasApiServers, manualStartOf, unitsOf, usesOtherKubernetes } from './steps.ts';
import type { InputAfterRestore, MemberSettings, PlanInput, PlanStep } from './types.ts';

/** The steps after a restore, by what they do. */
export interface RemainingParts {
  /** The members that were restored on this host, and those of other hosts. */
  readonly restored: readonly MemberSettings[];
  readonly others: readonly MemberSettings[];
  readonly moveCopies: readonly PlanStep[];
  readonly stopClients: PlanStep | undefined;
  readonly stopEtcd: PlanStep | undefined;
  readonly configure: readonly PlanStep[];
  readonly startEtcd: readonly PlanStep[];
  readonly check: PlanStep;
  /** Undefined if they are restarted instead. */
  readonly startClients: PlanStep | undefined;
  readonly restartClients: readonly PlanStep[];
  readonly cleanUp: PlanStep;
}

export interface BriefSteps {
  readonly steps: readonly Step[];
  /** The number of the step that must succeed before clients return. Undefined if a later step starts them. */
  readonly lastBeforeClients: number | undefined;
  readonly aroundSwap: AroundSwap | undefined;
}

export function briefSteps(input: InputAfterRestore, parts: RemainingParts): BriefSteps {
  const beforeClients = [
    ...moveCopies(parts),
    ...stop(input, parts),
    ...settingsToChange(input, parts.restored),
    ...restoreOthers(input, parts),
    start(input, parts),
    check(input, parts),
  ];
  const controlPlane = startControlPlane(parts);
  return {
    steps: [...beforeClients, ...controlPlane, ...kubeadmConfigReminders(input, parts.restored), ...parts.restartClients.map(shortened)],
    lastBeforeClients: controlPlane.length > 0 ? undefined : beforeClients.length,
    aroundSwap: aroundSwap(input),
  };
}

/** The commands for static pods only make sense together, so they are pasted as one. */
function asOne(purpose: string, commands: readonly Command[]): Command[] {
  return commands.length === 0 ? [] : [described(purpose, sequence(commands))];
}

function moveCopies(parts: RemainingParts): Step[] {
  const commands = parts.moveCopies.flatMap((step) => step.commands);
  return commands.length === 0 ? [] : [{ title: 'Move each copy of a manifest away, because the kubelet may run it', commands }];
}

function stop(input: InputAfterRestore, { stopClients: clients, stopEtcd: etcd }: RemainingParts): Step[] {
  if (clients === undefined && etcd === undefined) return [];
  const clientCommands = asOne('Stop the control plane, and wait until its processes have exited.', clients?.commands ?? []);
  const etcdCommands = input.platform === 'kubeadm' ? asOne(STOP_PURPOSE, etcd?.commands ?? []) : (etcd?.commands ?? []);
  const subjects = [
    ...(clients === undefined ? [] : [clientCommands.length > 0 ? 'the control plane' : "etcd's clients"]),
    ...(etcd === undefined ? [] : ['etcd']),
  ];
  const hadOtherHosts = input.host.oldVoters > 1;
  const notes = etcd === undefined ? [] : (PLATFORM_TABLE[input.platform].stop('etcd').notes ?? []);
  return [
    {
      title: `Stop ${subjects.join(', then ')}${hadOtherHosts ? ', on every host' : ''}`,
      commands: [...clientCommands, ...etcdCommands],
      notes: etcd !== undefined && hadOtherHosts ? [...notes, 'start no old member again, unless it has restored data'] : notes,
    },
  ];
}

function restoreOthers(input: PlanInput, { others }: RemainingParts): Step[] {
  if (others.length === 0) return [];
  const names = others.map(({ name }) => name).join(', ');
  return [{ title: `Restore ${names} too, unless done; each must name cluster ${hex(input.cluster.clusterId)}`, commands: [] }];
}

function start(input: PlanInput, { restored, others, startEtcd }: RemainingParts): Step {
  const size = restored.length + others.length;
  const subject = size === 1 ? 'Start etcd' : 'Start every member';
  const commands = startEtcd.flatMap((step) => step.commands);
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

function check(input: PlanInput, { restored, others, check: { commands } }: RemainingParts): Step {
  const size = restored.length + others.length;
  const title = size === 1 ? 'Check it' : `Check the cluster once all ${size} members run`;
  return { title, commands, notes: certificateNotes(input, [...restored, ...others]) };
}

function startControlPlane({ startClients }: RemainingParts): Step[] {
  if (startClients === undefined || startClients.commands.length === 0) return [];
  const commands = asOne('Put the manifests back. The API server starts first.', startClients.commands);
  return [{ title: 'Only if that has succeeded, start the control plane', commands, notes: startClients.notes }];
}

function shortened({ title, commands, notes }: PlanStep): Step {
  return { title: capitalize(title), commands, notes };
}

interface AroundSwap {
  readonly stop: Command;
  readonly start: Command;
}

/** @returns undefined if no known command starts etcd on the restored directory */
function aroundSwap(input: InputAfterRestore): AroundSwap | undefined {
  const { platform, host, targets } = input;
  const usesOtherDirectory = targets.some(({ movedFrom }) => movedFrom !== undefined);
  if (platform === 'plain' || usesOtherDirectory || manualStartOf(input) !== undefined) return undefined;

  const { stop, start } = PLATFORM_TABLE[platform];
  const stops = unitsOf(input).flatMap((unit) => stop(unit).commands);
  const starts = unitsOf(input).flatMap(start);
  // The control plane caches revisions, which a rollback lowers.
  const pods = hasApiServers(input) && !usesOtherKubernetes(input) ? host.knownPods : [];
  if (pods.length === 0) return { stop: described(STOP_PURPOSE, sequence(stops)), start: described('Start etcd.', sequence(starts)) };
  return {
    stop: described(
      'Stop the control plane and etcd, and wait until their processes have exited.',
      sequence([...killPods(pods), ...stops]),
    ),
    start: described('Start etcd and the control plane.', sequence([...starts, ...unparkPods(...pods)])),
  };
}
