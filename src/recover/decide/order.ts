/** The order of the steps. */
import { hasChangedHost, RECORD_STEP, WAITING_STEP } from './progress.ts';
import { othersOf } from './members.ts';
import type { ConfirmedRebuild, JoinStepName, PastRun, RebuildStepName, UndoStepName } from './types.ts';

export interface HostShape {
  readonly hasData: boolean;
  readonly pods: readonly string[];
  readonly units?: readonly string[];
  readonly dependents: readonly string[];
  /** Set if only an operator can change etcd's settings. */
  readonly operated?: object | undefined;
}

export const STORE_STEPS = ['publish', 'backup'] as const;

export function rebuildOrder(host: HostShape, rebuild: Omit<ConfirmedRebuild, 'lost'>): RebuildStepName[] {
  const { clusters, controlPlane, verifiesInPlace = false } = rebuild;
  const stops = controlPlane?.isNewHost !== true || (controlPlane.leftovers ?? []).length > 0;
  return [
    ...only(othersOf(clusters).length > 0, WAITING_STEP),
    ...only(stops && hasControlPlane(host), 'stop-clients'),
    ...only(stops, 'stop-etcd'),
    ...only(controlPlane !== undefined, 'control-plane'),
    'restore',
    ...only(host.operated === undefined, 'configure'),
    ...only(!verifiesInPlace, 'check'),
    'start-etcd',
    ...only(verifiesInPlace, 'check'),
    ...only(hasClients(host), 'start-clients'),
    RECORD_STEP,
    ...only(hasApiServer(host), 'restart-kubelet'),
    ...only(controlPlane !== undefined, 'register-node'),
    ...STORE_STEPS,
  ];
}

export function joinOrder(host: HostShape): JoinStepName[] {
  return [
    ...only(hasControlPlane(host), 'stop-clients'),
    'stop-etcd',
    'wait',
    'join',
    ...only(hasClients(host), 'start-clients'),
    ...only(hasApiServer(host), 'restart-kubelet'),
  ];
}

/** Returns the steps of an undo up to the start of the old member. */
export function takeBackOrder(host: HostShape, run: PastRun): UndoStepName[] {
  const isAnnounced = run.mode === 'rebuild' && (run.claimSerial !== undefined || run.mayHaveServed === true);
  return [
    ...only(hasControlPlane(host), 'undo-stop-clients'),
    ...only(run.mode === 'join' && run.successor !== undefined, 'undo-leave'),
    'undo-stop-etcd',
    'undo-restore',
    // The daemons must not take the old cluster for a superseded one when it starts.
    ...only(isAnnounced, 'undo-withdraw'),
  ];
}

export function undoOrder(host: HostShape, run: PastRun): UndoStepName[] {
  if (!hasChangedHost(run)) return [];
  const starts = run.mode === 'join' || run.rebuild.controlPlane?.isNewHost !== true;
  // These had no old member to depend on. The API server of a unit usually has the other members too.
  const unbound = [...(host.units ?? []), ...((run.mode === 'rebuild' ? run.rebuild.controlPlane?.leftovers : undefined) ?? [])];
  const startsClients = (starts && host.hasData && hasClients(host)) || unbound.length > 0;
  return [...takeBackOrder(host, run), ...only(starts, 'undo-start-etcd'), ...only(startsClients, 'undo-start-clients')];
}

export function hasApiServer({ pods, units = [] }: HostShape): boolean {
  return pods.includes('kube-apiserver') || units.length > 0;
}

export function hasControlPlane({ pods, units = [] }: HostShape): boolean {
  return pods.length + units.length > 0;
}

function hasClients(host: HostShape): boolean {
  return hasControlPlane(host) || host.dependents.length > 0;
}

function only<const Name>(isNeeded: boolean, name: Name): Name[] {
  return isNeeded ? [name] : [];
}
