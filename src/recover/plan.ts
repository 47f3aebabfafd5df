/** Gathers the facts that the decision requests, until it has a plan. Changes nothing. */
import { diagnoseHost } from '../doctor/host/diagnose.ts';
import { hex } from '../etcd/ids.ts';
import { inspectDataDir } from '../data-dir/data-dir.ts';
import { readAttempts } from '../platform/attempts/read.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import { isSet } from '../platform/settings.ts';
import { listClaims } from '../backup/succession/in-stores.ts';
import { watchStoredWrites } from '../backup/succession/stored-writes.ts';
import type { FindingCode } from '../telemetry/findings/findings.ts';
import { wait } from '../util/waiting.ts';
import { type Proposal, proposeRebuild } from './assess.ts';
import type { RecoverContext } from './context.ts';
import { withControlPlane } from './kubeadm/steps.ts';
import { decide, type Plan } from './decide/decide.ts';
import { joinHostOf, joinStartOf } from './decide/join.ts';
import { isUnreachable, ownClusterOf } from './decide/members.ts';
import { isOvertaken } from './decide/progress.ts';
import type { Command, Facts, GatheredFacts, HostFacts, Observation } from './decide/types.ts';
import { waysFurtherBack } from './next-steps.ts';
import { compareWithMember } from './history.ts';
import { listOldData } from './host/old-data.ts';
import { serviceOf } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { endpointOf, probeTarget } from './join.ts';
import { newJournal, type SavedJournal } from './journal.ts';
import { AddressProbe, type Recorded } from './old-cluster.ts';
import type { RebuildRequest } from './rebuild.ts';
import { healthOf, openLocalReplace, type Replacement } from './repair.ts';
import { readSituation, type Situation } from './situation.ts';
import { newestBackupIn } from './source.ts';
import { listedStoresOf, storedSuccessions } from './succession/in-stores.ts';
import { observeSuccessor, withdrawnOf } from './undo.ts';

const POLL_MS = 500;
/** A recovery announces itself after its checks. */
const TARGET_GRACE_MS = 20_000;
/** These causes name no fault that a new member would meet again. */
const NO_FAULT: ReadonlySet<FindingCode> = new Set([
  'etcd-held',
  'etcd-stopped',
  'unit-disabled',
  'force-new-cluster-set',
  'waiting-for-peers',
  'crashed',
] as const);

export interface PlanRequest {
  /** Undefined on a new host. */
  readonly instance: EtcdInstance | undefined;
  readonly command: Command;
  /** As it is now. */
  readonly member: LocalMember;
  /** Of the last recovery or join on this host. */
  readonly journal: SavedJournal | undefined;
  readonly controlPlane: HostFacts['controlPlane'];
  /** Undefined with `--join` and `--undo`. */
  readonly rebuild: RebuildRequest | undefined;
  readonly degraded: boolean;
  /** Throws if this command cannot carry the plan out. */
  readonly check?: (plan: Plan) => void;
  /** In a helper pod: what only Kubernetes knows. */
  readonly fromCluster?: Pick<GatheredFacts, 'diagnosis'> & { readonly refine: (situation: Situation) => Promise<Situation> };
}

/** What was read for the facts, and is needed again for the screen or the steps. */
export interface Readings {
  readonly recorded: Recorded;
  situation?: Situation;
  proposal?: Proposal;
  /** Set only for a repair. The caller closes its task. */
  replacement?: Replacement | undefined;
  /** Has the responses from the addresses of the old members. */
  probe?: AddressProbe;
}

/** Returns something that the decision has relied on, on its way to the plan. */
export function gathered<Known, Name extends keyof Known & string>(known: Known, name: Name): NonNullable<Known[Name]> {
  const found = known[name];
  if (found === undefined || found === null) throw new TypeError(`the plan was made without its ${name}`);
  return found;
}

/** @throws WardenError the refusal of the decision, or why the source or the host is unfit */
export async function planRun(
  request: PlanRequest,
  context: RecoverContext,
): Promise<{ readonly plan: Plan; readonly readings: Readings }> {
  const { command, journal } = request;
  const readings: Readings = { recorded: await readRecorded(journal, context) };
  const gatherers = gatherersOf(request, readings, context);
  let facts: Facts = { command, journal, host: await readHostFacts(request, context) };
  let isRepair = false;
  try {
    for (;;) {
      const decision = decide(facts);
      if (decision.action === 'refuse') throw decision;
      if (decision.action !== 'gather') request.check?.(decision);
      isRepair = decision.action === 'repair';
      if (decision.action !== 'gather') return { plan: decision, readings };
      facts = { ...facts, [decision.fact]: await gatherers[decision.fact](facts) };
    }
  } finally {
    if (!isRepair) await readings.replacement?.task.close();
  }
}

async function readRecorded(journal: SavedJournal | undefined, context: RecoverContext): Promise<Recorded> {
  const { claims } = await listClaims(listedStoresOf(context), context.cluster.name, context);
  return { claims, successions: [...storedSuccessions(context), ...(journal === undefined ? [] : withdrawnOf(journal))] };
}

async function readHostFacts({ command, member, journal, controlPlane }: PlanRequest, context: RecoverContext): Promise<HostFacts> {
  const { inputs, signal } = context;
  const { name, dataDir, hasData, identity } = member;
  const service = serviceOf(member);
  const launch = await service.readLaunch(signal).catch(() => undefined);
  const files = await inspectDataDir(member, signal).catch(() => undefined);
  const hasLostOldData = journal?.member.hasData === true && (await listOldData(journal)).length === 0;
  return {
    name,
    dataDir: member.pod?.claim ?? dataDir,
    isPod: member.pod !== undefined,
    hasData,
    clusterId: identity?.clusterId,
    isStarted: await service.isStarted(signal),
    forcesNewCluster: launch !== undefined && isSet(launch, 'force-new-cluster'),
    hasDamagedFiles: files?.damageCode !== undefined,
    controlPlane,
    hasLostOldData,
    isOvertaken: isOvertaken(journal, { clusterId: identity?.clusterId, hasLostOldData }),
    waysBack: command.mode === 'undo' ? waysFurtherBack(await readAttempts(member), journal) : [],
    hasStores: inputs.stores.length > 0,
    newestBackup: newestBackupIn(context),
    backedUp: inputs.catalog?.backups.map(({ manifest }) => manifest.clusterId),
  };
}

type Gatherers = { readonly [Name in keyof GatheredFacts]: (facts: Facts) => Promise<GatheredFacts[Name]> };

function gatherersOf(request: PlanRequest, readings: Readings, context: RecoverContext): Gatherers {
  const { recorded } = readings;
  let targetDeadlineMs: number | undefined;
  return {
    async situation() {
      const found = await readSituation(request.member, request.journal, recorded, context);
      readings.probe = found.probe;
      readings.situation = (await request.fromCluster?.refine(found)) ?? found;
      return readings.situation;
    },
    superseded: () => observeSuperseded(gathered(request, 'journal'), readings, context),
    successor: () => observeSuccessor(gathered(request, 'journal'), recorded, context),
    history: () => compareHistories(gathered(readings, 'situation'), context),
    writes: (facts) => watchWrites(facts, knownRevisionOf(request, readings), context),
    diagnosis: () => diagnose(request, readings, context),
    health: () => checkMemberHealth(request, readings, context),
    async source() {
      readings.proposal = await proposeRebuild(gathered(readings, 'situation'), gathered(request, 'rebuild'), context);
      return readings.proposal.origin;
    },
    async target({ target, situation }) {
      if (target !== undefined) await wait(POLL_MS, context.signal);
      targetDeadlineMs ??= performance.now() + TARGET_GRACE_MS;
      const { joiner, endpoint } = resolveJoin(request, situation);
      const found = await probeTarget(endpoint, joiner, (situation ?? recorded).successions, context);
      return { ...found, isFinal: performance.now() > targetDeadlineMs };
    },
  };
}

async function diagnose(
  { fromCluster, instance }: PlanRequest,
  { situation }: Readings,
  context: RecoverContext,
): Promise<GatheredFacts['diagnosis']> {
  if (fromCluster !== undefined) return fromCluster.diagnosis;
  const options = { keyPrefix: context.cluster.keyPrefix, view: situation?.quorum?.view };
  const { cause } = instance === undefined ? {} : await diagnoseHost(instance, context.signal, options);
  if (cause === undefined) return { fault: undefined, isDataGone: false };
  const isFixedByRecovery = cause.gone.data || cause.gone.members || NO_FAULT.has(cause.code);
  return { fault: isFixedByRecovery ? undefined : cause, isDataGone: cause.gone.data };
}

/** Opens a replacement of the member, whose preview has the diagnosis. A repair then runs it. */
async function checkMemberHealth(
  { member, degraded }: PlanRequest,
  readings: Readings,
  context: RecoverContext,
): Promise<GatheredFacts['health']> {
  const situation = gathered(readings, 'situation');
  const { view, access } = gathered(situation, 'quorum');
  const own = view.members.find((each) => situation.probe.isSelf(each));
  const journal = await newJournal(member, [], context.now());
  const options = {
    endpoints: access.endpoints,
    // A member that is not listed, or has never started, has no old entry to remove.
    isListed: own?.started === true,
    degraded,
    // Replace a member without data even if it is healthy: etcd keeps running on deleted files.
    healthy: !member.hasData,
  };
  readings.replacement = await openLocalReplace({ ...journal, mode: 'repair' }, options, context);
  return healthOf(readings.replacement.task.preview, own !== undefined);
}

/** Returns the member as it was before any unfinished run, and the client URL that `--join` means. */
function resolveJoin(request: PlanRequest, situation: Facts['situation']): { readonly joiner: LocalMember; readonly endpoint: string } {
  const { member, journal, command } = request;
  const joinHost = joinHostOf(command);
  const start = joinStartOf(journal, joinHost);
  const joiner = start === 'new' ? member : gathered(request, 'journal').member;
  if (start === 'resume' && journal?.mode === 'join') return { joiner, endpoint: journal.joining.endpoint };
  const rebuild = journal?.mode === 'rebuild' ? journal.rebuild : undefined;
  const listing = situation ?? rebuild;
  const oldMembers = listing === undefined ? [] : ownClusterOf(listing).members;
  return { joiner, endpoint: endpointOf(joinHost, joiner, oldMembers) };
}

async function observeSuperseded(journal: SavedJournal, readings: Readings, given: RecoverContext): Promise<Observation> {
  if (journal.mode !== 'rebuild') throw new TypeError('only a rebuild supersedes clusters');
  const context = withControlPlane(given, journal);
  context.progress({ step: 'look', message: 'probing the members' });
  const probe = new AddressProbe(journal.member, context);
  const clusters = await probe.describeAgain(journal.rebuild.clusters);
  readings.probe = probe;
  const { reads } = await probe.readThrough(ownClusterOf({ clusters }));
  return probe.observe(clusters, reads, { ...readings.recorded, successions: [...journal.earlier, ...readings.recorded.successions] });
}

async function compareHistories(situation: Situation, { cluster, signal }: RecoverContext): Promise<GatheredFacts['history']> {
  const { disk, own, current, memberResponses, probe } = situation;
  const access = await probe.accessTo(current.clusterId);
  if (disk === undefined || own === undefined || access === undefined) return { differs: undefined };
  for (const { id, name } of current.members.filter(({ state }) => state === 'responds')) {
    const status = memberResponses.find((each) => each.status !== undefined && hex(each.status.memberId) === id)?.status;
    const comparison = status && (await compareWithMember(disk, status, { access, keyPrefix: cluster.keyPrefix }, signal));
    if (comparison?.kind === 'other') return { differs: { member: name, reason: comparison.reason } };
  }
  return { differs: undefined };
}

/** Returns the revision that the cluster of this host is known to have reached. */
function knownRevisionOf({ journal }: PlanRequest, { situation }: Readings): bigint {
  if (situation !== undefined) return situation.revision;
  return journal?.mode === 'rebuild' ? BigInt(journal.rebuild.revision ?? 0) : 0n;
}

/** Watches the stores for new data of unreachable members. A store that shows nothing proves nothing, so this only adds refusals. */
async function watchWrites(facts: Facts, knownRevision: bigint, context: RecoverContext): Promise<GatheredFacts['writes']> {
  const { catalog, stores } = context.inputs;
  if (catalog === undefined) return { writing: undefined };
  const observed = facts.situation ?? gathered(facts, 'superseded');
  // With a quorum, the cluster of this host is expected to write.
  const hasQuorum = observed.reads.some(({ outcome }) => outcome === 'ok');
  const watched = hasQuorum ? observed.clusters.slice(1) : [...observed.clusters];
  if (facts.situation?.stored !== undefined) watched.push(facts.situation.stored);
  for (const { clusterId, members } of watched) {
    if (clusterId === undefined || !members.some(isUnreachable)) continue;
    const since = clusterId === ownClusterOf(observed).clusterId ? knownRevision : 0n;
    const writes = await watchStoredWrites(stores, { cluster: catalog.cluster, clusterId, revision: since }, context);
    if (writes.state !== 'writing') continue;
    const { kind, store, revision } = writes.newest;
    const what = kind === 'backup' ? 'a backup' : 'its change log';
    return { writing: { clusterId, evidence: `store ${store} has just received ${what} at revision ${revision}` } };
  }
  return { writing: undefined };
}
