/** Opens a StatefulSet for `recover`: checks it and the permissions, takes the lock, and cleans up afterwards. */
import type { JobContext } from '../../context.ts';
import { asError, refused } from '../../errors.ts';
import { listOf, objectsOf, textOf } from '../../kubernetes/json.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { Kubectl, type Permission } from '../../platform/statefulset/kubectl.ts';
import { type EtcdStatefulSet, findEtcdStatefulSet } from '../../platform/statefulset/read.ts';
import { fetchNeighbors, fetchWorkload } from '../../platform/statefulset/workload.ts';
import type { PodMember, WardenContainer } from '../../restore/plan/statefulset/types.ts';
import { findWardenContainer } from '../../restore/plan/statefulset/jobs.ts';
import { command } from '../../util/quote.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { lostOf } from '../decide/pods/declarations.ts';
import type { SetCommand, SetShape } from '../decide/pods/types.ts';
import { needsNewPvc } from '../decide/pods/volumes.ts';
import { findGitOps, type FoundGitOps } from './gitops.ts';
import { Helpers, type HelperSettings } from './helpers.ts';
import { JournalStore, type PodJournal } from './journal.ts';
import type { ExaminedPod } from './pod-state.ts';
import { claimsOf } from './pods.ts';

const CLEAN_UP_TIMEOUT_MS = 20_000;

type Context = Pick<JobContext, 'signal' | 'progress' | 'now' | 'logger'>;

export interface FoundSet {
  readonly set: EtcdStatefulSet;
  readonly warden: WardenContainer | undefined;
  /** From the last recovery, if the StatefulSet has no replicas and so does not show its members. */
  readonly initialCluster: string | undefined;
}

export interface SessionRequest {
  readonly kubeContext: string | undefined;
  readonly namespace: string | undefined;
  readonly name: string;
  readonly command: SetCommand;
  /** It changes neither data nor the StatefulSet, and so needs no lock. */
  readonly isReadOnly: boolean;
  /** The value of `--timeout`. */
  readonly timeoutMs: number | undefined;
  /** The width of the terminal, for the tables that a helper pod renders. */
  readonly width: number;
  /** Applies the operator's flags to what was found. */
  readonly readSettings: (found: FoundSet) => Promise<HelperSettings>;
  readonly warn: (message: string) => void;
}

/** Its signal also aborts if the lock is lost. */
export interface Session extends Context, Pick<SessionRequest, 'command' | 'timeoutMs' | 'width'> {
  readonly kubectl: Kubectl;
  readonly set: EtcdStatefulSet;
  readonly shape: SetShape;
  readonly gitOps: FoundGitOps;
  readonly members: readonly PodMember[];
  readonly initialCluster: string;
  readonly helpers: Helpers;
  readonly store: JournalStore;
  /** Of the last recovery of this StatefulSet. */
  readonly journal: PodJournal | undefined;
}

export async function withSession<T>(request: SessionRequest, context: Context, work: (session: Session) => Promise<T>): Promise<T> {
  const { name, isReadOnly } = request;
  context.progress({ step: 'look', message: `reading the StatefulSet ${name}` });
  const kubectl = await Kubectl.open(request.kubeContext, request.namespace, context.signal);
  await requirePermissions(kubectl, PERMISSIONS, context.signal);
  const ended = new AbortController();
  const store = new JournalStore(kubectl, name, AbortSignal.any([context.signal, ended.signal]));
  const cleanUps = [(late: AbortSignal) => store.unlock(late)];
  try {
    if (!isReadOnly) await store.lock(context.progress);
    const session = await readSession(request, kubectl, store, { ...context, signal: store.signal });
    const { helpers } = session;
    if (!isReadOnly) await helpers.removeEarlier();
    cleanUps.unshift((late) => helpers.closeAll(late));
    await helpers.createFilesSecret();
    return await work(session);
  } finally {
    ended.abort();
    for (const cleanUp of cleanUps) {
      const failure = await cleanUp(abortAfter(CLEAN_UP_TIMEOUT_MS)).catch(asError);
      if (failure instanceof Error) request.warn(`the next run cleans up after this one: ${failure.message}`);
    }
  }
}

async function readSession(request: SessionRequest, kubectl: Kubectl, store: JournalStore, context: Context): Promise<Session> {
  const { name, timeoutMs, width } = request;
  const { set, objects } = await readObjects(kubectl, name, context.signal);
  const uid = textOf(set.object.metadata?.uid);
  const [{ journal, retired }, gitOps] = await Promise.all([store.read(uid), findGitOps(kubectl, set, context.signal)]);
  const settings = await request.readSettings({
    set,
    warden: findWardenContainer(objects, set),
    initialCluster: set.replicas === 0 ? (journal ?? retired)?.initialCluster : undefined,
  });
  const deletesPvcs = set.object.spec?.persistentVolumeClaimRetentionPolicy?.whenScaled === 'Delete';
  return {
    ...context,
    command: { ...request.command, lost: lostOf(request.command.lost, journal) },
    timeoutMs,
    width,
    kubectl,
    set,
    shape: { name, replicas: set.replicas, deletesPvcs, hasGitOps: gitOps.pausable.length > 0 },
    gitOps,
    members: settings.input.members,
    initialCluster: settings.request.initialCluster,
    helpers: new Helpers(kubectl, settings, context),
    store,
    journal,
  };
}

export async function readObjects(
  kubectl: Kubectl,
  name: string,
  signal: AbortSignal,
): Promise<{ set: EtcdStatefulSet; objects: JsonObject[] }> {
  const [object, objects] = await Promise.all([fetchWorkload(kubectl, 'statefulset', name, signal), fetchNeighbors(kubectl, signal)]);
  const owner = objectsOf(object.metadata?.ownerReferences).find((each) => each.controller === true);
  if (owner !== undefined)
    throw refused(
      `the StatefulSet ${name} belongs to the ${textOf(owner.kind)} ${textOf(owner.name)}, whose operator would undo every step`,
      `use the recovery of that operator. It can take a backup as a file: \`${command('etcd-warden', 'export', 'latest', 'snapshot.db')}\``,
    );
  const { container } = findEtcdStatefulSet([object]);
  const references = [
    ...listOf(container.envFrom).map((each) => each?.configMapRef?.name),
    ...listOf(container.env).map((each) => each?.valueFrom?.configMapKeyRef?.name),
  ];
  const configMapNames = [...new Set(references.flatMap((each) => textOf(each) || []))].map((each) => `configmap/${each}`);
  const configMaps = await kubectl.get(configMapNames, signal);
  return { set: findEtcdStatefulSet([object, ...configMaps]), objects };
}

/** Every run needs these. */
export const PERMISSIONS = Object.entries({
  'statefulsets.apps': ['get', 'patch'],
  pods: ['get', 'list', 'watch', 'create', 'delete'],
  'pods/exec': ['create'],
  persistentvolumeclaims: ['get'],
  configmaps: ['get', 'create', 'patch', 'delete'],
}).flatMap(([resource, verbs]) => verbs.map((verb): Permission => [verb, resource]));

const TO_CREATE_PVCS: readonly Permission[] = [['create', 'persistentvolumeclaims']];
const TO_REPLACE_PVCS: readonly Permission[] = [
  ...TO_CREATE_PVCS,
  ['delete', 'persistentvolumeclaims'],
  ['get', 'persistentvolumes', ''],
  ['patch', 'persistentvolumes', ''],
];

/** @throws WardenError `refused` */
export async function requirePermissions(kubectl: Kubectl, permissions: readonly Permission[], signal: AbortSignal): Promise<void> {
  const denied = await kubectl.findDenied(permissions, signal);
  if (denied.length === 0) return;
  throw refused(
    `this context lacks these permissions in the namespace ${kubectl.namespace}: ${denied.join(', ')}`,
    'use a context that has them; docs/guides/recovery-statefulset.md lists all',
  );
}

/** Checks now that PVCs can be replaced later. @returns the warnings for the screen */
export async function checkNewPvcs(
  { kubectl, set, signal }: { readonly kubectl: Kubectl; readonly set: EtcdStatefulSet; readonly signal: AbortSignal },
  pods: readonly ExaminedPod[],
): Promise<string[]> {
  const renewed = pods.filter(needsNewPvc);
  if (renewed.length === 0) return [];
  const lost = renewed.filter(({ volume }) => volume.kind === 'unknown');
  const missing = renewed.filter(({ claims }) => claims.length === 0);
  // This throws if the StatefulSet has no template for one.
  for (const { member } of [...lost, ...missing]) claimsOf(set, member);
  await requirePermissions(kubectl, lost.length > 0 ? TO_REPLACE_PVCS : TO_CREATE_PVCS, signal);
  return lost.map(
    ({ name, claim }) => `${name} gets a new PVC ${claim}. Its PersistentVolume is kept, but \`--undo\` does not bind it again`,
  );
}
