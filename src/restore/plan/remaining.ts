/** Builds the steps that remain on this host after a restore. Unlike a plan, they stop only what still runs. Pure. */
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { killPods } from '../../platform/static-pods.ts';
import { type BriefSteps, briefSteps, type RemainingParts } from './brief.ts';
import { clientFactsOf, clientSteps, stopClientsNotes, UNKNOWN_API_SERVERS } from './clients.ts';
import { configureSteps } from './configure.ts';
import { guessedUrlWarnings, memberSettings } from './members.ts';
import { THIS_HOST } from './step.ts';
import {
  check,
  cleanUp,
  hasApiServers,
  kubernetesClientsOf,
  moveCopies,
  startClients,
  startMembers,
  stopClients,
  stopMembers,
  usesOtherKubernetes,
} from './steps.ts';
import type { InputAfterRestore, PlanStep } from './types.ts';

export interface RemainingSteps {
  /** In the form of a plan, for scripts. */
  readonly steps: readonly PlanStep[];
  /** For one screen. Undefined in a StatefulSet. */
  readonly brief: BriefSteps | undefined;
  /** About the settings in the steps. */
  readonly warnings: readonly string[];
}

/** @param restored the names of the members that were restored on this host */
export function remainingSteps(given: InputAfterRestore, restored: readonly string[]): RemainingSteps {
  // A Job restores one volume of a StatefulSet. Only the plan that created the Job knows the other volumes.
  if (given.platform === 'statefulset') return { steps: [], brief: undefined, warnings: [] };
  // RKE2 and k3s cannot use a data directory, so it is for a plain etcd.
  const input: InputAfterRestore = PLATFORM_TABLE[given.platform].rancher === undefined ? given : { ...given, platform: 'plain' };
  const parts = partsOf(input, restored);
  const steps = [
    parts.moveCopies,
    parts.stopClients,
    parts.stopEtcd,
    parts.configure,
    parts.startEtcd,
    parts.check,
    parts.startClients,
    parts.restartClients,
    parts.cleanUp,
  ];
  return { steps: steps.flatMap((part) => part ?? []), brief: briefSteps(input, parts), warnings: guessedUrlWarnings(input) };
}

function partsOf(input: InputAfterRestore, restored: readonly string[]): RemainingParts {
  const members = memberSettings(input);
  const isForThisHost = ({ member }: PlanStep): boolean => member === undefined || restored.includes(member);
  // As with kubeadm's external etcd. They may still run, so it is not enough to start them.
  const areApiServersElsewhere = hasApiServers(input) && (input.host.knownPods.length === 0 || usesOtherKubernetes(input));
  const staleApiServers = areApiServersElsewhere ? UNKNOWN_API_SERVERS : undefined;
  const isKubernetes = input.source.kubernetes !== false || areApiServersElsewhere;
  return {
    restored: members.filter(({ name }) => restored.includes(name)),
    others: members.filter(({ name }) => !restored.includes(name)),
    moveCopies: moveCopies(input),
    stopClients: stopRunningClients(input),
    stopEtcd: stopRunningEtcd(input),
    configure: configureSteps(input, members).filter(isForThisHost),
    startEtcd: startMembers(input, members).filter(isForThisHost),
    check: check(input, members),
    startClients: areApiServersElsewhere ? undefined : startClients(input),
    restartClients: clientSteps(
      clientFactsOf(input, members, isKubernetes ? { ...kubernetesClientsOf(input), staleApiServers } : undefined),
    ),
    cleanUp: cleanUp(input, members),
  };
}

function stopRunningClients(input: InputAfterRestore): PlanStep | undefined {
  const { runningOn, startedPods, knownPods } = input.host;
  const stop = { ...stopClients(input), notes: stopClientsNotes(input) };
  const hasStartedPods = hasApiServers(input) && startedPods.length > 0 && !usesOtherKubernetes(input);
  if (hasStartedPods) return { ...stop, commands: killPods(startedPods) };
  const hasHeldPods = hasApiServers(input) && knownPods.length > startedPods.length;
  return runningOn === undefined || hasHeldPods ? undefined : { ...stop, commands: [], answer: undefined };
}

function stopRunningEtcd(input: InputAfterRestore): PlanStep | undefined {
  const { mustStopEtcd, oldVoters } = input.host;
  if (!mustStopEtcd) return undefined;
  const stop = stopMembers(input);
  const others = 'stop the other members of the old cluster too. Do not start one again unless it has restored data';
  const why = 'it must not run while its data or settings change';
  return { ...stop, why, where: THIS_HOST, notes: [...stop.notes, ...(oldVoters > 1 ? [others] : [])] };
}
