/** Implements `member replace`. */
import { refuseBesideSuccessor } from '../../backup/succession/guard.ts';
import type { JobContext } from '../../context.ts';
import { type DataPaths, inspectDataDir } from '../../data-dir/data-dir.ts';
import { asError, refused, WardenError } from '../../errors.ts';
import { accessOf, accessThrough } from '../../etcd/client/access.ts';
import { etcdctl } from '../../etcd/client/etcdctl.ts';
import { healthyOf } from '../../etcd/cluster/voters.ts';
import { withClusterLock } from '../../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../../etcd/coordination/coordination.ts';
import type { RecordedDifference } from '../../etcd/hashkv/recorded-difference.ts';
import { hex } from '../../etcd/ids.ts';
import { openMaintenanceClient } from '../../etcd/kv/maintenance-client.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { type Platform, PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { detectPlatform } from '../../platform/platform.ts';
import { readRancherNode } from '../../platform/instances/distributions.ts';
import { locateManifest, staticPodService } from '../../platform/service/static-pods.ts';
import { unitService } from '../../platform/service/systemd.ts';
import { type SidecarPod, sidecarPodOf } from '../../platform/sidecar.ts';
import { readOwnNamespace } from '../../platform/statefulset/hosts.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import type { Step } from '../../step.ts';
import { clusterOf } from '../../store/stores.ts';
import { command } from '../../util/quote.ts';
import type { StepDone } from '../procedure.ts';
import { lastingAccessOf, needsLogin, reachesOtherVoter } from '../requests.ts';
import type { MemberGate } from '../rules.ts';
import { type ReplaceOutcome, runReplace } from './actions.ts';
import { missingDataText, symptomsOf } from './diagnose.ts';
import { openShiftGates, replaceGates } from './gates.ts';
import { readReplaceLoss } from './loss.ts';
import { nameOf, subjectOf, validRecord } from './next-step.ts';
import { type OtherEndpoints, loginGate, withOtherEndpoints, flagsText } from './other-endpoints.ts';
import { rancherReplacement, statefulSetGates } from './platforms.ts';
import { gatherEvidence, podManager, probeReplaceState } from './probe.ts';
import { openRecordStore, readLocalRecord } from './record.ts';
import type { LocalService, ReplaceTiming, StepContext } from './step-context.ts';
import { type PlannedStep, plannedSteps } from './step-text.ts';
import type { ReplaceState, Symptom } from './types.ts';

export interface ReplaceRequest {
  readonly cluster: string;
  /** A name or hex ID. */
  readonly member: string;
  /** Required if the member has already been removed. */
  readonly peerUrls: readonly string[] | undefined;
  /** Undefined if the data is on another host. */
  readonly dataPaths: DataPaths | undefined;
  readonly managedBy:
    | { readonly unit: string; readonly environmentFile: string | undefined }
    | { readonly staticPod: string }
    | { readonly manager: LocalService }
    | undefined;
  readonly healthy: boolean;
  readonly degraded: boolean;
  readonly dataMoved: boolean;
  /** Defaults to one hour. */
  readonly waitMs: number | undefined;
  readonly platform: Platform | undefined;
  /** Set if the caller has made the account already. */
  readonly loss?: LossAccount | undefined;
}

export interface ReplacePreview {
  readonly clusterId: bigint;
  readonly member: string;
  readonly memberId: bigint | undefined;
  readonly symptoms: readonly Symptom[];
  readonly gates: readonly MemberGate[];
  readonly steps: readonly PlannedStep[];
  readonly loss: LossAccount;
  /** Set on RKE2 and k3s, which replace members themselves. */
  readonly managedBy: { readonly platform: Platform; readonly reason: string; readonly procedure: readonly Step[] } | undefined;
  /** An earlier run has started the replacement. */
  readonly underWay: boolean;
  readonly notes: readonly string[];
}

export interface ReplaceTask {
  readonly preview: ReplacePreview;
  /** @throws WardenError the error of a step; the same request resumes from that step */
  run(events: ReplaceEvents): Promise<ReplaceOutcome>;
  close(): Promise<void>;
}

export interface ReplaceEvents extends Pick<StepContext, 'print' | 'confirm'> {
  readonly onStep: (step: StepDone) => void;
  /** Receives the progress of the steps, instead of the context. */
  readonly progress?: JobContext['progress'];
  /** What the operator has seen. */
  readonly loss: LossAccount;
}

const DEFAULT_TIMING: ReplaceTiming = { pollMs: 1_000, waitMs: 60 * 60_000, stopMs: 150_000 };

/**
 * Probes the cluster without changing anything.
 * @throws WardenError `usage`, `cluster-ids-disagree`, or the connection error if no member responds
 */
export async function openReplace(
  wanted: ReplaceRequest,
  context: JobContext,
  options: { readonly timing?: Partial<ReplaceTiming>; readonly root?: string } = {},
): Promise<ReplaceTask> {
  const { signal, logger, config, now } = context;
  const cluster = clusterOf(config, wanted.cluster);
  const { keyPrefix, name } = cluster;
  const access = accessOf(cluster);
  const pod = sidecarPodOf(cluster, config);
  const { request, manager } = inOwnPod(wanted, pod) ?? { request: wanted, manager: await findManager(wanted) };
  const runState: StepContext['runState'] = { record: undefined, dataMoved: request.dataMoved, checked: false };
  const probe = (inner: AbortSignal): Promise<ReplaceState> => probeReplaceState(request, { access, manager, runState, now }, inner);
  const through = (endpoints: readonly string[]): OtherEndpoints => ({ cluster: { ...cluster, endpoints }, file: config.file });
  const initialState = await probe(signal).catch(async (error: unknown) => {
    const stored = await readLocalRecord({ stateDir: config.stateDir, cluster: name, member: request.member });
    const record = stored && validRecord(stored, request.member, stored.clusterId, now().getTime());
    const recorded = record?.otherEndpoints?.length ? through(record.otherEndpoints) : undefined;
    throw await addDataDiagnosis(asError(error), request, recorded, signal);
  });
  // The record and the lock use only healthy members, because a damaged database returns wrong results.
  const healthyAccess = accessThrough(access, healthyEndpoints(initialState, access));
  const { clusterId } = initialState.view;
  const maintenanceClient = openMaintenanceClient(healthyAccess, { keyPrefix, clusterId });
  const recordStore = openRecordStore({
    maintenanceClient,
    keyPrefix,
    stateDir: config.stateDir,
    cluster: name,
    member: request.member,
    logger,
  });
  const coordination = cluster.coordinate ? openCoordination(healthyAccess, { keyPrefix, clusterId, logger }) : undefined;
  const close = async (): Promise<void> => {
    maintenanceClient.close();
    await coordination?.close();
  };
  // The lock is held only for single steps: an operator may need hours to start a member, and backups continue in the meantime.
  const lock: StepContext['lock'] = (purpose, work) =>
    withClusterLock(coordination, { work: 'memberReplace', purpose, keyPrefix, logger, progress: context.progress }, signal, work);
  try {
    runState.record = await recordStore.read(signal);
    const first = runState.record === undefined ? initialState : await probe(signal);
    refuseControlCharacters(first);
    await refuseBesideSuccessor(cluster, first.view, context);
    const readRecorded = async (): Promise<RecordedDifference | undefined> => {
      const { disagreement } = await (await import('../../maintenance/revision-times.ts')).readStoredTimes(cluster, context);
      return disagreement === 'unknown' ? undefined : disagreement;
    };
    const evidence = await gatherEvidence(first, access, { manager, dataPaths: request.dataPaths, readRecorded }, context);
    const query = {
      clusterIds: [hex(clusterId)],
      members: first.view.members,
      endpoints: access.endpoints,
      platform: request.platform ?? cluster.restore.platform,
      dataDirs: request.dataPaths === undefined ? [] : [request.dataPaths.dataDir],
    };
    const detected = await detectPlatform(query, signal, options.root);
    const { platform, reason } = detected;
    const { rancher } = PLATFORM_TABLE[platform];
    const managedBy = rancher && {
      platform,
      reason,
      procedure: rancherReplacement(
        rancher,
        { name: nameOf(first), id: subjectOf(first).old?.id },
        await readRancherNode(rancher, options.root),
      ),
    };
    const namespace = pod && (await readOwnNamespace());
    const podFacts = { pod, namespace, isManaged: manager !== undefined, hasPlatform: request.platform !== undefined };
    const { old, fresh } = subjectOf(first);
    const healthy = healthyEndpoints(first, access);
    const leaving = old ?? fresh;
    const hasOthers = healthyOf(first.view).some((member) => member !== leaving);
    const isOnlyWay = leaving !== undefined && hasOthers && !(await reachesOtherVoter(access, first.view, leaving, signal));
    const losesLogin = isOnlyWay && old !== undefined && (await needsLogin(access, signal));
    const gates = (state: ReplaceState): MemberGate[] => [
      ...openShiftGates(detected),
      ...statefulSetGates(state, podFacts),
      ...replaceGates(state, { ...request, evidence }),
      ...(losesLogin ? [loginGate(nameOf(first), through(healthy))] : []),
    ];
    const symptoms = old === undefined ? [] : symptomsOf(old, first, evidence);
    return {
      preview: {
        clusterId,
        member: nameOf(first),
        memberId: (old ?? fresh)?.id,
        symptoms,
        loss: request.loss ?? (await readReplaceLoss({ state: first, dataPaths: request.dataPaths, symptoms }, access, signal)),
        gates: gates(first),
        steps: plannedSteps(first, { access: healthyAccess, manager, dataDir: first.data?.dataDir, staying: evidence.staying }),
        managedBy,
        underWay: old === undefined && (first.record !== undefined || fresh !== undefined),
        notes: first.view.notes,
      },
      async run({ onStep, loss, progress = context.progress, ...events }) {
        if (managedBy !== undefined) throw new WardenError('refused', `${platform} replaces its members itself (${reason})`);
        logger.debug({ cluster: name, member: request.member, loss }, 'replacing a member');
        const timing = { ...DEFAULT_TIMING, ...(request.waitMs === undefined ? {} : { waitMs: request.waitMs }), ...options.timing };
        const { dataPaths } = request;
        const lasting = lastingAccessOf(access, healthy);
        const result = await runReplace(
          {
            ...events,
            access: lasting,
            probe: (inner) => probeReplaceState(request, { access: lasting, manager, runState, now, clusterId }, inner),
            gates,
            runState,
            manager,
            dataPaths,
            recordStore,
            lock,
            context: { ...context, progress },
            logger: logger.child({ cluster: name }),
            now,
            timing,
          },
          onStep,
        ).catch((error: unknown) => {
          const mayBeRemoved = old === undefined || runState.record !== undefined;
          if (!isOnlyWay || !mayBeRemoved || !(error instanceof WardenError)) throw error;
          throw withOtherEndpoints(error, nameOf(first), through(healthy));
        });
        return { ...result, warnings: [...result.warnings, ...alarmWarnings(result.state, runState.record?.oldId, access)] };
      },
      close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

/**
 * On the host of the broken member, often only its own endpoint is known. Its files may show what is wrong.
 * @param recorded the members that an interrupted run has found healthy
 */
async function addDataDiagnosis(
  failure: Error,
  { member, dataPaths }: ReplaceRequest,
  recorded: OtherEndpoints | undefined,
  signal: AbortSignal,
): Promise<Error> {
  if (signal.aborted || !(failure instanceof WardenError) || !['unreachable', 'timeout'].includes(failure.code)) return failure;
  if (recorded !== undefined)
    return new WardenError(failure.code, `${failure.message}; an earlier replacement of ${member} is unfinished`, {
      hint: `continue it through a healthy member: ${flagsText(recorded)}`,
      cause: failure,
    });
  const data = dataPaths === undefined ? undefined : await inspectDataDir(dataPaths, signal).catch(asError);
  const found =
    data === undefined ? [] : data instanceof Error ? [data.message] : data.data === 'none' ? [missingDataText(data)] : data.damage;
  return new WardenError(failure.code, [failure.message, ...found].join('; '), {
    hint: `specify a healthy member with --endpoints, not ${member} itself: the other members remove it and add it again`,
    cause: failure,
  });
}

/** The plan contains the member name in lines that operators read and run. */
function refuseControlCharacters(state: ReplaceState): void {
  const { old, fresh } = subjectOf(state);
  const name = nameOf(state);
  if (!/\p{Cc}/u.test(name)) return;
  const id = (old ?? fresh)?.id;
  throw refused(
    `the member name ${JSON.stringify(name)} contains control characters, which could inject a line into the plan`,
    `remove the member by its ID, and add it with a different name: \`${command('etcd-warden', 'member', 'remove', id === undefined ? 'ID' : hex(id))}\``,
  );
}

/** In the member's own pod, the sidecar has the data and controls when etcd starts. */
function inOwnPod(
  request: ReplaceRequest,
  pod: SidecarPod | undefined,
): { request: ReplaceRequest; manager: StepContext['manager'] } | undefined {
  if (pod === undefined || pod.name !== request.member || request.dataPaths !== undefined) return undefined;
  return { request: { ...request, dataPaths: { dataDir: pod.dataDir, walDir: undefined } }, manager: podManager(pod) };
}

async function findManager({ managedBy, dataPaths }: ReplaceRequest): Promise<StepContext['manager']> {
  if (managedBy === undefined) return undefined;
  if ('manager' in managedBy) return managedBy.manager;
  if ('unit' in managedBy)
    return { ...unitService(managedBy.unit, managedBy.environmentFile), allowsManualEdit: managedBy.environmentFile === undefined };
  if ((await locateManifest(managedBy.staticPod)) === undefined)
    throw new WardenError('usage', `there is no manifest at ${managedBy.staticPod}`);
  return staticPodService(managedBy.staticPod, dataPaths?.dataDir);
}

function healthyEndpoints(state: ReplaceState, access: ClusterAccess): readonly string[] {
  const { old, fresh } = subjectOf(state);
  const found = healthyOf(state.view).flatMap((member) => (member === old || member === fresh ? [] : (member.endpoint ?? [])));
  return found.length === 0 ? access.endpoints : found;
}

/** Only an operator can know whether the remaining data is correct, so etcd-warden never disarms CORRUPT. */
function alarmWarnings(state: ReplaceState, oldId: bigint | undefined, access: ClusterAccess): string[] {
  const { alarms, members } = state.view;
  const gone = alarms.filter(({ memberId: id }) => id === oldId || !members.some((member) => member.id === id));
  const disarm = etcdctl({ ...access, endpoints: healthyEndpoints(state, access) }, 'alarm', 'disarm');
  const corruptWarning = `warning: the CORRUPT alarm of the removed member is still active, so etcd rejects writes. All members now have the same hash. If you know that their data is correct: ${disarm}. If it is not, clients would read wrong data`;
  return [
    ...(gone.some(({ type }) => type === 'CORRUPT') ? [corruptWarning] : []),
    ...(gone.some(({ type, memberId }) => type === 'NOSPACE' && memberId !== 0n)
      ? ['warning: the NOSPACE alarm of the removed member is still active: run `etcd-warden disarm`']
      : []),
  ];
}
