/** Gathers what `recover --plan` prints for hosts. It changes nothing, and needs no member on this host. */
import type { JobContext } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import { probeEndpoints } from '../../etcd/cluster/address-probes.ts';
import { type DetectedPlatform, detectPlatform, hasOwnProcedure } from '../../platform/platform.ts';
import type { DataSource } from '../../restore/candidates/types.ts';
import { checkRestoreLogins } from '../../restore/flows/logins.ts';
import { inspectOldData } from '../../restore/flows/old-data.ts';
import { planInputOf } from '../../restore/flows/plan-input.ts';
import { type PlanOptions, withPlanToken } from '../../restore/flows/plan.ts';
import { findLeftOutNotes, previewPrepared, v2WarningsOf } from '../../restore/flows/preview.ts';
import { putBackSteps } from '../../restore/flows/shorter.ts';
import type { LoginChanges } from '../../restore/logins/changes.ts';
import { accountOf, unreadable } from '../../restore/loss/account/account.ts';
import { unreadableCopy } from '../../restore/loss/copies.ts';
import { type PlanLoss, readOldClusterLoss } from '../../restore/loss/restore.ts';
import { distinctMembers } from '../../restore/membership.ts';
import { type ClientFacts, clientFactsOf, type KubernetesClients, UNKNOWN_API_SERVERS } from '../../restore/plan/clients.ts';
import { memberSettings } from '../../restore/plan/members.ts';
import type { PlanInput, PlanStep } from '../../restore/plan/types.ts';
import { hasAuthentication } from '../../restore/prepare/old-tokens.ts';
import { type PreparedRestore, prepareRestore, type RestoreInputs, type RestoreOptions } from '../../restore/prepare/prepare.ts';
import type { Preview } from '../../restore/preview/preview.ts';
import { PROBE_TIMEOUT_MS } from '../../restore/running-members.ts';
import type { Step } from '../../step.ts';
import { type RunbookCall, runbookCommandsOf } from './commands.ts';
import { locationOf, type ObservedVoters, type RunbookMembers, runbookMembersOf } from './members.ts';
import { locateOnlyMember } from './only-member.ts';
import { runbookSteps } from './steps.ts';

export interface RunbookRequest {
  /** Its source is the named one, or the newest data that this host can read. */
  readonly options: RestoreOptions;
  readonly isNamed: boolean;
  /** Without a named source: the member that has the newest data, on any host. */
  readonly survivor: DataSource | undefined;
  /** The data directories that other hosts reported. */
  readonly elsewhere: readonly DataSource[];
  /** The members and disks that the search for the newest data has compared. */
  readonly compared: readonly DataSource[];
  /** From `--member`. */
  readonly chosen: string | undefined;
  readonly hasLost: boolean;
  readonly call: RunbookCall;
  readonly planning: PlanOptions;
}

export interface Runbook {
  readonly steps: readonly PlanStep[];
  readonly loss: PlanLoss;
  readonly warnings: readonly string[];
  /** Undefined if the data is on another host. */
  readonly data: RunbookData | undefined;
}

export interface RunbookData {
  /** Its source is closed. */
  readonly prepared: PreparedRestore;
  readonly input: PlanInput;
  /** Undefined for a member's data, which is the current state. */
  readonly preview: Preview | undefined;
  readonly logins: LoginChanges | undefined;
  /** Set if `recover` would refuse to turn authentication off. */
  readonly refusal: WardenError | undefined;
  /** What can replace the recovery. */
  readonly shorter: readonly Step[];
}

const SILENT = 'it does not respond';

/** @returns undefined if the platform has its own procedure */
export function gatherRunbook(request: RunbookRequest, inputs: RestoreInputs, context: JobContext): Promise<Runbook | undefined> {
  const { survivor } = request;
  const isElsewhere = survivor !== undefined && survivor.disk === undefined;
  return isElsewhere ? gatherForOtherHost(request, survivor, inputs, context) : gatherForOwnData(request, inputs, context);
}

async function gatherForOwnData(request: RunbookRequest, inputs: RestoreInputs, context: JobContext): Promise<Runbook | undefined> {
  const { planning, elsewhere, call } = request;
  const options = withPlanToken(request.options);
  const prepared = await prepareRestore(options, inputs, context);
  try {
    if (hasOwnProcedure(prepared.platform)) return undefined;
    const assumed = planInputOf(options, prepared, inputs, planning.flags, context);
    const input = await planning.adapt(await locateOnlyMember(assumed, options, prepared.platform, context.signal), prepared);
    const members = runbookMembersOf({ ...observedVotersOf(prepared, input), ...request });
    const { source, store } = options;
    const isMemberData = 'member' in source;
    const { paths: replaced } = await inspectOldData(prepared, inputs, context.signal);
    const preview = isMemberData ? undefined : await previewPrepared(prepared, inputs, { ...planning.preview, store }, context);
    const { changes: logins, refusal } = await checkRestoreLogins(options, prepared, replaced, inputs, context);
    const others = unseenMembersOf(members, request).map((location) => unreadableCopy('member', location, SILENT));
    const loss = await readOldClusterLoss(
      { source, prepared, replaced, logins, preview, elsewhere, others, listsAllMembers: true },
      inputs,
      context,
    );
    const warnings = [
      ...sourceWarningsOf(prepared),
      ...(await planning.findWarnings(prepared.request.source.backup)),
      ...(await findLeftOutNotes(options, prepared, inputs, context)),
    ];
    const shorter = putBackSteps(input, preview, (...args) => call.warden(...args));
    const steps = stepsOf(request, members, { prepared, input, clients: clientsOf(input, { lacksNewerObjects: !isMemberData }) });
    return { steps, loss, warnings, data: { prepared, input, preview: preview && { ...preview, logins }, logins, refusal, shorter } };
  } finally {
    await prepared.close();
  }
}

/** The newest backup only shows the members, and what the data is for. */
async function gatherForOtherHost(
  request: RunbookRequest,
  survivor: DataSource,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<Runbook | undefined> {
  // A member's data keeps every key.
  const options: RestoreOptions = { ...request.options, content: { ...request.options.content, leaderKeys: 'keep' } };
  const prepared = await prepareNewestBackup(options, inputs, context);
  const input = prepared && planInputOf(options, prepared, inputs, request.planning.flags, context);
  const platform = prepared?.platform ?? (await detectOwnPlatform(options, survivor, inputs, context.signal));
  if (hasOwnProcedure(platform)) return undefined;

  const observed = prepared && input ? observedVotersOf(prepared, input) : await probeVoters(platform, inputs, context.signal);
  const members = runbookMembersOf({ ...observed, ...request });
  const clients = input === undefined ? UNKNOWN_CLIENTS : clientsOf(input, { lacksNewerObjects: false });
  const kept = { kind: survivor.kind, name: locationOf(members.first), revision: survivor.revision };
  const unseen = unseenMembersOf(members, request).map((location) => unreadable('member', location, SILENT));
  return {
    steps: stepsOf(request, members, { prepared, input: undefined, clients }),
    loss: { account: accountOf(kept, unseen), hasQuorum: false },
    warnings: [],
    data: undefined,
  };
}

/** A survivor recovers without a backup, so an unusable one is no obstacle. The result is closed. */
async function prepareNewestBackup(
  options: RestoreOptions,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<PreparedRestore | undefined> {
  if (inputs.catalog === undefined) return undefined;
  try {
    const prepared = await prepareRestore({ ...options, source: { latest: true } }, inputs, context);
    await prepared.close();
    return prepared.summary === undefined ? undefined : prepared;
  } catch (error) {
    if (!(error instanceof WardenError) || error.code === 'interrupted') throw error;
    return undefined;
  }
}

function detectOwnPlatform(
  { platform }: RestoreOptions,
  { clusterId }: DataSource,
  { access }: RestoreInputs,
  signal: AbortSignal,
): Promise<DetectedPlatform> {
  return detectPlatform({ platform, clusterIds: clusterId === undefined ? [] : [clusterId], endpoints: access?.endpoints ?? [] }, signal);
}

type Observed = Omit<ObservedVoters, 'survivor' | 'chosen'>;

function observedVotersOf({ request, summary, replacement, running, platform }: PreparedRestore, input: PlanInput): Observed {
  const planned = memberSettings(input);
  const isListKnown = summary !== undefined || replacement.members.length > 0;
  const omitted = replacement.omitted.filter(({ isLearner }) => !isLearner);
  const isInPod = input.fromPod !== undefined;
  return {
    voters: isListKnown && request.cluster.members.length > 0 ? distinctMembers([...planned, ...omitted]) : [],
    found: { ...running.found, endpoints: running.found.endpoints.filter(({ endpoint }) => !running.foreign.includes(endpoint)) },
    local: isInPod ? [] : (platform.local ?? []),
    here: planned.filter(({ here }) => here === true).map(({ name }) => name),
  };
}

async function probeVoters({ local = [] }: DetectedPlatform, { access }: RestoreInputs, signal: AbortSignal): Promise<Observed> {
  const endpoints = access === undefined ? [] : await probeEndpoints(access, { signal, timeoutMs: PROBE_TIMEOUT_MS });
  const voters = distinctMembers(endpoints.flatMap(({ members = [] }) => members.filter(({ isLearner }) => !isLearner)));
  return { voters, found: { peers: [], endpoints }, local, here: [] };
}

/** Returns the locations of the members whose data was not read. */
function unseenMembersOf({ first, others }: RunbookMembers, { options, compared, elsewhere }: RunbookRequest): string[] {
  const reported = new Set([...compared, ...elsewhere].map(({ name }) => name));
  const unseen = [first, ...others].filter(
    ({ name, isRunning, setup }) => !isRunning && setup?.dataDir === undefined && !reported.has(name),
  );
  return unseen.filter(({ isLocal }) => !isLocal || options.dataDir === undefined).map(locationOf);
}

/** The other notes of a restore are about its new cluster and its directories. */
function sourceWarningsOf(prepared: PreparedRestore): string[] {
  const { chosen, passedOver, leases, request } = prepared;
  const { suspect } = request.source.backup ?? {};
  const ofSuspect = suspect === undefined ? [] : [`the backup is suspect: ${suspect}`];
  return [...ofSuspect, ...(chosen?.notes ?? []), ...passedOver, ...prepared.warnings, ...v2WarningsOf(prepared), ...leases.warnings];
}

/** `recover` prints the exact steps when it has read the data. */
const UNKNOWN_CLIENTS: ClientFacts = { kubernetes: undefined, hasStaleTokens: false, waitingKeys: [], etcdctl: undefined };

function clientsOf(input: PlanInput, { lacksNewerObjects }: Pick<KubernetesClients, 'lacksNewerObjects'>): ClientFacts {
  const { source, platform, apiServer } = input;
  // With stacked etcd, each command restarts the control plane of its host.
  const isStacked = platform === 'kubeadm' && apiServer?.usesThisEtcd === true;
  const kubernetes = { lacksNewerObjects, staleApiServers: isStacked ? undefined : UNKNOWN_API_SERVERS };
  return clientFactsOf(input, memberSettings(input), source.kubernetes === true ? kubernetes : undefined);
}

interface Gathered {
  readonly prepared: PreparedRestore | undefined;
  /** Set if this host can read the data. */
  readonly input: PlanInput | undefined;
  readonly clients: ClientFacts;
}

function stepsOf(request: RunbookRequest, members: RunbookMembers, { prepared, input, clients }: Gathered): PlanStep[] {
  const source = { ...request, input, hasAuthentication: prepared !== undefined && hasAuthentication(prepared) === true };
  return runbookSteps({ ...request, ...members, clients, commands: runbookCommandsOf(members, source, request.call) });
}
